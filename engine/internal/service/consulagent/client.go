// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consulagent

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"
)

const (
	requestTimeout = 15 * time.Second
	maxResponse    = 64 << 20
	// anonymousSecret is sent instead of no token, for which the agent would not report that it has filtered a response.
	anonymousSecret = "anonymous"
	filteredHeader  = "X-Consul-Results-Filtered-By-Acls"

	readRemedy = "set consul_agent.token_file to a token that may read this node and all its services"
)

var (
	errNoAddress = errors.New("the Consul agent has no address: set consul_agent.http_address")
	errFiltered  = errors.New("the Consul agent hides services or checks from the node's token: " + readRemedy)
)

// A statusError is a response other than 200.
type statusError struct {
	status int
	text   string
}

func (e *statusError) Error() string { return fmt.Sprintf("%d %.160s", e.status, e.text) }

// statusOf returns 0 unless the agent has responded with an error.
func statusOf(err error) int {
	if e, ok := errors.AsType[*statusError](err); ok {
		return e.status
	}
	return 0
}

// A client calls the agent's API.
type client struct {
	base      *url.URL
	transport http.RoundTripper

	services decoded[listedService]
	checks   decoded[listedCheck]
	name     *string // what nodeName has learned
}

// A listing is what the agent has in memory, by ID. It must not be modified.
type listing struct {
	services map[string]listedService
	checks   map[string]listedCheck
}

// decoded is the last response of a route, which is decoded again only if it changes.
type decoded[T any] struct {
	body []byte
	byID map[string]T
}

func (d *decoded[T]) get(ctx context.Context, c *client, path, token string) (map[string]T, error) {
	body, err := c.do(ctx, request{method: http.MethodGet, path: path}, cmp.Or(token, anonymousSecret))
	switch status := statusOf(err); {
	case status == http.StatusForbidden:
		return nil, fmt.Errorf("the Consul agent refuses the node's token (%w): %s", err, readRemedy)
	case status != 0:
		return nil, fmt.Errorf("the Consul agent fails to list its services and checks (%w): see its log", err)
	case err != nil:
		return nil, err
	case d.byID != nil && bytes.Equal(body, d.body):
		return d.byID, nil
	}
	var byID map[string]T
	if json.Unmarshal(body, &byID) != nil || byID == nil {
		return nil, fmt.Errorf("the response to %s is not that of a Consul agent: check the addresses in consul_agent", path)
	}
	d.body, d.byID = body, byID
	return byID, nil
}

// list reads the services before the checks, so that a new service is never listed without its checks.
func (c *client) list(ctx context.Context, token string) (listing, error) {
	services, err := c.services.get(ctx, c, "/v1/agent/services", token)
	if err != nil {
		return listing{}, err
	}
	checks, err := c.checks.get(ctx, c, "/v1/agent/checks", token)
	return listing{services, checks}, err
}

// nodeName returns the agent's name, or the empty string if it has no checks and the token lacks agent:read. Without checks,
// the agent is asked only once after each time that it was unreachable, because it logs every denial.
func (c *client) nodeName(ctx context.Context, listed listing, token string) string {
	for _, check := range listed.checks {
		return check.Node
	}
	if c.name != nil {
		return *c.name
	}
	body, err := c.do(ctx, request{method: http.MethodGet, path: "/v1/agent/self"}, token)
	if err != nil && statusOf(err) == 0 {
		return ""
	}
	var self struct{ Config struct{ NodeName string } }
	_ = json.Unmarshal(body, &self) // the name stays unknown
	c.name = &self.Config.NodeName
	return *c.name
}

// A request is one call of the agent's API.
type request struct {
	method, path string
	query        url.Values
	body         any // encoded as JSON
}

// do returns the body of a response, a *statusError, or another error if the agent is unreachable. It follows no redirect.
func (c *client) do(ctx context.Context, r request, token string) ([]byte, error) {
	if c.base == nil {
		return nil, errNoAddress
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := r.encode(ctx, *c.base)
	if err != nil {
		return nil, err
	}
	if token != "" {
		req.Header.Set("X-Consul-Token", token)
	}
	resp, err := cmp.Or(c.transport, http.DefaultTransport).RoundTrip(req)
	if err != nil {
		return nil, c.unreachable(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxResponse))
	switch {
	case err != nil:
		return nil, c.unreachable(err)
	case resp.StatusCode != http.StatusOK:
		return nil, &statusError{resp.StatusCode, printable(string(body), token)}
	case resp.Header.Get(filteredHeader) == "true":
		return nil, errFiltered
	}
	return body, nil
}

func (r *request) encode(ctx context.Context, target url.URL) (*http.Request, error) {
	target.Path, target.RawPath, target.RawQuery = r.path, "", r.query.Encode()
	var body []byte
	if r.body != nil {
		var err error
		if body, err = json.Marshal(r.body); err != nil {
			return nil, err
		}
	}
	return http.NewRequestWithContext(ctx, r.method, target.String(), bytes.NewReader(body))
}

// unreachable omits the local port, so that the sentence stays the same while the cause does.
func (c *client) unreachable(err error) error {
	c.name = nil
	if op, ok := errors.AsType[*net.OpError](err); ok {
		err = op.Err
	}
	return fmt.Errorf("the Consul agent at %s is unreachable: %w: start it, or correct the addresses in consul_agent", c.base.Host, err)
}

// printable returns the text of a response as one line, without the token of its request.
func printable(text, token string) string {
	if token != "" && token != anonymousSecret {
		text = strings.ReplaceAll(text, token, "<hidden>")
	}
	return strings.Join(strings.Fields(strings.ToValidUTF8(text, "?")), " ")
}

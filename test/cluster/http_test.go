// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// dial connects to a node as an application does.
func (c *Cluster) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return c.net.base.Dial(ctx, address)
}

// connect opens a connection that is closed when the test ends.
func (c *Cluster) connect(address string) net.Conn {
	c.tb.Helper()
	conn, err := c.dial(c.tb.Context(), "tcp", address)
	if err != nil {
		c.tb.Fatal(err)
	}
	c.tb.Cleanup(func() { _ = conn.Close() })
	return conn
}

// newAPI is api.New for the cluster's network.
func (c *Cluster) newAPI(cfg api.Config) (*api.Client, error) {
	if virtual.Active(c.tb) {
		cfg.DialContext = c.dial
	}
	return api.New(cfg)
}

// http returns a client for the cluster's network. It keeps no idle connections.
func (c *Cluster) http() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: c.dial, DisableKeepAlives: true}}
}

// request sends a request to a node's HTTP API and returns the response's status and body.
func (c *Cluster) request(cl interface{ HTTPAddr() string }, method, path, body string) (int, string) {
	c.tb.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	r, err := http.NewRequestWithContext(ctx, method, "http://"+cl.HTTPAddr()+path, strings.NewReader(body))
	if err != nil {
		c.tb.Fatal(err)
	}
	resp, err := c.http().Do(r)
	if err != nil {
		c.tb.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		c.tb.Fatal(err)
	}
	return resp.StatusCode, string(text)
}

// awaitResponse polls until the response to a GET has status 200 and contains want.
func (c *Cluster) awaitResponse(at interface{ HTTPAddr() string }, path, want string) {
	c.tb.Helper()
	Eventually(c.tb, path+" to contain "+want, func() error {
		if status, text := c.request(at, http.MethodGet, path, ""); status != http.StatusOK || !strings.Contains(text, want) {
			return fmt.Errorf("%d %s", status, text)
		}
		return nil
	})
}

func (c *Cluster) expectResponse(at interface{ HTTPAddr() string }, request, body string, status int, want string) string {
	c.tb.Helper()
	method, path, _ := strings.Cut(request, " ")
	got, text := c.request(at, method, path, body)
	if got != status || !strings.Contains(text, want) {
		c.tb.Fatalf("%s: got %d %s, want %d with %q", request, got, text, status, want)
	}
	return text
}

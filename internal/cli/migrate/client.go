// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

const (
	// concurrency is how many requests are sent to one cluster at a time.
	concurrency = 4
	// responseTimeout bounds the wait for a response, and for each part of it. Consul encodes a whole list before it sends any.
	responseTimeout = 2 * time.Minute
)

// anonymousSecret selects the anonymous token, also on an agent that has a default token.
const anonymousSecret = "anonymous"

// transientError is a failure that may not recur. The outcome of a write is unknown.
type transientError struct{ error }

func (e transientError) Unwrap() error { return e.error }

func hasStatus(err error, status int) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && e.Status == status
}

// refusedByFence reports whether a rate limit of Consul's servers has refused a request.
func refusedByFence(err error) bool {
	e, ok := errors.AsType[*api.Error](err)
	return ok && migrateproto.IsFenceRefusal(e.Status, e.Body)
}

// client sends requests to one cluster. It never retries a request. After a transient error, it sends the next request
// to the next address.
type client struct {
	http      *http.Client
	bases     []*url.URL
	header    http.Header
	host      string              // the Host header, or empty
	authorize func(*http.Request) // may be nil
	marked    bool                // its requests have migrateproto.OwnParameter
	current   atomic.Uint32
	index     atomic.Uint64 // the highest index of any response
}

func newClient(cfg api.Config) (*client, error) {
	transport := &http.Transport{
		Proxy: http.ProxyFromEnvironment, DialContext: (&net.Dialer{Timeout: 5 * time.Second}).DialContext, TLSClientConfig: cfg.TLS,
		TLSHandshakeTimeout: 30 * time.Second, MaxIdleConnsPerHost: concurrency + 1, IdleConnTimeout: time.Minute, DisableCompression: true,
	}
	if cfg.DialContext != nil {
		transport.Proxy, transport.DialContext = nil, cfg.DialContext
	}
	c := &client{header: cfg.Header, host: cfg.Host, authorize: cfg.Authorize, http: &http.Client{
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // following a redirect would send the token to another server
		Transport:     transport,
	}}
	for _, address := range cfg.Addresses {
		if !strings.Contains(address, "://") {
			address = "http://" + address
		}
		u, err := url.Parse(address)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Hostname() == "" || u.User != nil || strings.Trim(u.Path, "/") != "" || u.RawQuery != "" {
			return nil, errors.New("an address must be host:port, with or without http:// or https://")
		}
		c.bases = append(c.bases, u)
	}
	if len(c.bases) == 0 {
		return nil, errors.New("an address is required")
	}
	return c, nil
}

// Index implements Source.
func (c *client) Index() uint64 { return c.index.Load() }

func (c *client) saw(index uint64) {
	for old := c.index.Load(); index > old && !c.index.CompareAndSwap(old, index); {
		old = c.index.Load()
	}
}

func (c *client) tokenHash() string {
	if token := c.header.Get("X-Consul-Token"); token != "" {
		return migrateproto.HashSecret(token)
	}
	return ""
}

// request is one call. The path is not escaped.
type request struct {
	method, path, query string
	body                []byte
	anonymous           bool // send the request with the anonymous token
}

// do sends a request, and passes the body of a successful response to read. It returns the response's index even if the
// response has an error status.
func (c *client) do(ctx context.Context, r request, read func(*json.Decoder) error) (index uint64, err error) {
	at := c.current.Load()
	u := *c.bases[int(at)%len(c.bases)]
	u.Path, u.RawQuery = r.path, r.query
	if c.marked {
		u.RawQuery = strings.TrimPrefix(r.query+"&"+migrateproto.OwnParameter, "&")
	}
	bound, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	idle := time.AfterFunc(responseTimeout, func() { cancel(fmt.Errorf("no response for %v", responseTimeout)) })
	defer idle.Stop()
	transient := func(err error) error {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		c.current.CompareAndSwap(at, at+1)
		return transientError{err}
	}
	req, err := http.NewRequestWithContext(bound, r.method, u.String(), bytes.NewReader(r.body))
	if err != nil {
		return 0, err
	}
	maps.Copy(req.Header, c.header)
	req.Host = c.host
	if c.authorize != nil {
		c.authorize(req)
	}
	if r.anonymous {
		req.Header.Set("X-Consul-Token", anonymousSecret)
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return 0, transient(err)
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	index, _ = strconv.ParseUint(resp.Header.Get("X-Consul-Index"), 10, 64)
	c.saw(index)
	if resp.Header.Get("X-Consul-Results-Filtered-By-ACLs") == "true" && !r.anonymous {
		return index, partial("ACLs filtered the response to "+r.path, useManagementToken, nil)
	}
	if resp.StatusCode != http.StatusOK {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4<<10))
		e := &api.Error{Status: resp.StatusCode, Method: r.method, Path: r.path, Node: u.Host, Body: string(text)}
		if isTransient(e) {
			return index, transient(e)
		}
		return index, e
	}
	body := &watchedBody{Reader: resp.Body, idle: idle}
	if read != nil {
		err = read(json.NewDecoder(body))
	}
	if err == nil {
		_, err = io.Copy(io.Discard, body)
	}
	if body.err != nil {
		return index, transient(fmt.Errorf("%s %s at %s: %w", r.method, r.path, u.Host, body.err))
	}
	return index, err
}

func isTransient(e *api.Error) bool {
	switch e.Status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		return true
	case http.StatusInternalServerError: // Consul also uses this status to refuse invalid writes
		return e.Method == http.MethodGet || strings.HasPrefix(e.Path, migrateproto.Path) || strings.Contains(e.Body, "leader") || strings.Contains(e.Body, "EOF")
	}
	return false
}

// watchedBody postpones a timeout with every read, and records a failure.
type watchedBody struct {
	io.Reader
	idle *time.Timer
	err  error
}

func (b *watchedBody) Read(p []byte) (int, error) {
	b.idle.Reset(responseTimeout)
	n, err := b.Reader.Read(p)
	if b.idle.Stop(); err != nil && !errors.Is(err, io.EOF) {
		b.err = err
	}
	return n, err
}

func into(out any) func(*json.Decoder) error {
	if out == nil {
		return nil
	}
	return func(dec *json.Decoder) error {
		dec.UseNumber()
		return dec.Decode(out)
	}
}

// get decodes the response to a consistent read into out.
func (c *client) get(ctx context.Context, path string, out any) (index uint64, err error) {
	return c.do(ctx, request{method: http.MethodGet, path: path, query: "consistent"}, into(out))
}

// send sends in as JSON, and decodes the response into out unless that is nil.
func (c *client) send(ctx context.Context, method, path string, in, out any) error {
	body, err := json.Marshal(in)
	if err == nil {
		_, err = c.do(ctx, request{method: method, path: path, body: body}, into(out))
	}
	return err
}

// each returns a reader that calls fn for every element of a JSON array.
func each[T any](fn func(*T) error) func(*json.Decoder) error {
	return func(dec *json.Decoder) error {
		if first, err := dec.Token(); err != nil || first != json.Delim('[') {
			return errors.Join(errors.New("the response is not a list of keys"), err)
		}
		for dec.More() {
			v := new(T)
			if err := dec.Decode(v); err != nil {
				return err
			}
			if err := fn(v); err != nil {
				return err
			}
		}
		if _, err := dec.Token(); err != nil {
			return fmt.Errorf("the list of keys is incomplete: %w", err)
		}
		return nil
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package direct sends HTTP requests and reads their responses in the caller's goroutine.
//
// The transport of net/http runs two goroutines per connection, so that it can write and read concurrently. For a
// request of a few hundred bytes, switching between them costs more than the rest of the client's work. Large, proxied
// and traced requests still use that transport.
package direct

import (
	"context"
	"errors"
	"net"
	"net/http"
	"net/http/httptrace"
	"sync"
)

// maxBody is the largest request body that is sent directly. It fits in the socket buffers, so the write completes even
// if the server rejects the request without reading it.
const maxBody = 64 << 10

// Transport is an http.RoundTripper for HTTP/1.1. It is safe for concurrent use.
type Transport struct {
	base *http.Transport

	mu struct {
		sync.Mutex
		idle   map[string][]*conn // by scheme and address; the most recently used last
		reaper bool               // a call to reap is scheduled
	}
}

// New returns a transport that uses the dialers and limits of base, and delegates unsupported requests to it. base must
// set DialContext, DialTLSContext, MaxIdleConnsPerHost and IdleConnTimeout.
func New(base *http.Transport) *Transport {
	t := &Transport{base: base}
	t.mu.idle = make(map[string][]*conn)
	return t
}

// RoundTrip implements http.RoundTripper.
func (t *Transport) RoundTrip(req *http.Request) (*http.Response, error) {
	if !t.supports(req) {
		return t.base.RoundTrip(req)
	}
	ctx := req.Context()
	if ctx.Err() != nil { // do not send a request that is already canceled
		closeBody(req)
		return nil, context.Cause(ctx)
	}
	name := req.URL.Scheme + "://" + req.URL.Host
	c := t.take(name)
	for {
		reused := c != nil
		if !reused {
			var err error
			if c, err = t.dial(ctx, req, name); err != nil {
				closeBody(req)
				return nil, err
			}
		}
		resp, err := c.exchange(req)
		if err == nil {
			return resp, nil
		}
		_ = c.Close() // the exchange has reported the error
		if ctx.Err() != nil {
			return nil, context.Cause(ctx)
		}
		// A server may close an idle connection just as it is reused. Retry on a new connection if that is safe.
		if !reused || c.received || c.sent && req.Method != http.MethodGet {
			return nil, err
		}
		if req.GetBody != nil {
			if req.Body, err = req.GetBody(); err != nil {
				return nil, err
			}
		}
		c = nil
	}
}

func (t *Transport) supports(req *http.Request) bool {
	if !looks || req.URL.Scheme != "http" && req.URL.Scheme != "https" || !plain(req.URL.Host) || req.Body != nil && req.Body != http.NoBody && (req.GetBody == nil || req.ContentLength <= 0 || req.ContentLength > maxBody) || req.Close ||
		req.Method != http.MethodGet && req.Method != http.MethodPut && req.Method != http.MethodDelete && req.Method != http.MethodPost ||
		httptrace.ContextClientTrace(req.Context()) != nil {
		return false
	}
	for name, values := range req.Header {
		if name == "Expect" || name == "Upgrade" || name == "Connection" || !plain(name) {
			return false
		}
		for _, v := range values {
			if !plain(v) {
				return false
			}
		}
	}
	if t.base.Proxy == nil {
		return true
	}
	proxy, err := t.base.Proxy(req)
	return proxy == nil && err == nil
}

// plain reports whether s is non-empty printable ASCII. Other headers are left to the base transport to validate.
func plain(s string) bool {
	for i := range len(s) {
		if s[i] < ' ' || s[i] > '~' {
			return false
		}
	}
	return s != ""
}

func closeBody(req *http.Request) {
	if req.Body != nil {
		_ = req.Body.Close() // in memory
	}
}

func (t *Transport) dial(ctx context.Context, req *http.Request, name string) (*conn, error) {
	dial, port := t.base.DialContext, "80"
	if req.URL.Scheme == "https" {
		dial, port = t.base.DialTLSContext, "443"
	}
	if p := req.URL.Port(); p != "" {
		port = p
	}
	raw, err := dial(ctx, "tcp", net.JoinHostPort(req.URL.Hostname(), port))
	if err != nil {
		return nil, err
	}
	return newConn(raw, t, name), nil
}

var errClosed = errors.New("the server closed the connection before it responded")

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
)

// traitsOf stands in for the table of routes.
func traitsOf(path string) routeattr.Set {
	switch path {
	case "/v1/snapshot":
		return routeattr.Archive
	case "/v1/session/renew/s":
		return routeattr.Idempotent
	case "/v1/acl/token":
		return routeattr.Numbered | routeattr.CreatesToken
	}
	return routeattr.Numbered
}

// servers maps each host to the function that handles its requests.
type servers map[string]func(*http.Request) (*http.Response, error)

// RoundTrip implements http.RoundTripper.
func (s servers) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/_status/ready" {
		return responds(200, "")(r)
	}
	return s[r.URL.Host](r)
}

func responds(status int, text string) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		body := text
		if r.Body != nil {
			sent, _ := io.ReadAll(r.Body)
			body += string(sent)
		}
		return &http.Response{StatusCode: status, Header: http.Header{"X-Consul-Index": {"7"}}, Body: io.NopCloser(strings.NewReader(body))}, nil
	}
}

// breaks receives the request, and then loses the connection.
func breaks(r *http.Request) (*http.Response, error) {
	httptrace.ContextClientTrace(r.Context()).GotConn(httptrace.GotConnInfo{})
	return nil, errors.New("EOF")
}

func refuses(*http.Request) (*http.Response, error) { return nil, errors.New("connection refused") }

func TestRelay(t *testing.T) {
	long := strings.Repeat("x", maxKept+1)
	for _, tc := range []struct {
		name, method, body string
		first              func(*http.Request) (*http.Response, error)
		numbered           bool
		status             int
		want               string
	}{
		{name: "the first server responds", method: "GET", first: responds(200, "a"), status: 200, want: "a"},
		{name: "a server that is down", method: "GET", first: refuses, status: 200, want: "b"},
		{name: "a server that is stopping", method: "GET", first: responds(503, ""), status: 200, want: "b"},
		{name: "a read whose connection breaks", method: "GET", first: breaks, status: 200, want: "b"},
		{name: "a write that a server may have applied", method: "PUT", body: "v", first: breaks, status: 500, want: "outcome of the write is unknown"},
		{name: "the same with a number", method: "PUT", body: "v", first: breaks, numbered: true, status: 200, want: "bv"},
		{name: "a write that no server received", method: "PUT", body: "v", first: refuses, status: 200, want: "bv"},
		{name: "a long write", method: "PUT", body: long, first: responds(200, "a"), status: 200, want: "a" + long},
		{name: "a long write is sent once", method: "PUT", body: long, first: refuses, numbered: true, status: 500, want: "No cluster leader"},
		{name: "a server's error is passed through", method: "GET", first: responds(404, ""), status: 404},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var open atomic.Int32
				r := &Relay{Context: t.Context(), Servers: func() []string { return []string{"a", "b"} }, Transport: servers{"a": tc.first, "b": responds(200, "b")}, Logger: hclog.NewNullLogger()}
				if tc.numbered {
					r.Traits = traitsOf
					r.Number = func(r *http.Request) (func(), bool) {
						open.Add(1)
						r.Header.Set("Holdfast-Write", "1")
						return func() { open.Add(-1) }, true
					}
				}
				w := httptest.NewRecorder()
				r.ServeHTTP(w, httptest.NewRequest(tc.method, "/v1/kv/k", strings.NewReader(tc.body)))
				if w.Code != tc.status || !strings.Contains(w.Body.String(), tc.want) {
					t.Errorf("%d %.80q", w.Code, w.Body)
				}
				if open.Load() != 0 {
					t.Error("the write's number was not released")
				}
			})
		})
	}
}

// Only the relay may number a write. It removes a number that a client sends.
func TestNoForeignNumbers(t *testing.T) {
	r := &Relay{Context: t.Context(), Servers: func() []string { return []string{"a"} }, Logger: hclog.NewNullLogger(), Transport: servers{"a": func(r *http.Request) (*http.Response, error) {
		if v := r.Header.Get("Holdfast-Write"); v != "" {
			t.Errorf("the server got the number %q", v)
		}
		return responds(200, "")(r)
	}}}
	in := httptest.NewRequest(http.MethodPut, "/v1/kv/k", http.NoBody)
	in.Header.Set("Holdfast-Write", "1-2-3")
	r.ServeHTTP(httptest.NewRecorder(), in)
}

// A truncated response from the server is an error for the client too.
func TestBrokenAnswer(t *testing.T) {
	r := &Relay{Context: t.Context(), Servers: func() []string { return []string{"a"} }, Window: time.Second, Logger: hclog.NewNullLogger(), Transport: servers{"a": func(*http.Request) (*http.Response, error) {
		return &http.Response{StatusCode: 200, ContentLength: -1, Body: io.NopCloser(io.MultiReader(bytes.NewReader([]byte("half")), broken{}))}, nil
	}}}
	s := httptest.NewServer(r)
	defer s.Close()
	resp, err := s.Client().Get(s.URL)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if b, err := io.ReadAll(resp.Body); err == nil {
		t.Errorf("the client read the truncated body %q without an error", b)
	}
}

type broken struct{}

func (broken) Read([]byte) (int, error) { return 0, errors.New("the server is gone") }

func TestOnlyStreamsAreFlushed(t *testing.T) {
	for length, flushed := range map[int64]bool{4: false, -1: true} {
		synctest.Test(t, func(t *testing.T) {
			server := func(*http.Request) (*http.Response, error) {
				return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, ContentLength: length, Body: io.NopCloser(strings.NewReader("true"))}, nil
			}
			r := &Relay{Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: servers{"a": server}, Logger: hclog.NewNullLogger()}
			w := httptest.NewRecorder()
			r.ServeHTTP(w, httptest.NewRequest(http.MethodGet, "/v1/kv/k", http.NoBody))
			if w.Body.String() != "true" || w.Flushed != flushed {
				t.Errorf("length %d: body %q, flushed %v", length, w.Body, w.Flushed)
			}
		})
	}
}

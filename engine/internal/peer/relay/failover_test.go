// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httptrace"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

const window = 7 * time.Second

type behavior = func(*http.Request) (*http.Response, error)

// network gives each server a behavior that a test can replace. It is safe for concurrent use.
type network struct{ sync.Map }

// RoundTrip implements http.RoundTripper.
func (n *network) RoundTrip(r *http.Request) (*http.Response, error) {
	b, ok := n.Load(r.URL.Host)
	if !ok {
		return refuses(r)
	}
	return b.(behavior)(r)
}

// server responds to probes with a readiness status and a leader, and passes other requests to api.
func server(readiness int, leader string, api behavior) behavior {
	return func(r *http.Request) (*http.Response, error) {
		switch r.URL.Path {
		case "/_status/ready":
			return responds(readiness, "")(r)
		case "/v1/status/leader":
			return responds(200, `"`+leader+`"`)(r)
		}
		return api(r)
	}
}

func healthy(api behavior) behavior { return server(200, "x", api) }

func hangs(r *http.Request) (*http.Response, error) {
	if trace := httptrace.ContextClientTrace(r.Context()); trace != nil {
		trace.GotConn(httptrace.GotConnInfo{})
	}
	<-r.Context().Done()
	return nil, context.Cause(r.Context())
}

func after(d time.Duration, next behavior) behavior {
	return func(r *http.Request) (*http.Response, error) {
		if retry.Sleep(r.Context(), d); r.Context().Err() != nil {
			return nil, r.Context().Err()
		}
		return next(r)
	}
}

func withHeader(name string, next behavior) behavior {
	return func(r *http.Request) (*http.Response, error) {
		resp, err := next(r)
		resp.Header.Set(name, "true")
		return resp, err
	}
}

// blocks is a blocking query during which nothing changes.
func blocks(r *http.Request) (*http.Response, error) {
	wait, err := time.ParseDuration(r.URL.Query().Get("wait"))
	if err != nil {
		return nil, err
	}
	return after(wait, responds(200, "unchanged"))(r)
}

func newRelay(t *testing.T, a, b behavior) (*Relay, *network) {
	n := &network{}
	n.Store("a", a)
	n.Store("b", b)
	return &Relay{
		Context: t.Context(), Servers: func() []string { return []string{"a", "b"} }, Transport: n, Window: window, Logger: hclog.NewNullLogger(),
		Traits: traitsOf, Number: func(*http.Request) (func(), bool) { return func() {}, true },
	}, n
}

func TestFailover(t *testing.T) {
	const (
		write = "PUT /v1/kv/k"
		watch = "GET /v1/kv/k?index=1&wait=5m"
		s     = time.Second
	)
	good, stuck, noLeader := healthy(responds(200, "b")), healthy(hangs), responds(500, textNoLeader)
	truncated := func(r *http.Request) (*http.Response, error) {
		_, _ = breaks(r)
		return &http.Response{StatusCode: 200, Body: io.NopCloser(broken{})}, nil
	}
	for _, tc := range []struct {
		name, request string
		a, b          behavior
		at            time.Duration // when a's behavior changes to then
		then          behavior
		want          string // the beginning of the response
		within        time.Duration
	}{
		{name: "write, paused", request: write, a: stuck, then: hangs, b: good, want: "b", within: 4 * s},
		{name: "read, paused", request: "GET /v1/kv/k", a: stuck, then: hangs, b: good, want: "b", within: 4 * s},
		{name: "watch, paused", request: watch, a: stuck, at: 60 * s, then: hangs, b: good, want: "b", within: 64 * s},
		{name: "write, leader lost", request: write, a: stuck, then: server(503, "", hangs), b: good, want: "b", within: 2 * s},
		{name: "watch, diverged", request: watch, a: stuck, then: server(503, "x", hangs), b: good, want: "b", within: 2 * s},
		{name: "leaderless from the start", request: write, a: server(503, "", hangs), b: good, want: "b"},
		{name: "leaderless but looks ready", request: write, a: healthy(after(window, noLeader)), b: good, want: "b", within: window},
		{name: "one connection lost", request: write, a: stuck, b: good, want: "b", within: 20 * s},
		{name: "stopping", request: write, a: healthy(responds(500, textStopping)), b: good, want: "b"},
		{name: "response truncated", request: write, a: healthy(truncated), b: good, want: "b"},
		{name: "watch keeps its deadline", request: watch, a: stuck, at: 200 * s, then: hangs, b: healthy(blocks), want: "unchanged", within: 300 * s},
		{name: "watch, cut off", request: watch, a: stuck, at: 60 * s, then: hangs, b: hangs, want: textNoLeader, within: 70 * s},
		{name: "watch, cut off with a leaderless server", request: watch, a: stuck, at: 60 * s, then: server(503, "", hangs), b: hangs, want: textNoLeader, within: 70 * s},
		{name: "watch, one partition leaderless", request: watch, a: server(503, "x", after(6*s, noLeader)), b: server(503, "x", hangs), want: textNoLeader, within: 6 * s},
		{name: "watch, always declined", request: watch, a: healthy(after(s, responds(503, ""))), b: refuses, want: textNoLeader, within: 10 * s},
		{name: "watch, connection breaks late", request: watch, a: healthy(after(60*s, breaks)), b: refuses, at: 59 * s, then: healthy(after(s, responds(200, "a"))), want: "a", within: 62 * s},
		{name: "watch, one connection lost", request: watch, a: stuck, b: good, want: "b", within: 340 * s},
		{name: "stale watch without a leader", request: watch + "&stale", a: server(503, "", blocks), b: refuses, want: "unchanged", within: 300 * s},
		{name: "watch of changes", request: "GET /v1/kv/k?recurse&since=1&wait=5m", a: healthy(blocks), b: good, want: "unchanged", within: 300 * s},
		{name: "slow restore", request: "PUT /v1/snapshot", a: healthy(after(600*s, responds(200, "a"))), b: good, want: "a", within: 600 * s},

		{name: "never sent", request: write, a: refuses, b: hangs, want: textNoLeader, within: 8 * s},
		{name: "declined by all", request: write, a: healthy(withHeader(notReadyHeader, responds(503, ""))), b: healthy(noLeader), want: textNoLeader},
		{name: "sent, then all servers die", request: write, a: healthy(breaks), then: refuses, b: refuses, want: textUnknown, within: 8 * s},
		{name: "sent, then no leader", request: write, a: healthy(breaks), b: healthy(noLeader), want: textUnknown},
		{name: "canceled, then no leader", request: write, a: healthy(responds(503, "context canceled")), b: healthy(noLeader), want: textUnknown},
		{name: "retry rejected", request: write, a: healthy(breaks), b: healthy(responds(403, "ACL not found")), want: textUnknown},
		{name: "rejection from the log", request: write, a: healthy(breaks), b: healthy(withHeader(resultHeader, responds(409, "b"))), want: "b"},
		{name: "token retried without a result from the log", request: "PUT /v1/acl/token", a: healthy(breaks), b: good, want: textUnknown},
		{name: "lock retried without a result from the log", request: write + "?acquire=s", a: healthy(breaks), b: healthy(responds(200, "false")), want: textUnknown},
		{name: "restore is not repeated", request: "PUT /v1/snapshot", a: stuck, then: hangs, b: good, want: textUnknown, within: 10 * s},
		{name: "renewal of an expired session", request: "PUT /v1/session/renew/s", a: healthy(breaks), b: healthy(responds(404, "b")), want: "b"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r, n := newRelay(t, tc.a, tc.b)
				if tc.then != nil {
					time.AfterFunc(tc.at+time.Millisecond, func() { n.Store("a", tc.then) })
				}
				method, path, _ := strings.Cut(tc.request, " ")
				w, start := httptest.NewRecorder(), time.Now()
				r.ServeHTTP(w, httptest.NewRequest(method, path, http.NoBody))
				got := w.Body.String()
				if took := time.Since(start); !strings.HasPrefix(got, tc.want) || took > tc.within {
					t.Errorf("got %q after %v, want %q within %v", got, took, tc.want, tc.within)
				}
				if tc.want == textUnknown && strings.Contains(got, textNoLeader) {
					t.Errorf("clients would take %q for a write that was not applied", got)
				}
			})
		})
	}
}

// net/http cancels the context of a client that has closed its sending side.
func TestHalfClosedClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRelay(t, healthy(after(time.Millisecond, responds(200, "true"))), refuses)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		put, get := httptest.NewRecorder(), httptest.NewRecorder()
		r.ServeHTTP(put, httptest.NewRequestWithContext(ctx, http.MethodPut, "/v1/kv/k", http.NoBody))
		r.ServeHTTP(get, httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/kv/k", http.NoBody))
		if put.Body.String() != "true" || get.Code != http.StatusServiceUnavailable {
			t.Errorf("write: %d %q; read: %d %q", put.Code, put.Body, get.Code, get.Body)
		}
	})
}

func TestStalledStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := newRelay(t, healthy(func(r *http.Request) (*http.Response, error) {
			body, w := io.Pipe()
			context.AfterFunc(r.Context(), func() { w.CloseWithError(context.Canceled) })
			return &http.Response{StatusCode: 200, ContentLength: -1, Body: body}, nil
		}), refuses)
		resp, err := r.RoundTrip(httptest.NewRequest(http.MethodGet, "/v1/kv/?recurse", http.NoBody))
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		n.Store("a", hangs)
		start := time.Now()
		if _, err := io.ReadAll(resp.Body); !errors.Is(err, context.Canceled) || time.Since(start) > 10*time.Second {
			t.Errorf("%v after %v", err, time.Since(start))
		}
	})
}

func TestMembers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, n := newRelay(t, refuses, refuses)
		n.Store("stray", server(404, "", responds(200, `[]`)))
		n.Store("alone", healthy(responds(200, `["alone"]`)))
		m := &Members{
			Relay: r, Seeds: func(context.Context) []string { return []string{"stray", "a"} },
			Gossiped: func() map[string]string {
				return map[string]string{"stray": "S", "alone": "L", "a": "A", "b": "B", "c": "C", "moved": "C"}
			},
		}
		r.Servers = m.List
		go m.Run(t.Context())
		for _, step := range []struct {
			name    string
			changes servers
			want    []string
			ready   bool
		}{
			{"only non-members", nil, nil, false},
			{"a seed without a leader", servers{"a": server(503, "", responds(200, `["a"]`))}, []string{"a"}, false},
			{"a server is added", servers{"a": healthy(responds(200, `["a","b"]`))}, []string{"a", "b"}, true},
			{"all members are down", servers{"a": hangs}, []string{"a", "b"}, false},
			{"a server was added unnoticed", servers{"c": healthy(responds(200, `["b","c"]`))}, []string{"b", "c"}, true},
			{"a removed server returns", servers{"a": server(503, "", responds(200, `["a","b"]`)), "c": refuses}, []string{"b", "c"}, false},
			{"a member changes its address", servers{"moved": healthy(responds(200, `["moved"]`))}, []string{"moved"}, true},
		} {
			for name, b := range step.changes {
				n.Store(name, b)
			}
			time.Sleep(20 * time.Second)
			if diff := cmp.Diff(step.want, slices.Sorted(slices.Values(m.List()))); diff != "" || m.Ready() != step.ready {
				t.Errorf("%s: ready is %v; members (-want +got):\n%s", step.name, m.Ready(), diff)
			}
		}
	})
}

// The watches on an overloaded server stay there while it drops other connections, even those of probes.
func TestWatchesStayOnAnOverloadedServer(t *testing.T) {
	for name, overloaded := range map[string]behavior{
		"requests are dropped": healthy(refuses),
		"probes are dropped": func(r *http.Request) (*http.Response, error) {
			if r.URL.Path == "/v1/kv/other" {
				return responds(429, "")(r)
			}
			return after(pause, refuses)(r)
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, n := newRelay(t, healthy(blocks), healthy(responds(200, "b")))
			watch, done := httptest.NewRecorder(), make(chan struct{})
			go func() {
				defer close(done)
				r.ServeHTTP(watch, httptest.NewRequest(http.MethodGet, "/v1/kv/k?index=1&wait=10s", http.NoBody))
			}()
			synctest.Wait()
			n.Store("a", overloaded)
			for range 1000 {
				r.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodGet, "/v1/kv/other", http.NoBody))
				time.Sleep(10 * time.Millisecond)
			}
			if <-done; watch.Body.String() != "unchanged" {
				t.Errorf("%s: the watch returned %q", name, watch.Body)
			}
		})
	}
}

// The test fails if a failure is forgotten when its link closes.
func TestDeadMachineDoesNotStallStaleReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRelay(t, hangs, server(503, "", responds(200, "b")))
		for i := range 5 {
			start := time.Now()
			if server, _ := r.Current(t.Context()); server != "b" || i > 0 && time.Since(start) > 0 {
				t.Errorf("choosing the server %q took %v", server, time.Since(start))
			}
			time.Sleep(probeTimeout + unusedAfter)
		}
	})
}

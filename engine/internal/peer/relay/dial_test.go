// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// handshakeTime is how long a crowdedServer takes for one handshake.
const handshakeTime = 2 * time.Millisecond

// A crowdedServer performs one handshake at a time, and has room for a fixed number of blocking queries.
type crowdedServer struct {
	relay             *Relay
	dials, watchesNow atomic.Int32
	change            chan struct{} // each send ends one blocking query; never closed
}

func newCrowdedServer(t *testing.T, room int32) *crowdedServer {
	t.Helper()
	s, ln, cpu := &crowdedServer{change: make(chan struct{})}, peernet.NewListener(&net.TCPAddr{}), make(chan struct{}, 1)
	server := &http.Server{ReadHeaderTimeout: time.Minute, Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if !r.URL.Query().Has("index") {
			return
		}
		defer s.watchesNow.Add(-1)
		if s.watchesNow.Add(1) <= room {
			select {
			case <-r.Context().Done():
			case <-s.change:
			}
			return
		}
		w.Header().Set("Connection", "close")
		(&budget.Refusal{Limit: budget.Descriptors, Why: "no room"}).Respond(w)
	})}
	go func() { _ = server.Serve(ln) }()
	dialer := &Dialer{Dial: func(context.Context, string, string) (net.Conn, error) {
		s.dials.Add(1)
		cpu <- struct{}{}
		time.Sleep(handshakeTime)
		<-cpu
		near, far := net.Pipe()
		ln.Offer(far, "")
		return near, nil
	}}
	transport := &http.Transport{DialContext: dialer.DialContext}
	t.Cleanup(func() {
		time.Sleep(time.Minute) // the dials in progress complete
		transport.CloseIdleConnections()
		_ = server.Close()
	})
	s.relay = &Relay{
		Context: t.Context(), Servers: func() []string { return []string{"a"} }, Transport: transport, Dialer: dialer,
		Probes: servers{}, Window: 7 * time.Second, Logger: hclog.NewNullLogger(),
	}
	return s
}

func (s *crowdedServer) request(ctx context.Context, token, method, target string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.relay.ServeHTTP(w, httptest.NewRequestWithContext(admission.WithConn(ctx, &admission.Conn{Peer: budget.Token(token)}), method, target, http.NoBody))
	return w
}

// watch starts blocking queries, which end with the test, and returns the number of those that were refused.
func (s *crowdedServer) watch(t *testing.T, token string, n int) *atomic.Int32 {
	t.Helper()
	var refused atomic.Int32
	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	for range n {
		wg.Go(func() {
			if w := s.request(t.Context(), token, http.MethodGet, "/v1/kv/k?index=9"); w.Code == http.StatusTooManyRequests && strings.Contains(w.Body.String(), "no room") {
				refused.Add(1)
			}
		})
	}
	synctest.Wait()
	return &refused
}

// Without the queues of the Dialer, each write takes two seconds.
func TestBurstOfWatchesDelaysNoOtherRequest(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const watches = 1000
		s := newCrowdedServer(t, watches)
		s.watch(t, "heavy", watches)
		for _, token := range []string{"light", "heavy"} {
			start := time.Now()
			if w := s.request(t.Context(), token, http.MethodPut, "/v1/kv/k"); w.Code != http.StatusOK || time.Since(start) > 2*dialsPerClient*handshakeTime {
				t.Errorf("a write of the %s client: status %d after %v", token, w.Code, time.Since(start))
			}
		}
		if time.Sleep(2 * watches * handshakeTime); s.watchesNow.Load() != watches {
			t.Errorf("%d blocking queries reached the server, want %d", s.watchesNow.Load(), watches)
		}
	})
}

// Without the remembered refusal, there is a dial for each query.
func TestRefusedClientCausesNoHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room, watches = 100, 1000
		s := newCrowdedServer(t, room)
		refused := s.watch(t, "heavy", watches)
		time.Sleep(refusalTTL / 2)
		if refused.Load() != watches-room || s.dials.Load() > room+2*dialsPerClient {
			t.Errorf("%d refusals after %d dials, want %d after about %d", refused.Load(), s.dials.Load(), watches-room, room)
		}
		for _, step := range []struct {
			name, token, method, target string
			after                       time.Duration
		}{
			{"another client's query", "light", http.MethodGet, "/v1/kv/k?index=9", 0},
			{"the same client's query, a second later", "heavy", http.MethodGet, "/v1/kv/k?index=9", refusalTTL},
			{"the same client's write", "heavy", http.MethodPut, "/v1/kv/k", 0},
		} {
			time.Sleep(step.after)
			before := s.dials.Load()
			if s.request(t.Context(), step.token, step.method, step.target); s.dials.Load() == before {
				t.Errorf("%s did not reach the server", step.name)
			}
		}
	})
}

// The test fails if blocking queries take idle connections while a refusal stands, or if none may.
func TestRefusedQueriesLeaveIdleConnectionsToOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const room = 3
		s := newCrowdedServer(t, room)
		s.watch(t, "heavy", room+1)
		time.Sleep(refusalTTL / 10)
		s.request(t.Context(), "light", http.MethodPut, "/v1/kv/k")
		s.change <- struct{}{}
		synctest.Wait()
		dials := s.dials.Load()

		if refused := s.watch(t, "heavy", 10).Load(); refused != 9 || s.watchesNow.Load() != room {
			t.Errorf("%d of 10 queries were refused and the server has %d, want one to replace the query that returned", refused, s.watchesNow.Load())
		}
		if w := s.request(t.Context(), "light", http.MethodPut, "/v1/kv/k"); w.Code != http.StatusOK || s.dials.Load() != dials {
			t.Errorf("another client's write got status %d after %d dials, want the idle connection", w.Code, s.dials.Load()-dials)
		}
	})
}

func TestLacksRoom(t *testing.T) {
	for _, tc := range []struct {
		limit          budget.Limit
		blocking, want bool
	}{
		{budget.Descriptors, false, true},
		{budget.MaxConns, false, true},
		{budget.Memory, true, true},
		{budget.Memory, false, false},
		{admission.ClientReadRate, true, false},
		{"", true, false}, // an older server
	} {
		resp := &http.Response{StatusCode: http.StatusTooManyRequests, Header: http.Header{budget.LimitHeader: {string(tc.limit)}}}
		if got := lacksRoom(sender{blocking: tc.blocking}, resp); got != tc.want {
			t.Errorf("limit %q, blocking %t: got %t, want %t", tc.limit, tc.blocking, got, tc.want)
		}
	}
}

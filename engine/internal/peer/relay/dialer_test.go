// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestDialPause(t *testing.T) {
	for _, tc := range []struct {
		name      string
		dialer    dialer
		addresses int
		urgent    bool
		want      time.Duration
	}{
		{"first", dialer{attempts: 1}, 3, false, minDialPause},
		{"third", dialer{attempts: 3}, 3, true, 4 * minDialPause},
		{"wasted handshakes", dialer{attempts: 2, wasted: 2}, 3, false, maxDialPause},
		{"the same with a request", dialer{attempts: 2, wasted: 2}, 3, true, 2 * minDialPause},
		{"idle", dialer{attempts: 99}, 1, false, maxDialPause},
		{"many addresses", dialer{attempts: 99}, 9, false, 2 * time.Second},
		{"very many addresses", dialer{attempts: 99}, 900, false, urgentPause},
		{"a request waits", dialer{attempts: 99}, 3, true, urgentPause},
		{"slow handshakes", dialer{attempts: 99, took: 3 * time.Second}, 3, true, 4 * time.Second},
	} {
		if got := tc.dialer.pause(tc.addresses, tc.urgent); got != tc.want {
			t.Errorf("%s: %v, want %v", tc.name, got, tc.want)
		}
	}
}

// The test fails if the pause does not grow, and if redialLocked ignores the attempts in progress.
func TestAttemptsDuringAnOutage(t *testing.T) {
	for _, tc := range []struct {
		name      string
		fault     behavior
		clients   int
		perMinute int32
	}{
		{"refused, idle", refuses, 0, 21},
		{"refused, busy", refuses, 20, 121},
		{"silent, idle", hangs, 0, 13},
		{"silent, busy", hangs, 20, 18},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				good := healthy(responds(200, `["a","b"]`))
				r, n := newRelay(t, good, good)
				m := &Members{Relay: r, Seeds: func(context.Context) []string { return []string{"a"} }, Gossiped: func() map[string]string { return nil }}
				r.Servers = m.List
				go m.Run(t.Context())
				time.Sleep(time.Minute)
				var attempts, running, overlaps atomic.Int32
				counted := func(req *http.Request) (*http.Response, error) {
					attempts.Add(1)
					overlaps.Add(running.Add(1) - 1)
					defer running.Add(-1)
					return tc.fault(req)
				}
				n.Store("a", counted)
				n.Store("b", counted)
				ctx, stop := context.WithCancel(t.Context())
				for range tc.clients {
					go func() {
						for ctx.Err() == nil {
							r.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/v1/kv/k", nil))
						}
					}()
				}
				time.Sleep(30 * time.Second)
				attempts.Store(0)
				overlaps.Store(0)
				time.Sleep(time.Minute)
				stop()
				if attempts.Load() > tc.perMinute || overlaps.Load() > 0 || m.Ready() {
					t.Errorf("%d attempts in a minute, %d of them concurrent; ready: %v", attempts.Load(), overlaps.Load(), m.Ready())
				}
				n.Store("a", good)
				n.Store("b", good)
				time.Sleep(probeTimeout + maxDialPause)
				if !m.Ready() {
					t.Error("the node has not reconnected")
				}
			})
		})
	}
}

// The test fails without electionGrace.
func TestIdleNodeWaitsForAnElection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := newRelay(t, server(503, "", hangs), healthy(hangs))
		for _, want := range []string{"a", "b"} {
			if got, _ := r.Current(InBackground(t.Context())); got != want {
				t.Errorf("the node uses %q, want %q", got, want)
			}
			time.Sleep(electionGrace)
		}
	})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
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
	} {
		if got := tc.dialer.pause(tc.addresses, tc.urgent, 0); got != tc.want {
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
		pause     time.Duration // the longest
	}{
		{"refused, idle", refuses, 0, 21, maxDialPause},
		{"refused, busy", refuses, 20, 121, maxDialPause},
		{"silent, idle", hangs, 0, 13, maxDialPause},
		{"silent, busy", hangs, 20, 36, maxDialPause},
		{"overloaded, busy", busy, 20, 11, calmAfter},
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
				if attempts.Load() > tc.perMinute || overlaps.Load() > 0 && tc.clients == 0 || m.Ready() {
					t.Errorf("%d attempts in a minute, %d of them concurrent; ready: %v", attempts.Load(), overlaps.Load(), m.Ready())
				}
				n.Store("a", good)
				n.Store("b", good)
				time.Sleep(probeTimeout + tc.pause)
				if !m.Ready() {
					t.Error("the node has not reconnected")
				}
			})
		})
	}
}

// The test fails if a silent address holds back urgent attempts at others, and if each stranger has its own turn.
func TestSilentAddressesHideNoServer(t *testing.T) {
	for strangers, within := range map[int]time.Duration{0: 2 * dialPatience, 50: 3 * dialPatience} {
		synctest.Test(t, func(t *testing.T) {
			good := healthy(responds(200, `["a","b"]`))
			r, n := newRelay(t, good, good)
			gossiped := map[string]string{}
			for i := range strangers {
				name := fmt.Sprint("stranger-", i)
				gossiped[name] = name
				n.Store(name, hangs)
			}
			m := &Members{Relay: r, Seeds: func(context.Context) []string { return []string{"a"} }, Gossiped: func() map[string]string { return gossiped }}
			r.Servers = m.List
			go m.Run(t.Context())
			time.Sleep(time.Minute)
			var attempt atomic.Pointer[time.Time]
			attempt.Store(new(time.Now()))
			n.Store("a", hangs)
			n.Store("b", func(req *http.Request) (*http.Response, error) {
				attempt.Store(new(time.Now()))
				return refuses(req)
			})
			const step = 50 * time.Millisecond
			for start := time.Now(); time.Since(start) < time.Minute; time.Sleep(step) {
				r.Hurry(start)
				if blind := time.Since(*attempt.Load()); time.Since(start) > 10*time.Second && blind > within+3*step {
					t.Fatalf("with %d strangers, b was not tried for %v", strangers, blind)
				}
			}
		})
	}
}

func TestIdleNodeWaitsForAnElection(t *testing.T) {
	isolated := server(503, "", hangs)
	for _, tc := range []struct {
		name  string
		first behavior
		hurry bool
		want  string
	}{
		{"its server loses the leader", healthy(hangs), false, "a"},
		{"its server never had one", isolated, false, "b"},
		{"a registration waits", healthy(hangs), true, "b"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, n := newRelay(t, tc.first, healthy(hangs))
			idle := InBackground(t.Context())
			r.Current(idle)
			n.Store("a", isolated)
			time.Sleep(2 * recheckInterval)
			if tc.hurry {
				r.Hurry(time.Now())
			}
			synctest.Wait()
			for _, want := range []string{tc.want, "b"} {
				if got, isReady := r.Current(idle); got != want || isReady != (want == "b") {
					t.Errorf("%s: the node uses %q, want %q; ready: %v", tc.name, got, want, isReady)
				}
				time.Sleep(electionGrace)
			}
		})
	}
}

// A registration gives up after a second, unless Hurry reports that it is still searching.
func TestHurrySearchesPastASilentServer(t *testing.T) {
	good := healthy(hangs)
	for name, tc := range map[string]struct {
		a, b      behavior
		searching bool
	}{
		"the second server works": {hangs, good, true},
		"both are silent":         {hangs, hangs, true},
		"both refuse":             {refuses, refuses, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			r, _ := newRelay(t, tc.a, tc.b)
			start := time.Now()
			for ; time.Since(start) < dialPatience; time.Sleep(dialPatience / 10) {
				r.Hurry(start)
			}
			if got := r.Hurry(start); got != tc.searching {
				t.Errorf("%s: got %t", name, got)
			}
		})
	}
}

func busy(*http.Request) (*http.Response, error) { return nil, enrollproto.ErrBusy }

func TestFirstRefusalsCountOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var d dialer
		for i, first := range []bool{true, true, true, false} {
			d.fail(enrollproto.ErrBusy, first)
			time.Sleep(minBusyPause)
			if pauses := time.Now().Before(d.resume); pauses == first {
				t.Errorf("after refusal %d, the dialer still pauses: %t", i, pauses)
			}
		}
	})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package balancer tracks what a load balancer sees of a node: whether its health checks pass, since when, and whether the
// node is draining. It also serves those checks. It keeps nothing on disk, so a restart cancels a drain.
package balancer

import (
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// CheckPath is the only path of the health port.
const CheckPath = "/_status/ready"

// checkedWithin is the longest interval that common load balancers allow between two health checks.
const checkedWithin = 5 * time.Minute

// A Tracker records the state of one node. The zero value is not ready. It is safe for concurrent use.
type Tracker struct {
	drainUntil atomic.Pointer[time.Time] // nil unless a drain was requested

	mu struct {
		sync.Mutex
		ready     bool
		state     api.BalancerState
		since     time.Time // of state
		firstPass time.Time // in this state; zero if no check has passed
		lastCheck time.Time
	}
}

// Drain starts or extends a drain, which expires after d. Zero cancels it.
func (t *Tracker) Drain(d time.Duration) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.updateLocked() // a drain that has expired is not extended
	if d > 0 {
		t.drainUntil.Store(new(time.Now().Add(d)))
	} else {
		t.drainUntil.Store(nil)
	}
	t.updateLocked()
}

// Draining reports whether a drain is active. It takes no lock.
func (t *Tracker) Draining() bool {
	until := t.drainUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// Observe records whether the node can serve. Call it periodically.
func (t *Tracker) Observe(ready bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.ready = ready
	t.updateLocked()
}

func (t *Tracker) updateLocked() {
	state := api.BalancerNotReady
	switch {
	case t.Draining():
		state = api.BalancerDraining
	case t.mu.ready:
		state = api.BalancerReady
	}
	if state != t.mu.state {
		t.mu.state, t.mu.since, t.mu.firstPass = state, time.Now(), time.Time{}
	}
}

// check records a health check, and reports whether it passes.
func (t *Tracker) check(ready bool) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.ready, t.mu.lastCheck = ready, time.Now()
	t.updateLocked()
	passes := t.mu.state == api.BalancerReady
	if passes && t.mu.firstPass.IsZero() {
		t.mu.firstPass = t.mu.lastCheck
	}
	return passes
}

// Status returns the state, without the addresses.
func (t *Tracker) Status() api.LoadBalancer {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.updateLocked()
	s := api.LoadBalancer{
		State: t.mu.state, StateMS: time.Since(t.mu.since).Milliseconds(),
		Checked: !t.mu.lastCheck.IsZero() && time.Since(t.mu.lastCheck) <= checkedWithin,
	}
	if !t.mu.firstPass.IsZero() {
		s.PassingMS = max(1, time.Since(t.mu.firstPass).Milliseconds())
	}
	return s
}

// Problem returns the status entry of an active drain, or nil.
func (t *Tracker) Problem() *api.Problem {
	until := t.drainUntil.Load()
	if until == nil || !time.Now().Before(*until) {
		return nil
	}
	return &api.Problem{
		What: "the node is draining", Why: "it serves requests, but fails readiness checks until " + until.UTC().Format(time.RFC3339),
		Next: "Wait until the rollout restarts it or the drain expires, or run holdfast operator drain -cancel",
	}
}

// Handler serves health checks to clients that are not authenticated. A response has no reason, name or version.
func (t *Tracker) Handler(ready func() bool) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, body := http.StatusOK, "ready\n"
		switch {
		case r.URL.Path != CheckPath:
			status, body = http.StatusNotFound, ""
		case r.Method != http.MethodGet && r.Method != http.MethodHead && r.Method != http.MethodOptions: // OPTIONS is HAProxy's default method
			w.Header().Set("Allow", "GET,HEAD,OPTIONS")
			status, body = http.StatusMethodNotAllowed, ""
		case !t.check(ready()):
			status, body = http.StatusServiceUnavailable, "not ready\n"
		}
		w.Header().Set("Cache-Control", "no-store")
		w.WriteHeader(status)
		_, _ = w.Write([]byte(body)) // the client may have disconnected
	})
}

// CloseWhileDraining makes each response close its connection during a drain. The client then reconnects through the load
// balancer between two requests, when no write is in flight.
func (t *Tracker) CloseWhileDraining(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if t.Draining() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, r)
	})
}

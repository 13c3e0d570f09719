// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// A monitor checks a ready server on behalf of all requests that wait there, so that a waiting request costs no CPU time.
type monitor struct {
	done    <-chan struct{} // closed when the server is no longer ready
	stop    context.CancelFunc
	readyAt atomic.Pointer[time.Time] // the last check that found the server ready, or nil
	waiting int                       // guarded by Relay.mu
}

// joinMonitor returns the monitor of a server, and starts one if necessary. It runs until all callers have called leave.
func (r *Relay) joinMonitor(server string) (m *monitor, leave func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if m = r.mu.monitors[server]; m == nil {
		ctx, stop := context.WithCancel(r.Context)
		m = &monitor{done: ctx.Done(), stop: stop}
		if r.mu.monitors == nil {
			r.mu.monitors = map[string]*monitor{}
		}
		r.mu.monitors[server] = m
		go r.runMonitor(ctx, server, m)
	}
	m.waiting++
	return m, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		if m.waiting--; m.waiting == 0 {
			r.stopMonitorLocked(server, m)
		}
	}
}

func (r *Relay) runMonitor(ctx context.Context, server string, m *monitor) {
	for retry.Sleep(ctx, watchInterval) && r.probed(ctx, server).health == ready {
		m.readyAt.Store(new(time.Now()))
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.stopMonitorLocked(server, m)
}

func (r *Relay) stopMonitorLocked(server string, m *monitor) {
	if r.mu.monitors[server] == m {
		delete(r.mu.monitors, server)
	}
	m.stop()
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package direct

import (
	"slices"
	"time"
)

// freshFor is how long an idle connection is reused without checking its socket.
const freshFor = 100 * time.Microsecond

// take returns an idle connection that is still open, or nil.
func (t *Transport) take(name string) *conn {
	for {
		t.mu.Lock()
		idle := t.mu.idle[name]
		if len(idle) == 0 {
			t.mu.Unlock()
			return nil
		}
		c := idle[len(idle)-1]
		t.mu.idle[name] = slices.Delete(idle, len(idle)-1, len(idle))
		t.mu.Unlock()
		if time.Since(c.used) < freshFor || c.stands() {
			return c
		}
		_ = c.Close() // the server has already closed it
	}
}

// put keeps a connection for the next request.
func (t *Transport) put(c *conn) {
	c.used = time.Now()
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.mu.idle[c.name]) >= t.base.MaxIdleConnsPerHost {
		_ = c.Close() // unused
		return
	}
	t.mu.idle[c.name] = append(t.mu.idle[c.name], c)
	if !t.mu.reaper {
		t.mu.reaper = true
		time.AfterFunc(t.base.IdleConnTimeout, t.reap)
	}
}

// reap closes the connections that have exceeded the idle timeout, and runs again while others remain.
func (t *Transport) reap() {
	t.mu.Lock()
	defer t.mu.Unlock()
	oldest := t.closeIdleLocked(t.base.IdleConnTimeout)
	if t.mu.reaper = len(t.mu.idle) > 0; t.mu.reaper {
		time.AfterFunc(t.base.IdleConnTimeout-oldest, t.reap)
	}
}

// closeIdleLocked closes the connections that have been idle for at least limit, and returns the longest remaining idle time.
func (t *Transport) closeIdleLocked(limit time.Duration) (oldest time.Duration) {
	for name, idle := range t.mu.idle {
		idle = slices.DeleteFunc(idle, func(c *conn) bool {
			age := time.Since(c.used)
			if age >= limit {
				_ = c.Close() // unused
				return true
			}
			oldest = max(oldest, age)
			return false
		})
		if t.mu.idle[name] = idle; len(idle) == 0 {
			delete(t.mu.idle, name)
		}
	}
	return oldest
}

// CloseIdleConnections is called by http.Client.CloseIdleConnections.
func (t *Transport) CloseIdleConnections() {
	t.mu.Lock()
	t.closeIdleLocked(0)
	t.mu.Unlock()
	t.base.CloseIdleConnections()
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/tls"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// After an outage, a whole fleet connects at once. The gate orders those handshakes, but cannot keep them and the requests that
// follow from using all CPU time, or from filling the listener's backlog ahead of raft's connections. A server that is behind
// therefore admits only a few hosts per second. It refuses the others with a TLS alert, before any cryptography, and they back off.

const (
	// minHostsPerSecond is how many hosts a server admits however busy it is. Their further handshakes are left to the gate,
	// so that one host cannot use up this allowance.
	minHostsPerSecond = 10
	// A process is behind for behindFor after a goroutine has woken more than maxLateness late from a sleep of lagProbe.
	// That reveals a CPU quota, other programs and the process's own load alike.
	lagProbe    = 10 * time.Millisecond
	maxLateness = 40 * time.Millisecond
	behindFor   = 250 * time.Millisecond

	// serverHint is offered as an application protocol by a server, whose address may be unknown. It is never negotiated.
	// Any caller can send it, and gains only its turn at the gate.
	serverHint = "holdfast-server"
)

// ErrBusy is the error of Dial for such a refusal.
var ErrBusy = enrollproto.ErrBusy

// A crowd decides which hosts may start a handshake. It is safe for concurrent use, and has no timer without callers.
type crowd struct {
	mu struct {
		sync.Mutex
		admitted map[budget.Client]time.Time // at most minHostsPerSecond
		wakes    time.Time                   // when the probe is due; zero without one
		late     time.Time                   // when it was last seen to be late
	}
}

// admit reports whether a host may continue. queued means that many handshakes are in progress.
func (c *crowd) admit(host budget.Client, queued bool, now time.Time) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.wakes.IsZero() {
		c.mu.wakes = now.Add(lagProbe)
		time.AfterFunc(lagProbe, c.endProbe)
	}
	c.checkProbeLocked(now)
	maps.DeleteFunc(c.mu.admitted, func(_ budget.Client, at time.Time) bool { return now.Sub(at) >= time.Second })
	if _, known := c.mu.admitted[host]; known {
		return true
	}
	if len(c.mu.admitted) < minHostsPerSecond {
		if c.mu.admitted == nil {
			c.mu.admitted = map[budget.Client]time.Time{}
		}
		c.mu.admitted[host] = now
		return true
	}
	return !queued && now.Sub(c.mu.late) >= behindFor
}

func (c *crowd) checkProbeLocked(now time.Time) {
	if now.Sub(c.mu.wakes) > maxLateness {
		c.mu.late = now
	}
}

func (c *crowd) endProbe() {
	runtime.Gosched() // a timer's goroutine would otherwise overtake those that wait
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkProbeLocked(time.Now())
	c.mu.wakes = time.Time{}
}

// admits reports whether the server port continues with a handshake.
func (m *Mux) admits(among *crowd, hello *tls.ClientHelloInfo) bool {
	host := budget.Remote(hello.Conn.RemoteAddr().String())
	if !m.isServer() || m.skipsQueue(host) || slices.Contains(hello.SupportedProtos, serverHint) {
		return true
	}
	m.mu.Lock()
	queued := len(m.mu.conns) > m.handshakes.Size()/2
	m.mu.Unlock()
	return among.admit(host, queued, time.Now())
}

// isServer reports whether WatchPaths has been called.
func (m *Mux) isServer() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.paths != nil
}

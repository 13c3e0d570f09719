// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package tlsgate

import (
	"context"
	"maps"
	"runtime"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// After an outage, a whole fleet connects at once. The gate orders those handshakes, but cannot keep them and the requests that
// follow from using all CPU time. A process that is behind therefore admits only a few hosts per second. The others wait for it
// to catch up, and are refused if it does not. If it stays behind, they are refused at once, so that they back off sooner.

const (
	// MinHostsPerSecond is how many hosts a Crowd admits however busy the process is. Their further handshakes are left to the
	// gate, so that one host cannot use up this allowance.
	MinHostsPerSecond = 10
	// crowdWait is how long the process has to catch up. After a second, a client node would start a second handshake elsewhere.
	crowdWait = 900 * time.Millisecond
	// A process is behind for behindFor after a goroutine has woken more than maxLateness late from a sleep of lagProbe.
	// That reveals a CPU quota, other programs and the process's own load alike.
	lagProbe    = 10 * time.Millisecond
	maxLateness = 40 * time.Millisecond
	behindFor   = 250 * time.Millisecond
)

// A Crowd decides which hosts may start a handshake. It is safe for concurrent use, and has no timer without callers.
type Crowd struct {
	waiting line // only its first checks whether the process has caught up

	mu struct {
		sync.Mutex
		admitted map[budget.Client]time.Time // at most MinHostsPerSecond
		wakes    time.Time                   // when the probe is due; zero without one
		late     time.Time                   // when it was last seen to be late
		since    time.Time                   // when the process last fell behind
	}
}

// NewCrowd returns a Crowd with its own allowance.
func NewCrowd() *Crowd { return &Crowd{waiting: make(line, 1)} }

// Admit reports whether the handshake continues. Call it from GetConfigForClient, which precedes all cryptography. full means
// that too many handshakes are in progress for this one to wait.
func (c *Conn) Admit(among *Crowd, full bool) bool {
	host := c.host()
	if c.listener.exempts(host) || among.admit(host, full, time.Now()) {
		return true
	}
	c.endTurn()
	wait := crowdWait - max(c.waited, among.behindSoFar())
	if full || wait <= 0 {
		return false
	}
	defer c.beginWait()()
	ctx, cancel := context.WithTimeout(c.open, wait)
	defer cancel()
	if among.waiting.enter(ctx) { // otherwise it is asked once more
		defer among.waiting.leave() // only with a turn, so that the next host is judged after this one's work has begun
	}
	for !among.admit(host, false, time.Now()) {
		if !retry.Sleep(ctx, maxLateness) {
			return false
		}
	}
	return c.takeTurn(host, PromptWait-crowdWait) && !socket.PeerClosed(c.Conn)
}

// admit reports whether a host may continue now.
func (c *Crowd) admit(host budget.Client, full bool, now time.Time) bool {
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
	if len(c.mu.admitted) < MinHostsPerSecond {
		if c.mu.admitted == nil {
			c.mu.admitted = map[budget.Client]time.Time{}
		}
		c.mu.admitted[host] = now
		return true
	}
	return !full && now.Sub(c.mu.late) >= behindFor
}

func (c *Crowd) checkProbeLocked(now time.Time) {
	if now.Sub(c.mu.wakes) <= maxLateness {
		return
	}
	if c.mu.wakes.Sub(c.mu.late) >= behindFor {
		c.mu.since = now
	}
	c.mu.late = now
}

// behindSoFar returns how long a process that is behind has been so.
func (c *Crowd) behindSoFar() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	return time.Since(c.mu.since)
}

func (c *Crowd) endProbe() {
	runtime.Gosched() // a timer's goroutine would otherwise overtake those that wait
	c.mu.Lock()
	defer c.mu.Unlock()
	c.checkProbeLocked(time.Now())
	c.mu.wakes = time.Time{}
}

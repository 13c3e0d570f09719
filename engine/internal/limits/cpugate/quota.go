// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/cpus"
)

// A process that has used up its quota is stopped as a whole until the next period, which is usually 100 ms long. Each step of a
// write would wait for that. The gate therefore rests between turns, so that a part of the quota is left in each period.

const (
	// targetShare is the part of its quota that the process uses while work waits. The rest is for the bursts of what does not
	// pass the gate.
	targetShare = 0.85
	// minShare is the part of the quota that the gate's work gets even if other work would use all of it.
	minShare = 0.2
	// maxOwed limits the rest that keeps the work at minShare, so that neither a long turn nor a time with a larger share stops it.
	maxOwed = 25 * slice
	// writeMemory is for how long after a write the gate rests. Without writes, its work may use the whole quota.
	writeMemory = time.Second
)

// A Meter has the CPU quota of the process, and the CPU time that it has used. Its methods must not block.
type Meter interface {
	Quota() cpus.Quota
	Used() time.Duration
}

// FollowQuota makes the gate keep the process below its quota, if it has one, while the node takes part in writes. writes
// returns a number that changes with each of them, and must not block.
func (g *Gate) FollowQuota(meter Meter, writes func() uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.pacer = &pacer{meter: meter, writes: writes}
}

// restsLocked reports whether the backlog has to wait for the quota. If so, a timer gives out the next turn.
func (g *Gate) restsLocked() bool {
	if g.mu.resting {
		return true
	}
	rest := g.mu.pacer.rest()
	if rest <= 0 {
		return false
	}
	g.mu.resting = true
	time.AfterFunc(max(rest, slice), g.resume)
	return true
}

func (g *Gate) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.resting = false
	g.dispatchLocked()
}

// A pacer decides when the gate rests. The gate's mutex guards it. A nil pacer never rests.
//
// The process earns CPU time at targetShare of its quota, and spends it on everything, including raft and garbage collection.
// It can save the quota of one period, so a burst that the kernel would allow is not delayed.
type pacer struct {
	meter  Meter
	writes func() uint64

	last    sample
	written time.Time     // when a write was last noticed
	balance time.Duration // Invariant: it is within the quota of one period, in either direction.
	due     time.Time     // when the turns so far amount to minShare
	served  time.Time     // when the last turn began or ended that the backlog could have had
}

// A sample is the state of the process at one time.
type sample struct {
	at     time.Time
	quota  cpus.Quota
	used   time.Duration
	writes uint64
}

// rest returns how long the next turn has to wait. It is not positive if the turn may start.
func (p *pacer) rest() time.Duration {
	if p == nil {
		return 0
	}
	quota := p.meter.Quota()
	if quota == (cpus.Quota{}) {
		p.last = sample{}
		return 0
	}
	now := time.Now()
	p.observe(sample{now, quota, p.meter.Used(), p.writes()})
	if now.Sub(p.written) >= writeMemory {
		return 0
	}
	repaid := time.Duration(float64(-p.balance) / (targetShare * quota.CPUs()))
	return min(repaid, p.due.Sub(now))
}

// observe accounts for the time since the last sample.
func (p *pacer) observe(s sample) {
	last := p.last
	p.last = s
	elapsed := s.at.Sub(last.at)
	if elapsed >= writeMemory { // the gate was idle, and the writes in between may be long ago
		p.balance = s.quota.Time
		return
	}
	if s.writes != last.writes {
		p.written = s.at
	}
	earned := time.Duration(float64(elapsed) * targetShare * s.quota.CPUs())
	p.balance += earned - (s.used - last.used)
	p.balance = min(max(p.balance, -s.quota.Time), s.quota.Time)
}

// lends reports whether work with a head start may have a turn during a rest. It borrows up to credit from the backlog's minShare,
// so a short read does not wait for the debt of a flood, and a crowd of new clients cannot prevent rests.
func (p *pacer) lends() bool { return time.Until(p.due) < p.atMinShare(credit) }

// starves reports whether loans have prolonged a rest for so long that the backlog gets a turn regardless.
func (p *pacer) starves() bool { return time.Since(p.served) > max(maxOwed, 2*p.atMinShare(slice)) }

// atMinShare returns the time in which minShare provides some CPU time.
func (p *pacer) atMinShare(used time.Duration) time.Duration {
	return time.Duration(float64(used) / (minShare * p.last.quota.CPUs()))
}

// A pacedTurn is what a pacer knows about a turn. It is the zero value without a quota.
type pacedTurn struct {
	metered  bool
	used     time.Duration // by the process, at the start
	borrowed bool          // it started during a rest
}

// begin describes a turn that starts now.
func (p *pacer) begin(borrowed bool) pacedTurn {
	if p == nil || p.last.quota == (cpus.Quota{}) {
		return pacedTurn{}
	}
	if !borrowed {
		p.served = time.Now()
	}
	return pacedTurn{metered: true, used: p.meter.Used(), borrowed: borrowed}
}

// end records a turn that has just ended, and returns what its client is charged. That excludes the time for which the whole
// process was stopped, because the client would then wait until every other one had used as much.
func (p *pacer) end(t pacedTurn, length time.Duration) time.Duration {
	if !t.metered || p.last.quota == (cpus.Quota{}) {
		return length
	}
	used := min(length, p.meter.Used()-t.used)
	now := time.Now()
	owed := max(p.due.Sub(now), -max(used, 2*slice)) // a rest lasts a whole slice, however short the turn was
	limit := max(owed, maxOwed)
	if t.borrowed {
		limit = p.atMinShare(credit) + maxOwed
	} else {
		p.served = now
	}
	p.due = now.Add(min(owed+p.atMinShare(used), limit))
	return max(used, min(length, slice)) // a Pass that waited for the network has kept the turn from others
}

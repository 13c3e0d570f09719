// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"cmp"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
)

// Raft's follower checks for a silent leader every one to two heartbeat timeouts, and refuses all candidates until it has.
// An election then waits for the slower of two random timers. WatchLeader makes raft check as soon as the leader's lease
// has expired. These rules keep that safe, and keep a healthy leader in place:
//
//  1. A leader states its lease in every heartbeat (statement.go). Until the first one arrives, the follower keeps raft's
//     timing, because the lease grows with the leader's raft_multiplier, which the follower does not know.
//  2. The follower waits for the longer of the leader's lease and its own, plus a margin for clocks. By then a leader that
//     has lost its majority has stepped down anyway, so no leader is deposed that raft would have kept.
//  3. Whatever raft's timeouts are, the follower neither votes nor campaigns while the leader's read lease may depend on it.
//  4. Only time during which this process was running counts as silence, apart from the start of a rest that a pause has prolonged.
//  5. A closed connection does not count at all: the leader may still be serving reads.

// errLeaseHeld means that a leader may be serving reads because this server acknowledged it.
var errLeaseHeld = errors.New("the leader's lease has not expired")

// withMargin returns how long a follower waits for a lease to expire. Its clock may run 20% faster than the leader's.
func withMargin(lease time.Duration) time.Duration { return lease + lease/5 }

// A contact is what a follower knows about the leader of the newest term.
type contact struct {
	term  uint64
	at    time.Time     // when its last request arrived; the leader's lease started earlier
	lease time.Duration // 0 if it has stated none
}

// record notes a request from the leader of the newest term.
func (c *contact) record(req *raft.AppendEntriesRequest) {
	if req.Term != c.term {
		*c = contact{term: req.Term}
	}
	c.at, c.lease = time.Now(), max(c.lease, statementOf(req).lease)
}

func (t *Transport) contact() contact {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.contact
}

// checkLease returns errLeaseHeld until the read lease that this server last extended has expired. Appends can extend the
// lease before a heartbeat has stated its length, in which case maxReadLease is assumed.
func (t *Transport) checkLease() error {
	if c := t.contact(); time.Since(c.at) < withMargin(min(cmp.Or(c.lease, maxReadLease), maxReadLease)) {
		return errLeaseHeld
	}
	return nil
}

// silenceLimit returns how long the leader may be silent before an early election, or 0 if raft's own timing applies.
func (t *Transport) silenceLimit(c contact) time.Duration {
	if term, _ := t.following(); c.lease == 0 || c.term != term {
		return 0
	}
	return withMargin(max(c.lease, t.leaseTime))
}

// A silence measures for how long this process has been running without hearing from the leader.
type silence struct {
	checked  time.Time
	duration time.Duration
}

// advance accounts for a sleep that was planned to last for step. If it took much longer, the process was paused or starved,
// and requests may be waiting in its sockets. One interval of the sleep is then discarded with the excess, so that a late
// follower loses no more after a rest than after an ordinary check.
func (s *silence) advance(now, heard time.Time, step, tolerance time.Duration) {
	slept := now.Sub(s.checked)
	if slept > step+tolerance {
		slept = max(0, step-2*tolerance)
	}
	if heard.After(s.checked) {
		s.duration = 0
	}
	s.checked, s.duration = now, min(s.duration+slept, now.Sub(heard))
}

// checksPerLease is how often a silence is measured.
const checksPerLease = 5

// watchInterval returns the longest time until the next check of the leader. A follower rests for half a lease, which is
// alignedtick.Rest by default, if it still notices in time that the leader has been silent for half of the limit.
func watchInterval(lease, sinceContact time.Duration, leads bool) time.Duration {
	interval, rest := lease/checksPerLease, lease/2
	if leads || sinceContact+rest <= withMargin(lease)/2+interval {
		return rest
	}
	return interval
}

// WatchLeader starts an election early if the leader is silent, until stop is closed. Raft must be running. It calls
// expectElection, which must not block, once the leader has been silent for half of the limit.
func (t *Transport) WatchLeader(stop <-chan struct{}, expectElection func()) {
	r := t.raft.Load()
	usual, interval := r.ReloadableConfig().HeartbeatTimeout, t.leaseTime/checksPerLease
	s, timeout, expected := silence{checked: time.Now()}, usual, time.Time{}
	timer := time.NewTimer(interval)
	defer timer.Stop()
	for step := interval; ; timer.Reset(step) {
		select {
		case <-timer.C:
		case <-stop:
			return
		}
		t.adjustElectionTimeout()
		c := t.contact()
		s.advance(time.Now(), c.at, step, interval/2)
		step = alignedtick.Until(watchInterval(t.leaseTime, time.Since(c.at), r.State() == raft.Leader))
		want, limit := usual, t.silenceLimit(c)
		if _, leader := t.following(); limit > 0 && leader != "" && r.State() == raft.Follower {
			if s.duration >= limit/2 && !expected.Equal(c.at) {
				expected = c.at
				expectElection()
			}
			if s.duration < limit {
				step = min(step, limit-s.duration)
			} else if limit < usual {
				// Lowering the heartbeat timeout makes raft check the leader immediately. The check has no effect if
				// raft's own last contact, which it records after writing to the disk, is more recent than the new
				// timeout. Raft accepts no timeout below the lease.
				if step = interval / 10; time.Since(r.LastContact()) >= t.leaseTime {
					want = t.leaseTime
				}
			}
		}
		if want != timeout && t.raft.Reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout = want }) == nil {
			timeout = want
		}
	}
}

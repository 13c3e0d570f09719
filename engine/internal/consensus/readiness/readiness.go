// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package readiness decides whether a server's state is recent enough to be served: whether the server has caught up
// since it started (CatchUp), whether it is still in contact with a leader (Contact), and how far it is behind (Lag).
// It also decides whether a leader's links let a majority write (Voters).
// It stores nothing on disk and starts no goroutines.
package readiness

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Position identifies a log entry, or a commit index together with the term of the leader that reported it.
type Position struct{ Term, Index uint64 }

// Progress is how far a follower has come.
type Progress struct {
	Term       uint64   // raft's current term
	Commit     Position // the latest commit index received from a leader
	Snapshot   Position // of the latest snapshot
	Dispatched uint64   // the last index that raft has queued for the state machine
	Applied    uint64   // the index of the last command that the state machine has applied
}

// CatchUp detects when a follower has applied every entry that was committed before it started, which includes
// everything that it applied in an earlier run. It uses only what every raft leader sends. The zero value is ready to use.
type CatchUp struct {
	// target stays fixed within a term: under continuous writes the latest commit index is always ahead.
	target Position
}

// Done reports whether the follower has caught up. The caller polls it.
func (c *CatchUp) Done(p Progress, log raft.LogStore) bool {
	if c.target.Term != p.Term || c.target.Index == 0 {
		c.target = p.Commit
	}
	if c.target.Term != p.Term || c.target.Index == 0 || p.Dispatched < c.target.Index {
		return false
	}
	e := raft.Log{Term: p.Snapshot.Term}
	if c.target.Index > p.Snapshot.Index && log.GetLog(c.target.Index, &e) != nil {
		return false
	}
	if e.Term != c.target.Term {
		// Until a leader commits an entry of its own term, its commit index can be lower than its predecessor's.
		c.target = Position{}
		return false
	}
	// The state machine sees only commands, so its index can stay below the target.
	for i := c.target.Index; i > max(p.Applied, p.Snapshot.Index); i-- {
		if log.GetLog(i, &e) != nil || e.Type == raft.LogCommand {
			return false
		}
	}
	return true
}

// Contact tracks a server's last contact with a leader or, on a leader, with a majority. It is safe for concurrent use.
type Contact struct {
	timeout time.Duration
	mu      struct {
		sync.Mutex
		last   time.Time
		alive  context.Context // canceled while the contact is lost
		cancel context.CancelFunc
	}
}

// NewContact returns a Contact that is lost when the last contact is older than timeout.
func NewContact(timeout time.Duration) *Contact {
	c := &Contact{timeout: timeout}
	c.mu.alive, c.mu.cancel = context.WithCancel(context.Background())
	return c
}

// Update records a contact, unless a later one is known, and checks the timeout. The owner calls it periodically, with
// the zero time if there is no leader. Nothing is lost before the first contact.
func (c *Contact) Update(at time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at.After(c.mu.last) {
		c.mu.last = at
	}
	switch {
	case !c.mu.last.IsZero() && time.Since(c.mu.last) >= c.timeout:
		c.mu.cancel()
	case c.mu.alive.Err() != nil:
		c.mu.alive, c.mu.cancel = context.WithCancel(context.Background())
	}
}

// Excuse is like Update, but makes the last contact only as old as it was at an earlier time. If there was no contact yet, it
// records the first one.
func (c *Contact) Excuse(since time.Time) {
	var age time.Duration
	if last := c.Last(); !last.IsZero() {
		age = max(0, since.Sub(last))
	}
	c.Update(time.Now().Add(-age))
}

// Last returns the time of the last contact, or the zero time.
func (c *Contact) Last() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.mu.last
}

// AfterLoss calls f once the contact is lost, or immediately if it is lost now, like context.AfterFunc.
func (c *Contact) AfterLoss(f func()) (stop func() bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return context.AfterFunc(c.mu.alive, f)
}

// Commit is a leader's commit index and the time at which a follower received it.
type Commit struct {
	Index    uint64
	Received time.Time
}

// maxPending bounds the memory of a follower that applies nothing.
const maxPending = 1024

// Lag measures how old a follower's state is. Heartbeats do not show this, because they continue while its log hangs,
// fails or falls behind. The zero value is ready for use by one goroutine.
type Lag struct {
	pending []Commit // not applied yet, oldest first
	current time.Time
}

// CurrentAsOf records the latest commit index. It returns the time at which the follower received the newest commit index
// that it has applied.
func (l *Lag) CurrentAsOf(latest Commit, applied uint64) time.Time {
	l.pending = append(l.pending[max(0, len(l.pending)-maxPending):], latest)
	for len(l.pending) > 0 && l.pending[0].Index <= applied {
		l.current, l.pending = l.pending[0].Received, l.pending[1:]
	}
	return l.current
}

// A Voter is another voter, as the leader reaches it.
type Voter struct {
	ID string
	// Sends means that the leader's connections to the voter carry packets of any size. LosesLarge means that they carry
	// only small packets.
	Sends, LosesLarge bool
	// Returns means that the voter's own connections to the leader are not known to fail.
	Returns bool
}

// Voters are all voters other than the leader.
type Voters []Voter

// majority reports whether the leader and the voters that meet a condition are a majority.
func (vs Voters) majority(meets func(Voter) bool) bool {
	n := 1
	for _, v := range vs {
		if meets(v) {
			n++
		}
	}
	return 2*n > len(vs)+1
}

// Blocking returns the voters whose links lose large packets, if a large entry cannot be committed because of them. Other
// faults need no such rule, because they stop heartbeats too.
func (vs Voters) Blocking() (ids []string) {
	if vs.majority(func(v Voter) bool { return v.Sends }) {
		return nil
	}
	for _, v := range vs {
		if v.LosesLarge {
			ids = append(ids, v.ID)
		}
	}
	return ids
}

// MajorityWrites reports whether the links let a majority of the voters write through the leader.
func (vs Voters) MajorityWrites() bool {
	return vs.majority(func(v Voter) bool { return v.Sends && v.Returns })
}

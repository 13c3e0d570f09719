// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Raft's leader stores its entries before it sends them, so a write would wait for two disks in sequence. To avoid that,
// the leader's log returns while its disk is still writing (failover.Log.StoreAhead), and raft replicates the entries
// meanwhile. Raft then counts the leader among the servers that have them, and must not commit on that basis. It commits
// nothing without a follower's acknowledgement, so each acknowledgement is held until the leader's log is durable up to its
// index, or until a majority without the leader has the entry. Whatever raft commits is therefore on the disks of a
// majority, and a leader whose disk hangs delays no commit.
//
// The order of the log covers the rest. A former leader acknowledges or votes for another server only after it has written
// the newer term, which becomes durable after all earlier entries. So an entry that is missing after a restart was never
// promised to anyone.
//
// An append does wait for the disk, like a follower's, if raft acts on it unconditionally (a configuration change) or
// commits it without an acknowledgement (there is no other voter).

// AheadLog is the log store below raft. On the leader, it returns before entries are durable.
type AheadLog struct {
	*failover.Log
	self    raft.ServerID
	running func() *raft.Raft // nil before raft runs
	gate    ackGate
}

// NewAheadLog wraps the log of the server self. running returns nil until raft has started.
func NewAheadLog(log *failover.Log, self raft.ServerID, running func() *raft.Raft) *AheadLog {
	return &AheadLog{Log: log, self: self, running: running}
}

// StoreLog implements raft.LogStore.
func (a *AheadLog) StoreLog(e *raft.Log) error { return a.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore. Only raft's main loop calls it, and only that loop changes raft's state and
// configuration, so the voters read here are those that raft will count.
func (a *AheadLog) StoreLogs(entries []*raft.Log) error {
	r := a.running()
	if len(entries) == 0 || r == nil || r.State() != raft.Leader ||
		slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }) {
		a.gate.resetVoters()
		return a.Log.StoreLogs(entries)
	}
	if !a.gate.knows(entries[0].Term) {
		f := r.GetConfiguration() // from memory
		if err := f.Error(); err != nil {
			return err
		}
		a.gate.setVoters(entries[0].Term, a.self, f.Configuration().Servers)
	}
	if a.gate.alone() || slices.ContainsFunc(entries, changesACLs) {
		return a.Log.StoreLogs(entries)
	}
	return a.StoreAhead(entries)
}

// changesACLs reports whether an entry changes ACLs. Such an entry must be on the local disk before it is applied, so that
// after a power failure the log shows that the snapshot's ACLs are outdated.
func changesACLs(e *raft.Log) bool {
	return e.Type == raft.LogCommand && kv.EffectOf(e.Data).ChangesACLs
}

// awaitRelease records that a server has this leader's log of a term up to index, and waits until that acknowledgement
// may be passed to raft. It returns an error if it must be dropped.
func (a *AheadLog) awaitRelease(id raft.ServerID, term, index uint64) error {
	a.gate.record(id, term, index)
	if a.Durable(index) {
		return nil
	}
	w := a.gate.hold(term, index)
	defer a.gate.remove(w)
	err := a.AwaitDurable(index, w.released)
	if errors.Is(err, failover.ErrNotAwaited) && !a.gate.isClosed() {
		return nil
	}
	return err
}

// ackGate holds the acknowledgements of followers that raft must not see yet.
type ackGate struct {
	mu struct {
		sync.Mutex
		term   uint64
		known  bool                     // the voters of term are known; false while raft may count others
		others []raft.ServerID          // voters other than the leader
		quorum int                      // of all voters
		match  map[raft.ServerID]uint64 // the highest index of the leader's log of term that each server has
		wait   []*heldAck               // usually one per follower
		closed bool
	}
}

// heldAck waits for the leader's disk, or for a majority of other servers.
type heldAck struct {
	term, index uint64
	released    chan struct{} // closed when a majority without the leader has the entry, or the gate is closed
}

// knows reports whether the voters of term are known.
func (h *ackGate) knows(term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.known && h.mu.term == term
}

// alone reports whether there is no other voter.
func (h *ackGate) alone() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.mu.others) == 0
}

// setVoters sets the voters that count from now on.
func (h *ackGate) setVoters(term uint64, self raft.ServerID, servers []raft.Server) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advanceTermLocked(term)
	voters := 0
	h.mu.others = nil
	for _, s := range servers {
		if s.Suffrage != raft.Voter {
			continue
		}
		if voters++; s.ID != self {
			h.mu.others = append(h.mu.others, s.ID)
		}
	}
	h.mu.quorum, h.mu.known = voters/2+1, true
	h.releaseLocked()
}

// resetVoters records that raft may count other voters from now on. Until they are known, only the leader's own disk
// releases an acknowledgement.
func (h *ackGate) resetVoters() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.known, h.mu.others = false, nil
}

func (h *ackGate) advanceTermLocked(term uint64) {
	if term > h.mu.term {
		h.mu.term, h.mu.known, h.mu.others = term, false, nil
		h.mu.match = map[raft.ServerID]uint64{}
	}
}

// record notes that a server has the leader's log of term up to index.
func (h *ackGate) record(id raft.ServerID, term, index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advanceTermLocked(term)
	if term == h.mu.term && h.mu.match[id] < index {
		h.mu.match[id] = index
		h.releaseLocked()
	}
}

// hold registers a waiting acknowledgement. The caller must remove it.
func (h *ackGate) hold(term, index uint64) *heldAck {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &heldAck{term: term, index: index, released: make(chan struct{})}
	h.mu.wait = append(h.mu.wait, w)
	h.releaseLocked()
	return w
}

func (h *ackGate) remove(w *heldAck) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.wait = slices.DeleteFunc(h.mu.wait, func(o *heldAck) bool { return o == w })
}

// releaseLocked releases the acknowledgements of entries that a majority without the leader has.
func (h *ackGate) releaseLocked() {
	h.mu.wait = slices.DeleteFunc(h.mu.wait, func(w *heldAck) bool {
		if !h.mu.closed && !h.onMajorityLocked(w) {
			return false
		}
		close(w.released)
		return true
	})
}

func (h *ackGate) onMajorityLocked(w *heldAck) bool {
	if !h.mu.known || w.term != h.mu.term {
		return false
	}
	n := 0
	for _, id := range h.mu.others {
		if h.mu.match[id] >= w.index {
			n++
		}
	}
	return n >= h.mu.quorum
}

// close wakes all waiters. Those whose entries are not durable locally fail, so raft never sees them.
func (h *ackGate) close() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.closed = true
	h.releaseLocked()
}

func (h *ackGate) isClosed() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.closed
}

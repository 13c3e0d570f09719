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

// Raft's leader stores its entries, and only then sends them: a write would wait
// for two disks, one after the other. So a leader's log answers at once, while
// its disk works (failover.Log.StoreAhead), and raft sends the entries
// meanwhile. Raft counts the leader among those that have them from then on. What it
// may not do is commit them by that alone, and it commits nothing without a follower's
// answer. Such an answer is held until the leader's log is durable up to there, or until a
// majority without the leader has the entry: then what raft commits is on the
// disks of a majority, and a leader whose disk hangs holds nobody up.
//
// The log's own order does the rest. Whoever was the leader promises something to
// another one only after it wrote the newer term, and that is durable after every
// entry before it. What a restart finds missing, nobody was told of.
//
// An append waits for its disk, as a follower's does, where raft believes in it
// whatever comes (a change of the servers), or commits it without an answer (there
// is no other voter).

// AheadLog is the log below raft's.
type AheadLog struct {
	*failover.Log
	self    raft.ServerID
	running func() *raft.Raft // nil before raft runs
	held    held
}

// NewAheadLog wraps the log of the server self. running returns nil until raft has started.
func NewAheadLog(log *failover.Log, self raft.ServerID, running func() *raft.Raft) *AheadLog {
	return &AheadLog{Log: log, self: self, running: running}
}

// StoreLog implements raft.LogStore.
func (a *AheadLog) StoreLog(e *raft.Log) error { return a.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore. Raft's main loop alone calls it, and alone
// changes raft's state and its servers: what it reads of them here is what raft will count by.
func (a *AheadLog) StoreLogs(entries []*raft.Log) error {
	r := a.running()
	if len(entries) == 0 || r == nil || r.State() != raft.Leader ||
		slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }) {
		a.held.forget()
		return a.Log.StoreLogs(entries)
	}
	if !a.held.knows(entries[0].Term) {
		f := r.GetConfiguration() // from memory
		if err := f.Error(); err != nil {
			return err
		}
		a.held.count(entries[0].Term, a.self, f.Configuration().Servers)
	}
	if a.held.alone() || slices.ContainsFunc(entries, changesACLs) {
		return a.Log.StoreLogs(entries)
	}
	return a.StoreAhead(entries)
}

// changesACLs selects entries that must be on the local disk before they are applied: after a power failure the log
// has to show that the ACLs in the snapshot are outdated.
func changesACLs(e *raft.Log) bool {
	return e.Type == raft.LogCommand && kv.EffectOf(e.Data).ChangesACLs
}

// answered returns when raft may hear that a server has this leader's log of a term up
// to index, or with the reason why it never may.
func (a *AheadLog) answered(id raft.ServerID, term, index uint64) error {
	a.held.note(id, term, index)
	if a.Durable(index) {
		return nil
	}
	w := a.held.hold(term, index)
	defer a.held.leave(w)
	err := a.AwaitDurable(index, w.enough)
	if errors.Is(err, failover.ErrNotAwaited) && !a.held.isOver() {
		return nil
	}
	return err
}

// held are the answers of followers that raft has not heard yet.
type held struct {
	mu struct {
		sync.Mutex
		term   uint64
		known  bool                     // the voters of term are; false while raft may count by others
		others []raft.ServerID          // voters beside the leader
		quorum int                      // of all voters
		has    map[raft.ServerID]uint64 // the newest index of the leader's log of term that each server has
		wait   []*heldAnswer            // one per follower, as a rule
		over   bool
	}
}

// heldAnswer waits for the leader's disk, or for a majority of others.
type heldAnswer struct {
	term, index uint64
	enough      chan struct{} // closed when a majority without the leader has the entry, or raft is to hear nothing any more
}

// knows tells whether the voters of term are known.
func (h *held) knows(term uint64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.known && h.mu.term == term
}

// alone tells whether there is no other voter.
func (h *held) alone() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.mu.others) == 0
}

// count says who votes from here on.
func (h *held) count(term uint64, self raft.ServerID, servers []raft.Server) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.turnLocked(term)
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

// forget says that raft may count by other voters from now on: only the leader's own log
// counts until they are known.
func (h *held) forget() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.known, h.mu.others = false, nil
}

func (h *held) turnLocked(term uint64) {
	if term > h.mu.term {
		h.mu.term, h.mu.known, h.mu.others = term, false, nil
		h.mu.has = map[raft.ServerID]uint64{}
	}
}

// note says that a server has the leader's log of term up to index.
func (h *held) note(id raft.ServerID, term, index uint64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.turnLocked(term)
	if term == h.mu.term && h.mu.has[id] < index {
		h.mu.has[id] = index
		h.releaseLocked()
	}
}

// hold makes an answer wait, until leave.
func (h *held) hold(term, index uint64) *heldAnswer {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &heldAnswer{term: term, index: index, enough: make(chan struct{})}
	h.mu.wait = append(h.mu.wait, w)
	h.releaseLocked()
	return w
}

func (h *held) leave(w *heldAnswer) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.wait = slices.DeleteFunc(h.mu.wait, func(o *heldAnswer) bool { return o == w })
}

// releaseLocked lets go of the answers that a majority without the leader bears out.
func (h *held) releaseLocked() {
	h.mu.wait = slices.DeleteFunc(h.mu.wait, func(w *heldAnswer) bool {
		if !h.mu.over && !h.onMajorityLocked(w) {
			return false
		}
		close(w.enough)
		return true
	})
}

func (h *held) onMajorityLocked(w *heldAnswer) bool {
	if !h.mu.known || w.term != h.mu.term {
		return false
	}
	n := 0
	for _, id := range h.mu.others {
		if h.mu.has[id] >= w.index {
			n++
		}
	}
	return n >= h.mu.quorum
}

// end lets go of all answers: raft is to hear none any more.
func (h *held) end() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.over = true
	h.releaseLocked()
}

func (h *held) isOver() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.over
}

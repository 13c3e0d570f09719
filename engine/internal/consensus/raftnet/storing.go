// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// storeMemory limits how long StoreTimes reports the latency of an acknowledgement. The limit is storeMemory plus twice
// that latency.
const storeMemory = 5 * time.Second

// storeTimes measures how long followers take to acknowledge entries. The zero value is ready to use.
type storeTimes struct {
	mu        sync.Mutex
	followers map[raft.ServerID]storing
}

// storing is the state of one follower in one term.
type storing struct {
	term, offered, acked uint64
	lacking              time.Time     // since when it has lacked entries without acknowledging any; zero if it has all
	took                 time.Duration // from request to response, for the latest entries
	ackedAt              time.Time
}

// update applies change to a follower's state. It ignores requests without entries and requests of earlier terms.
func (s *storeTimes) update(id raft.ServerID, req *raft.AppendEntriesRequest, change func(storing) storing) {
	if len(req.Entries) == 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.followers == nil {
		s.followers = map[raft.ServerID]storing{}
	}
	if f := s.followers[id]; req.Term > f.term {
		s.followers[id] = change(storing{term: req.Term})
	} else if req.Term == f.term {
		s.followers[id] = change(f)
	}
}

// sending records a request that is about to be sent.
func (s *storeTimes) sending(id raft.ServerID, req *raft.AppendEntriesRequest) {
	s.update(id, req, func(f storing) storing {
		if f.offered = max(f.offered, endOf(req).Index); f.offered > f.acked && f.lacking.IsZero() {
			f.lacking = time.Now()
		}
		return f
	})
}

// acked records the success of a request.
func (s *storeTimes) acked(id raft.ServerID, req *raft.AppendEntriesRequest, sent time.Time) {
	s.update(id, req, func(f storing) storing {
		now := time.Now()
		f.acked, f.took, f.ackedAt, f.lacking = max(f.acked, endOf(req).Index), now.Sub(sent), now, now
		if f.acked >= f.offered {
			f.lacking = time.Time{}
		}
		return f
	})
}

// StoreTimes estimates a follower's disk latency in a term. current is how long the follower has been missing entries
// without acknowledging any. previous is how long its last acknowledgement took, if that was recent. Both exclude the
// network round trip, and either may be 0.
func (t *Transport) StoreTimes(id raft.ServerID, term uint64) (current, previous time.Duration) {
	t.stores.mu.Lock()
	f := t.stores.followers[id]
	t.stores.mu.Unlock()
	if f.term != term {
		return 0, 0
	}
	trip := t.trips.to(id)
	if !f.lacking.IsZero() {
		current = max(time.Since(f.lacking)-trip, 0)
	}
	if time.Since(f.ackedAt) < storeMemory+2*f.took {
		previous = max(f.took-trip, 0)
	}
	return current, previous
}

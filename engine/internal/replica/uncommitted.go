// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"time"

	"github.com/hashicorp/raft"
)

// A commitWait is a leader's wait for its oldest uncommitted entry. It is immutable.
type commitWait struct {
	term, index uint64
	since       time.Time
}

// trackCommit notes which entry the leader is waiting for. Only the watchdog calls it.
func (r *Replica) trackCommit(now time.Time) {
	term, next := r.raft.CurrentTerm(), r.raft.CommitIndex()+1
	switch w := r.commitWait.Load(); {
	case !r.leads() || next > r.raft.LastIndex():
		r.commitWait.Store(nil)
	case w == nil || w.term != term || w.index != next:
		r.commitWait.Store(&commitWait{term, next, now})
	}
}

// Uncommitted returns for how long this leader has had entries to commit without committing any, and the other voters that
// have not acknowledged all of them. It returns 0 if this server does not lead or has nothing to commit. It does not block.
//
// The cause may be the network or the disks: on slow disks, the duration regularly reaches one or two flushes.
func (r *Replica) Uncommitted() (wait time.Duration, lacking []raft.Server) {
	w := r.commitWait.Load()
	if w == nil {
		return 0, nil
	}
	last := r.raft.LastIndex()
	for _, s := range r.running.Servers() {
		if s.Suffrage == raft.Voter && string(s.ID) != r.id && r.trans.Ack(s.ID).Last < last {
			lacking = append(lacking, s)
		}
	}
	return time.Since(w.since), lacking
}

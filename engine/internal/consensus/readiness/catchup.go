// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import "github.com/hashicorp/raft"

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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package health

import "time"

// MaxLag is how many log entries a server may lack and still count as caught up.
const MaxLag = 256

// CaughtUp reports whether a server at index is within MaxLag of the commit index.
func CaughtUp(index, commit uint64) bool { return commit <= index+MaxLag }

// FailureTolerance returns how many more healthy voters a raft group can lose and keep its quorum.
func FailureTolerance(voters, healthy int) int { return max(healthy-(voters/2+1), 0) }

// Follower is a leader's view of another server.
type Follower struct {
	// Silent is the time since its last acknowledgement, and Index the last entry that it acknowledged.
	Silent time.Duration
	Index  uint64
	// Diverged is true if its data differs from the leader's.
	Diverged bool
	// Blocking is true if it lacks entries that the leader has long been unable to commit. The commit index then stands
	// still, so the distance to it means nothing.
	Blocking bool
}

// Healthy reports whether the leader can rely on the server for its quorum.
func (f Follower) Healthy(commit uint64, maxSilence time.Duration) bool {
	return f.Silent <= maxSilence && CaughtUp(f.Index, commit) && !f.Diverged && !f.Blocking
}

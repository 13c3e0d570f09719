// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"errors"

	"github.com/hashicorp/raft"
)

// Raft's leader steps down in its main loop, which does not run while the disk hangs. Its heartbeats and appends have their own
// goroutines, and continue. A follower that receives them refuses every candidate, so a server that can no longer lead would
// keep a healthy majority from electing another. The transport therefore sends nothing more in a term that this server has
// given up. That is so once any of these has happened:
//
//   - Its replica has called GiveUp.
//   - A follower has responded with a newer term, or another server has claimed to lead one.
//   - Raft has become a follower. It may still be waiting to store the newer term, and ends its goroutines only afterwards.
//
// The followers then elect a leader as if this server had crashed. Reads stay safe for the same reason: its lease receives no
// further acknowledgements, and they wait for it to expire.
//
// Giving up is final for the term. If the disk responds a moment later, raft steps down, and may win the next election.

// errGivenUp fails a request of a term that this server has given up.
var errGivenUp = errors.New("this server has given up its leadership")

// GiveUp ends this server's leadership of a term, without waiting for raft. It does not block.
func (t *Transport) GiveUp(term uint64) {
	t.mu.Lock()
	changed := term >= t.mu.minTerm
	t.mu.minTerm = max(t.mu.minTerm, term+1)
	t.mu.Unlock()
	if changed {
		t.onLeader()
	}
}

// HasGivenUp reports whether this server no longer acts as the leader of a term, although raft may. It does not block.
func (t *Transport) HasGivenUp(term uint64) bool {
	if t.raft != nil && t.raft.isFollower() {
		return true
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	return term < max(t.mu.minTerm, t.mu.leader.Term)
}

// refuseAppend stands in for the follower of a term that this server has given up.
//
// Raft would repeat an append that fails, and a sole voter would never step down. So the response has a newer term. Raft then ends
// the replication to that follower, and steps down as soon as its main loop runs, without entering that term. It ignores the
// term in the response to a heartbeat, which therefore fails.
func refuseAppend(req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	if isHeartbeat(req) {
		return errGivenUp
	}
	*resp = raft.AppendEntriesResponse{Term: req.Term + 1}
	return nil
}

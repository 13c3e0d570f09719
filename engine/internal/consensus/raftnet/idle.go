// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// An idle raft sends each follower an empty append every 50 to 100 ms. That reports the commit index, shows the follower
// that its state is current, and reveals a follower that has restarted. Heartbeats do all of this at no extra cost:
//
//  1. A heartbeat states the commit index (statement.go). The follower measures its lag by it, and never commits by it.
//  2. A follower that has already committed that index confirms so in its response.
//  3. The pipeline omits an empty append that would only repeat a recent confirmation.
//
// Without a confirmation, the appends resume. So they still reach a follower that has restarted,
// and they still keep the lease where heartbeats are lost, slow, or rare because of raft_multiplier.

// maxUnused is how long a pipeline's connection stays unused. An append then finds out whether it still works, before a write
// depends on it, and keeps a proxy or firewall from dropping it.
const maxUnused = 5 * time.Second

// mayOmit reports whether an append serves no purpose. Raft learns of a failed pipeline only from an append. The caller holds turn.
func (p *pipeline) mayOmit(req *raft.AppendEntriesRequest) bool {
	now := time.Now()
	works := p.ctx.Err() == nil && now.Sub(p.used) < maxUnused
	// A leadership transfer requests appends in a loop until the follower has all entries. Only the window slows that loop down.
	complete := p.acknowledged.Load() >= req.PrevLogEntry
	return works && complete && p.t.idle.of(p.id).covers(req, now, min(p.t.leaseTime, maxReadLease))
}

// confirmations are the latest responses to heartbeats. The zero value is ready to use.
type confirmations struct {
	mu        sync.Mutex
	followers map[raft.ServerID]confirmation
}

// A confirmation says that a follower had committed an index. The zero value confirms nothing.
type confirmation struct {
	term, commit uint64
	sent         time.Time // of the heartbeat
}

// covers reports whether an append would tell the follower nothing new. Half of the read lease is longer than the
// default interval between heartbeats, and leaves an append the time to extend the lease instead.
func (c confirmation) covers(req *raft.AppendEntriesRequest, now time.Time, lease time.Duration) bool {
	repeats := len(req.Entries) == 0 && req.Term == c.term && req.LeaderCommitIndex == c.commit
	return repeats && now.Sub(c.sent) < lease/2
}

// take records the response to a heartbeat, and removes the confirmation from it.
func (c *confirmations) take(id raft.ServerID, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse, sent time.Time) {
	confirmed := resp.Success && resp.NoRetryBackoff
	resp.NoRetryBackoff = false
	c.mu.Lock()
	defer c.mu.Unlock()
	if !confirmed {
		delete(c.followers, id)
		return
	}
	if c.followers == nil {
		c.followers = map[raft.ServerID]confirmation{}
	}
	c.followers[id] = confirmation{term: req.Term, commit: statementOf(req).commit, sent: sent}
}

func (c *confirmations) of(id raft.ServerID) confirmation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.followers[id]
}

// passConfirming passes a heartbeat to raft's fast path, and adds the confirmation to the response if it is due. The field
// NoRetryBackoff carries it, which raft sets only when it rejects an append.
func (t *Transport) passConfirming(rpc raft.RPC, pass func(raft.RPC)) {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	if !ok || !t.hasCommitted(statementOf(req).commit) {
		pass(rpc)
		return
	}
	responses := make(chan raft.RPCResponse, 1) // at most one, from pass
	pass(raft.RPC{Command: req, RespChan: responses})
	select {
	case r := <-responses:
		if resp, ok := r.Response.(*raft.AppendEntriesResponse); ok {
			resp.NoRetryBackoff = resp.Success
		}
		rpc.RespChan <- r
	default: // raft has shut down, and does not respond
	}
}

func (t *Transport) hasCommitted(index uint64) bool {
	return index > 0 && t.state != nil && t.state.commit() >= index
}

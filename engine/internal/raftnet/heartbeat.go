// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// Raft answers heartbeats beside its main loop, which waits for the disk: so a
// leader keeps hearing of a follower whose disk is slow. But raft does there
// all that an append may do. It follows another leader and writes a newer
// term, while the main loop may be writing one as well, for a vote: the older
// of the two may remain, and a vote of its term be given twice. And it tells
// the old leader that it is followed, on which that one's lease rests
// (lease.go), when the vote for another is all but given.
//
// So a heartbeat passes the main loop only where it changes nothing: it comes
// from the leader that raft follows, in raft's own term, and raft has no
// request that may change either. Any other waits for the main loop. While that
// hangs, the transport has heard who leads all the same.
//
// One thing is left that no request announces: raft stands for election because
// its patience is over, while a heartbeat is passing. Raft asks for pre-votes
// first then, and those wait until nothing passes any more (settle).

// exclusive is the weight in transport.calm of who must be alone; a heartbeat
// that passes weighs 1.
const exclusive = math.MaxInt64

// SetHeartbeatHandler implements raft.Transport. pass answers a heartbeat
// beside raft's main loop.
func (t *Transport) SetHeartbeatHandler(pass func(raft.RPC)) {
	if pass == nil {
		t.NetworkTransport.SetHeartbeatHandler(nil)
		return
	}
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.Observe(rpc)
		if t.barrier.TryAcquire(1) {
			follows := t.follows(rpc)
			if follows {
				pass(rpc)
			}
			t.barrier.Release(1)
			if follows {
				return
			}
		}
		_ = t.deliverExclusively(t.ctx, rpc) // this goroutine is the connection's, which waits for the answer anyway
	})
}

// follows tells whether raft follows the sender of an append, in its term.
func (t *Transport) follows(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	term, leader := t.following()
	return ok && req.Term == term && leader != "" && leader == raft.ServerID(req.ID)
}

// deliverExclusively gives a request to raft's main loop. No heartbeat passes from before
// raft has it until it is answered. The error is ctx's: raft did not take it.
func (t *Transport) deliverExclusively(ctx context.Context, rpc raft.RPC) error {
	if err := t.barrier.Acquire(ctx, exclusive); err != nil {
		return err
	}
	defer t.barrier.Release(exclusive)
	asker, answer := rpc.RespChan, make(chan raft.RPCResponse, 1) // one answer, whether somebody waits or not
	rpc.RespChan = answer
	select {
	case t.requests <- rpc:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case a := <-answer:
		asker <- a
	case <-t.ctx.Done():
	}
	return nil
}

// awaitHeartbeats waits until no heartbeat passes that began to do so before.
func (t *Transport) awaitHeartbeats() error {
	err := t.barrier.Acquire(t.ctx, exclusive)
	if err == nil {
		t.barrier.Release(exclusive)
	}
	return err
}

// vote hands on a request for a vote. A server that has just started does not
// know which leader it told that it follows. That one's lease may last for
// leaseTime yet, and no vote is given before, unless the leader itself asked for it.
func (t *Transport) vote(rpc raft.RPC, req *raft.RequestVoteRequest) {
	if !req.LeadershipTransfer {
		over := time.NewTimer(time.Until(t.started.Add(t.leaseTime)))
		defer over.Stop()
		select {
		case <-over.C:
		case <-t.ctx.Done():
			return
		}
	}
	if err := t.mayVote(req.Term, position{Term: req.LastLogTerm, Index: req.LastLogIndex}); err != nil {
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: req.RPCHeader}, err)
		return
	}
	t.acceptCandidate(&req.RPCHeader, position{Term: req.LastLogTerm, Index: req.LastLogIndex})
	_ = t.deliverExclusively(t.ctx, rpc)
}

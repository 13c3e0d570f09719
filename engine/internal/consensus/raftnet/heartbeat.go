// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"context"
	"math"
	"time"

	"github.com/hashicorp/raft"
)

// Raft handles heartbeats outside its main loop, which waits for the disk, so a leader keeps hearing from a follower whose
// disk is slow. But that fast path does everything that an append may do, which causes two races:
//
//   - It follows another leader and writes a newer term while the main loop may be writing one for a vote. The older of the
//     two may remain, and the server may then vote twice in one term.
//   - It acknowledges the old leader, whose lease depends on that (lease.go), while the main loop is about to vote for
//     another.
//
// So a heartbeat bypasses the main loop only if it changes nothing: it comes from the leader that raft follows, in raft's
// current term, and raft has no request that may change either. Any other heartbeat waits for the main loop. While that
// loop hangs, the transport still records who leads.
//
// One change happens without any request: raft's timeout expires and it starts an election while a heartbeat is on the fast
// path. Raft requests pre-votes first, and those wait until the fast path is empty (awaitHeartbeats).

// exclusive is the weight of exclusive access to Transport.barrier. A heartbeat on the fast path has weight 1.
const exclusive = math.MaxInt64

// followPoll is how often a heartbeat that waits for the main loop tries the fast path again.
const followPoll = 20 * time.Millisecond

// SetHeartbeatHandler implements raft.Transport. pass handles a heartbeat outside raft's main loop.
func (t *Transport) SetHeartbeatHandler(pass func(raft.RPC)) {
	if pass == nil {
		t.NetworkTransport.SetHeartbeatHandler(nil)
		return
	}
	t.NetworkTransport.SetHeartbeatHandler(func(rpc raft.RPC) {
		t.Observe(rpc)
		t.heartbeat(rpc, pass) // the connection's goroutine waits for the response anyway
	})
}

// heartbeat passes a heartbeat to raft. Unless it has a newer term, it does not hold the barrier while it waits for the main
// loop: behind a slow write, it would keep the leader's heartbeats waiting until its lease expires.
func (t *Transport) heartbeat(rpc raft.RPC, pass func(raft.RPC)) {
	for t.barrier.Acquire(t.ctx, 1) == nil {
		follows := t.follows(rpc)
		if follows {
			t.passConfirming(rpc, pass)
		}
		t.barrier.Release(1)
		if follows {
			return
		}
		if t.newer(rpc) {
			_ = t.deliverExclusively(t.ctx, rpc)
			return
		}
		select {
		case t.requests <- rpc:
			return
		case <-time.After(followPoll): // an append that raft is still storing may have named the leader
		case <-t.ctx.Done():
			return
		}
	}
}

// follows reports whether raft follows the sender of an append, in the append's term.
func (t *Transport) follows(rpc raft.RPC) bool {
	req, ok := rpc.Command.(*raft.AppendEntriesRequest)
	term, leader := t.following()
	return ok && req.Term == term && leader != "" && leader == raft.ServerID(req.ID)
}

// deliverExclusively passes a request to raft's main loop. No heartbeat takes the fast path from before raft receives the
// request until it responds. An error is ctx's, and means that raft did not receive it.
func (t *Transport) deliverExclusively(ctx context.Context, rpc raft.RPC) error {
	if err := t.barrier.Acquire(ctx, exclusive); err != nil {
		return err
	}
	defer t.barrier.Release(exclusive)
	// Checked behind the barrier, so that no heartbeat is acknowledged between the check and the vote.
	if req, ok := rpc.Command.(*raft.RequestVoteRequest); ok {
		if !req.LeadershipTransfer && t.checkLease() != nil {
			rpc.Respond(&raft.RequestVoteResponse{RPCHeader: req.RPCHeader}, nil)
			return nil
		}
		t.campaign.asked.Store(req)
		defer t.campaign.asked.Store(nil)
	}
	if req, ok := rpc.Command.(*raft.TimeoutNowRequest); ok && t.superseded(req.ID) {
		rpc.Respond(&raft.TimeoutNowResponse{}, errSuperseded)
		return nil
	}
	caller, response := rpc.RespChan, make(chan raft.RPCResponse, 1) // buffered: the receiver may have left
	rpc.RespChan = response
	select {
	case t.requests <- rpc:
	case <-ctx.Done():
		return ctx.Err()
	}
	select {
	case a := <-response:
		caller <- a
	case <-t.ctx.Done():
	}
	return nil
}

// awaitHeartbeats waits for the heartbeats that are on the fast path.
func (t *Transport) awaitHeartbeats() error {
	err := t.barrier.Acquire(t.ctx, exclusive)
	if err == nil {
		t.barrier.Release(exclusive)
	}
	return err
}

// vote passes a vote request to raft. A server that has just started does not know which leader it last acknowledged, and
// that leader's lease may last for another leaseTime. So it does not vote before then, except in a leadership transfer.
func (t *Transport) vote(rpc raft.RPC, req *raft.RequestVoteRequest) {
	if !req.LeadershipTransfer {
		expiry := time.NewTimer(time.Until(t.started.Add(withMargin(t.leaseTime))))
		defer expiry.Stop()
		select {
		case <-expiry.C:
		case <-t.ctx.Done():
			return
		}
	}
	err := t.mayVote(req.Term, claimOf(req))
	if err == nil {
		current, _ := t.following()
		err = t.campaign.claimAddress(req, current, t.address)
	}
	if err != nil {
		rpc.Respond(&raft.RequestVoteResponse{RPCHeader: req.RPCHeader}, err)
		return
	}
	t.acceptCandidate(&req.RPCHeader, claimOf(req))
	_ = t.deliverExclusively(t.ctx, rpc)
}

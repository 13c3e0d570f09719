// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// This file has the three ways to move leadership. Only the watchdog uses them.

const (
	// transferStep limits each wait of a transfer.
	transferStep = time.Second
	// transferPoll is how often a transfer checks what it waits for.
	transferPoll = 2 * time.Millisecond
	// transferTimeout is how long raft may take to transfer before the follower is told directly.
	transferTimeout = 150 * time.Millisecond
)

// handOver transfers leadership in order, and returns when this server no longer leads. Under load a distant follower always
// lacks the latest entries, so new writes are deferred until it has them: their nodes retry, and reach the new leader.
func (r *Replica) handOver(ctx context.Context, term uint64, to raft.Server, t Transfer) error {
	if t.Prepare != nil {
		if err := t.Prepare(to); err != nil {
			return err
		}
	}
	deposed := func() bool { return !r.leads() || r.raft.CurrentTerm() != term }

	r.deferWrites.Store(true)
	defer r.deferWrites.Store(false)
	// Wait until the target has all entries. Raft would also wait for this, but within the one election timeout that it
	// allows for the whole transfer.
	poll(ctx, func() bool { return r.trans.Ack(to.ID).Last >= r.raft.LastIndex() || deposed() })
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if deposed() {
		return r.errNotLeading()
	}
	r.log.Info("transferring leadership", "to", to.ID, "because", t.Why)
	r.view.confirmReads()
	start := time.Now()
	err := r.WaitFor(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to.ID, to.Address) })
	if err == nil {
		return nil
	}
	// On slow links raft times out while the target is being elected. A write at that point would make the target lose the
	// election.
	if time.Since(start) >= r.opts.Timing.ElectionTimeout && poll(ctx, deposed) {
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrTransferPending, context.Cause(ctx))
	}
	return err
}

// poll reports whether met returns true within transferStep, and before ctx is done.
func poll(ctx context.Context, met func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, transferStep)
	defer cancel()
	tick := time.NewTicker(transferPoll)
	defer tick.Stop()
	for !met() {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return false
		}
	}
	return true
}

// forceTransfer makes a follower start an election immediately.
//
// It requests a transfer from raft, which then accepts no more entries that other servers might receive and the next leader
// lack. But raft's main loop may hang too, as in a membership change, so it falls back to forceElection.
func (r *Replica) forceTransfer(to raft.Server) {
	r.view.confirmReads()
	done := make(chan error, 1) // buffered: the caller may be gone
	if !r.Spawn(func() { done <- r.Wait(r.raft.LeadershipTransferToServer(to.ID, to.Address)) }) {
		return
	}
	select {
	case err := <-done:
		if err != nil {
			r.log.Warn("raft did not transfer leadership: telling the server to start an election", "to", to.ID, "error", err)
		}
	case <-time.After(transferTimeout): // raft also blocks while it persists the next leader's term
	}
	if r.leads() {
		r.forceElection(to)
	}
}

// forceElection tells a follower, through the transport, to start an election. Its vote request is marked as a transfer, so
// the others grant it although they receive this leader's heartbeats. Waiting clients have had no response, and retry with
// the new leader.
func (r *Replica) forceElection(to raft.Server) {
	r.view.confirmReads()
	if err := r.trans.ForceElection(to); err != nil {
		r.log.Warn("the server did not become the leader", "to", to.ID, "error", err)
	}
}

// forceElectionBetweenHeartbeats calls forceElection once a heartbeat has returned, so that the request finds its
// connection idle. A path that drops large packets may not let the handshake of a new connection pass.
func (r *Replica) forceElectionBetweenHeartbeats(to raft.Server) {
	term, before := r.raft.CurrentTerm(), r.trans.Ack(to.ID).Sent
	poll(r.ctx, func() bool { return r.trans.Ack(to.ID).Sent.After(before) })
	if r.leads() && r.raft.CurrentTerm() == term {
		r.forceElection(to)
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
)

const (
	// transferStep limits each wait of a transfer.
	transferStep = time.Second
	// transferPoll is how often a transfer checks what it waits for.
	transferPoll = 2 * time.Millisecond
	// stallMemory is how long a leader whose disks have stalled stays unfit, so that a short stall is not missed.
	stallMemory = 3 * time.Second
	// transferTimeout is how long raft may take to transfer before the follower is told directly.
	transferTimeout = 150 * time.Millisecond
	// maxSuccessorSilence is how recently a follower must have responded to count as healthy.
	maxSuccessorSilence = time.Second
)

// ErrTransferPending means that the caller stopped waiting for a transfer, which may still succeed.
var ErrTransferPending = errors.New("the leadership transfer may still complete")

// A Transfer is a request to move leadership.
type Transfer struct {
	// To is the ID of a voter. If it is empty, the most up-to-date voter is chosen.
	To string
	// Why is the reason, for the log.
	Why string
	// Prepare, if set, is called once the target is known to keep up. An error cancels the transfer.
	Prepare func(to raft.Server) error
}

// TransferLeader transfers leadership, and returns when this server no longer leads. Under load a distant follower always
// lacks the latest entries, so new writes are deferred until it has them: their nodes retry, and reach the new leader.
//
// It returns contract.ErrRefused, without having delayed a write, if the target is unresponsive or lags by more than
// transferStep.
func (r *Replica) TransferLeader(ctx context.Context, t Transfer) error {
	v := r.view.Load()
	if !v.Ready {
		return fmt.Errorf("%w: this node does not lead the partition %q", contract.ErrRefused, r.name)
	}
	if !r.transferring.CompareAndSwap(false, true) {
		return fmt.Errorf("%w: another leadership transfer is in progress", contract.ErrRefused)
	}
	defer r.transferring.Store(false)
	to, err := r.transferTarget(ctx, t.To)
	if err == nil && t.Prepare != nil {
		err = t.Prepare(to)
	}
	if err != nil {
		return err
	}
	deposed := func() bool { return !v.sameLeader(r.view.Load()) }

	r.deferWrites.Store(true)
	defer r.deferWrites.Store(false)
	// Wait until the target has all entries. Raft would also wait for this, but within the one election timeout that it
	// allows for the whole transfer.
	poll(ctx, func() bool { return r.trans.Ack(to.ID).Last >= r.raft.LastIndex() || deposed() })
	if err := ctx.Err(); err != nil {
		return err
	}
	if deposed() {
		return fmt.Errorf("%w: this node no longer leads the partition %q", contract.ErrRefused, r.name)
	}
	r.log.Info("transferring leadership", "to", to.ID, "because", t.Why)
	r.confirmReads()
	start := time.Now()
	err = r.WaitFor(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to.ID, to.Address) })
	// On slow links raft times out while the target is being elected. A write at that point would make the target lose the
	// election.
	if err == nil || time.Since(start) >= r.opts.Timing.ElectionTimeout && poll(ctx, deposed) {
		return nil
	}
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", ErrTransferPending, ctx.Err())
	}
	return err
}

// transferTarget returns the voter with an ID, or the most up-to-date one, once it has all entries that are committed now.
func (r *Replica) transferTarget(ctx context.Context, id string) (raft.Server, error) {
	if id == "" {
		var to raft.Server
		if !poll(ctx, func() (ok bool) { to, ok = r.Successor(time.Now(), nil); return ok }) {
			return to, fmt.Errorf("%w: no other voter responds and keeps up with the log", contract.ErrRefused)
		}
		return to, nil
	}
	servers := r.running.Servers()
	i := slices.IndexFunc(servers, func(s raft.Server) bool { return string(s.ID) == id && s.Suffrage == raft.Voter })
	switch {
	case i < 0:
		return raft.Server{}, fmt.Errorf("%w: no voter is named %q", contract.ErrRefused, id)
	case id == r.id:
		return raft.Server{}, fmt.Errorf("%w: server %q is already the leader", contract.ErrRefused, id)
	}
	commit := r.raft.CommitIndex()
	if !poll(ctx, func() bool {
		ack := r.trans.Ack(servers[i].ID)
		return ack.Last >= commit && time.Since(ack.Sent) < maxSuccessorSilence
	}) {
		return raft.Server{}, fmt.Errorf("%w: server %q does not respond, or lags by more than %v", contract.ErrRefused, id, transferStep)
	}
	return servers[i], nil
}

// Successor returns the voter with the longest log that has responded recently and is not among tried. ok is false if no
// such voter has all entries that may be committed.
func (r *Replica) Successor(now time.Time, tried []raft.ServerID) (best raft.Server, ok bool) {
	f := r.raft.GetConfiguration() // from memory
	if f.Error() != nil {
		return raft.Server{}, false
	}
	// Entries on a majority may be committed. A voter that lacks some would disrupt the cluster and lose the election.
	most := r.raft.CommitIndex()
	for _, s := range f.Configuration().Servers {
		a := r.trans.Ack(s.ID)
		if s.Suffrage != raft.Voter || string(s.ID) == r.id || slices.Contains(tried, s.ID) {
			continue
		}
		if a.Last >= most && now.Sub(a.Sent) < maxSuccessorSilence {
			best, most, ok = s, a.Last, true
		}
	}
	return best, ok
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

// Unfit returns why this server should not become leader, or the empty string. It does not block.
func (r *Replica) Unfit() string {
	stalledAt, steppedDownAt := r.stalledAt.Load(), r.steppedDownAt.Load()
	switch {
	case r.stalled(), stalledAt != nil && time.Since(*stalledAt) < stallMemory:
		return "its disks are stalled"
	case !r.opts.Log.OnSideSince().IsZero():
		return "its log is on the side disk"
	case steppedDownAt != nil && time.Since(*steppedDownAt) < placement.ForgetTroubleAfter:
		return "it recently stepped down because it could not commit"
	case r.DiskFull() != nil:
		return "its disk is full"
	case r.Ready() != nil && r.view.Load().Addr != "": // without a leader, no server is ready
		return "it is not ready"
	}
	return ""
}

// forceTransfer makes a follower start an election immediately.
//
// It requests a transfer from raft, which then accepts no more entries that other servers might receive and the next leader
// lack. But raft's main loop may hang too, as in a membership change, so it falls back to forceElection.
func (r *Replica) forceTransfer(to raft.Server) {
	r.confirmReads()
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
	r.confirmReads()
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

// TransferTo transfers leadership through raft, and logs the reason and any failure.
func (r *Replica) TransferTo(to raft.Server, why string) {
	r.log.Warn("transferring leadership to another server", "to", to.ID, "because", why)
	r.confirmReads()
	if err := r.Wait(r.raft.LeadershipTransferToServer(to.ID, to.Address)); err != nil {
		r.log.Warn("leadership transfer failed: the server did not become the leader", "to", to.ID, "error", err)
	}
}

// confirmReads makes a majority confirm default reads for the rest of the term. A server that is told to start an election
// does not wait for the lease to expire, and may receive that request late.
func (r *Replica) confirmReads() {
	r.viewMu.Lock()
	defer r.viewMu.Unlock()
	if v := r.view.Load(); v.Self && !v.confirm {
		r.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: v.Ready, confirm: true})
	}
}

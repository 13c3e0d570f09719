// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
)

// This file has the steps of a leadership transfer, in order:
//
//  1. A reason arises: a caller's request (TransferLeader, or Resign at a shutdown), or a trouble of this leader.
//  2. The followers test their disks, and the watchdog chooses one of them (seekSuccessor).
//  3. It records the attempt, and chooses between steps 4 and 5 (giveWay).
//  4. A leader that can still commit makes an orderly transfer (handOver):
//     a. It defers new writes.
//     b. It waits until the successor has the whole log.
//     c. It stops using its lease for reads.
//     d. Raft tells the successor to start an election.
//  5. A leader that cannot commit gives up its term, and forces the election without waiting for the log (force). That
//     cancels step 4.
//
// placement.Health.Decide ranks the followers for step 2. A caller that must act once the successor is known, and before it
// takes over, passes a function as Transfer.Prepare.
//
// The successor's higher term deposes this server. watchLeader then publishes a new LeaderInfo, and waiting requests are sent to
// the new leader. If an orderly transfer fails, this server accepts writes again, but a lease that it gave up stays unused
// in this term. A caller receives the error, while a trouble that persists leads back to step 2. A forced transfer is not
// repeated: if the successor loses, the followers hear no more of this server, and elect a leader as after a crash.

const (
	// transferStep limits each wait of a transfer.
	transferStep = time.Second
	// transferPoll is how often a transfer checks what it waits for.
	transferPoll = 2 * time.Millisecond
	// transferTimeout is how long raft may take to transfer before the follower is told directly.
	transferTimeout = 150 * time.Millisecond
)

// Step 1 passes a caller's request to the watchdog. Troubles need no request: the watchdog looks for them at every tick. They
// are stalled, slow, damaged or full disks, failing links, and entries that stay uncommitted.

// TransferLeader transfers leadership, and returns when this server no longer leads. Concurrent requests take turns.
//
// It returns contract.ErrRefused, without having delayed a write, if no successor responds and catches up within transferStep.
func (r *Replica) TransferLeader(ctx context.Context, t Transfer) error {
	if !r.leaderInfo.Load().Ready {
		return r.errNotLeading()
	}
	if t.To == r.id {
		return fmt.Errorf("%w: server %q is already the leader", contract.ErrRefused, t.To)
	}
	named := func(s raft.Server) bool { return string(s.ID) == t.To }
	if t.To != "" && !slices.ContainsFunc(r.followingVoters(), named) {
		return fmt.Errorf("%w: no voter is named %q", contract.ErrRefused, t.To)
	}
	return r.requestTransfer(ctx, t)
}

// requestTransfer waits for its turn, and then for the result.
func (r *Replica) requestTransfer(ctx context.Context, t Transfer) error {
	request := &transferRequest{Transfer: t, ctx: ctx, term: r.leaderInfo.Load().Term, done: make(chan error, 1)}
	select {
	case r.transfers <- request:
		return <-request.done // the watchdog observes ctx from here on, so that Prepare never outlives this call
	case <-ctx.Done():
		return ctx.Err()
	case <-r.ctx.Done():
		return contract.ErrStopping
	}
}

// accept makes a request one of the reasons to move. The watchdog takes no other until this one has its result.
func (w *watchdog) accept(q *transferRequest) {
	w.request = q
	q.accepted = time.Now()
	q.commit = w.r.raft.CommitIndex()
}

// Step 2 runs on the watchdog whenever it wakes on a leader.

// seekSuccessor gives way if there is both a reason and a suitable follower. That usually takes several calls: the first
// starts the followers' checks in the background, and a later one finds their results.
func (w *watchdog) seekSuccessor(now time.Time) {
	symptoms := w.symptoms(now)
	if w.preempt != nil { // only a forced transfer may interrupt an orderly one
		symptoms = slices.DeleteFunc(symptoms, func(s placement.Symptom) bool { return !s.Trouble.Forced() })
	}
	if len(symptoms) == 0 || w.forced {
		return
	}
	if now.Sub(w.triedAt) >= retryAllAfter {
		w.tried = nil // they may have been unreachable only briefly
	}
	voters := w.r.followingVoters()
	health := placement.Health{Symptoms: symptoms, Followers: w.followers(now, voters)}
	v := health.Decide()
	for _, s := range voters {
		switch {
		case string(s.ID) == v.To:
			w.giveWay(now, s, v)
			return
		case slices.Contains(v.Check, string(s.ID)):
			w.check(now, s, v.IfFit)
		}
	}
	if v.Why != "" && now.Sub(w.loggedAt) >= stayLogInterval && len(voters) > 0 {
		w.loggedAt = now
		w.r.log.Warn("this server remains the leader, because no other is known to be healthier and able to win an election",
			"although", v.Why)
	}
}

// Step 3 also runs on the watchdog, which must not block. Steps 4 and 5 therefore wait in goroutines of their own.

// giveWay starts to move leadership to a follower.
func (w *watchdog) giveWay(now time.Time, to raft.Server, v placement.Verdict) {
	w.recordAttempt(now, to, v.Trouble)
	switch {
	case v.Trouble.Forced():
		w.force(now, to, v)
	case v.Trouble == placement.Requested:
		q := w.request
		w.request = nil
		w.startHandOver(q.ctx, to, q.Transfer, func(err error) { q.done <- err })
	default:
		w.r.log.Warn("transferring leadership to another server", "to", to.ID, "because", v.Why)
		w.startHandOver(w.r.ctx, to, Transfer{Why: v.Why}, func(err error) {
			if err != nil {
				w.r.log.Warn("leadership transfer failed: the server did not become the leader", "to", to.ID, "error", err)
			}
		})
	}
}

// Step 4 is the orderly transfer. At most one runs at a time.

// startHandOver starts an orderly transfer, which passes its result to report.
func (w *watchdog) startHandOver(ctx context.Context, to raft.Server, t Transfer, report func(error)) {
	ctx, cancel := context.WithCancelCause(ctx)
	w.preempt = cancel
	finish := func(err error) {
		cancel(nil)
		report(err)
		w.finished <- struct{}{}
	}
	term := w.term
	started := w.r.Spawn(func() {
		err := w.r.handOver(ctx, term, to, t)
		finish(err)
	})
	if !started {
		finish(contract.ErrStopping)
	}
}

// handOver transfers leadership in order, and returns when this server no longer leads. Under load a distant follower always
// lacks the latest entries, so new writes are deferred until it has them: their nodes retry, and reach the new leader.
func (r *Replica) handOver(ctx context.Context, term uint64, to raft.Server, t Transfer) error {
	if t.Prepare != nil {
		if err := t.Prepare(to); err != nil {
			return err
		}
	}
	deposed := func() bool { return !r.leads() || r.raft.CurrentTerm() != term }

	// 4a. Until this function returns, new writes are told that this server does not lead.
	r.deferWrites.Store(true)
	defer r.deferWrites.Store(false)

	// 4b. Wait until the target has all entries. Raft would also wait for this, but within the one election timeout that it
	// allows for the whole transfer. After transferStep, the rest is left to raft.
	poll(ctx, func() bool { return r.trans.Ack(to.ID).Last >= r.raft.LastIndex() || deposed() })
	if err := context.Cause(ctx); err != nil {
		return err
	}
	if deposed() {
		return r.errNotLeading()
	}
	r.log.Info("transferring leadership", "to", to.ID, "because", t.Why)

	// 4c. The target may be elected before the lease expires, so a majority must confirm reads from now on.
	r.leaderInfo.confirmReads()

	// 4d. Raft tells the target to start an election.
	start := time.Now()
	err := r.waitFor(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to.ID, to.Address) }, func() {})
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

// Step 5 is the forced transfer, for a leader whose disks are all stalled or whose entries do not reach the followers.

// force starts a transfer that needs neither this server's disks nor the replication of its entries.
func (w *watchdog) force(now time.Time, to raft.Server, v placement.Verdict) {
	r, term := w.r, w.term
	w.forced = true
	if w.preempt != nil {
		w.preempt(errPreempted)
	}
	if v.Trouble == placement.Stalled {
		r.log.Warn("all disks of the log are stalled: transferring leadership to another server", "to", to.ID, "because", v.Why)
		r.Spawn(func() { r.forceTransfer(term, to) })
		return
	}
	// Raft's transfer would wait for the follower to catch up. This server has the longest log, so it would win any
	// election in which it took part.
	r.log.Warn("the followers respond but do not acknowledge entries: stepping down. Check the network from this server, such as its MTU",
		"to", to.ID, "because", v.Why)
	r.troubles.steppedDownAt.Store(new(now))
	r.trans.Abstain(r.uncommittedLimit())
	r.Spawn(func() { r.giveUp(term, to) })
}

// forceTransfer makes a follower start an election immediately.
//
// It requests a transfer from raft, which then accepts no more entries that other servers might receive and the next leader
// lack. But raft's main loop may hang too, as in a membership change, so it gives up after transferTimeout.
func (r *Replica) forceTransfer(term uint64, to raft.Server) {
	r.leaderInfo.confirmReads()
	ctx, cancel := context.WithTimeout(r.ctx, transferTimeout) // raft also blocks while it persists the next leader's term
	defer cancel()
	err := r.waitFor(ctx, func() raft.Future { return r.raft.LeadershipTransferToServer(to.ID, to.Address) }, func() {})
	if err != nil && ctx.Err() == nil {
		r.log.Warn("raft did not transfer leadership: telling the server to start an election", "to", to.ID, "error", err)
	}
	r.giveUp(term, to)
}

// giveUp ends this server's leadership of a term, and tells a follower, through the transport, to start an election. Its vote
// request is marked as a transfer, so the others need not wait for this leader's lease. Waiting clients have had no response,
// and retry with the new leader.
func (r *Replica) giveUp(term uint64, to raft.Server) {
	if !r.leads() || r.raft.CurrentTerm() != term {
		return
	}
	r.leaderInfo.confirmReads()
	r.trans.GiveUp(term)
	if err := r.trans.ForceElection(to); err != nil {
		r.log.Warn("the server did not start an election: the followers will elect a leader after their timeout", "to", to.ID, "error", err)
	}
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/beat"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
)

const (
	watchdogTick = 20 * time.Millisecond
	// nextCandidateAfter is when another follower is tried, if the previous one was not elected. The time for its election
	// is added.
	nextCandidateAfter = 300 * time.Millisecond
	// electionTrips is how many round trips an election may take, including a handshake.
	electionTrips = 6
	// retryAllAfter is when followers that were not elected are tried again.
	retryAllAfter = 2 * time.Second
	// stayLogInterval limits how often a leader logs that it has no healthier successor.
	stayLogInterval = time.Minute
)

// The watchdog owns all leadership transfers. While this server leads, it repeats these steps:
//
//  1. It collects the reasons to move: the troubles of this server, and a caller's request (watchdog_symptoms.go).
//  2. It collects what is known about the followers (watchdog_followers.go).
//  3. placement.Health.Decide names a successor, or the followers that must first test their disks.
//  4. It starts the transfer (transfer.go), and records the attempt for the backoff.
//
// It never waits for a disk, the network or raft's main loop. Only its own goroutine uses its fields.
type watchdog struct {
	r        *Replica
	results  chan checked  // the goroutines of checks → run; unbuffered; never closed
	finished chan struct{} // the goroutine of an orderly transfer → run; depth 1; never closed
	// request is the one whose successor is being chosen, or nil.
	request *transferRequest
	// preempt cancels the orderly transfer. It is nil unless one is running.
	preempt  context.CancelCauseFunc
	attempts map[placement.Trouble]attempts
	loggedAt time.Time // when it last logged that there is no successor
	tenure
}

// tenure is what the watchdog knows about the term that this server leads.
type tenure struct {
	term        uint64
	spells      map[placement.Trouble]spell
	checks      map[raft.ServerID]checked
	tried       []raft.ServerID
	triedAt     time.Time // when the last attempt was over, or will be
	forcedUntil time.Time // until when the target of a forced transfer may still be elected
}

func newWatchdog(r *Replica) *watchdog {
	return &watchdog{r: r, results: make(chan checked), finished: make(chan struct{}, 1), attempts: map[placement.Trouble]attempts{}}
}

// run watches until stop is closed.
func (w *watchdog) run(stop <-chan struct{}) {
	w.poll(stop, w.inspect)
	w.refuse(contract.ErrStopping)
}

// poll calls inspect every watchdogTick while it reports that this server leads. Otherwise it sleeps until the view
// changes, as it does with every election, so that a follower is not woken.
func (w *watchdog) poll(stop <-chan struct{}, inspect func(now time.Time) (leads bool)) {
	for {
		// Load the view first, so that an election after the inspection is not missed.
		changed := w.r.view.Load().Changed
		var tick <-chan time.Time
		if inspect(time.Now()) {
			tick = beat.Next(watchdogTick)
		}
		var requests <-chan *transferRequest
		if w.request == nil && w.preempt == nil {
			requests = w.r.transfers
		}
		select {
		case <-tick:
		case <-changed:
		case c := <-w.results:
			w.checks[c.id] = c
		case w.request = <-requests:
			w.request.accepted = time.Now()
			w.request.commit = w.r.raft.CommitIndex()
		case <-w.finished:
			w.preempt = nil
			w.triedAt = time.Now()
		case <-stop:
			return
		}
	}
}

// inspect acts on the reasons to move leadership, and reports whether this server leads.
func (w *watchdog) inspect(now time.Time) (leads bool) {
	leads = w.r.leads() // before trackCommit, so that the last inspection of a term clears commitWait
	w.r.trackCommit(now)
	if !leads {
		w.r.troubles.staysFull.Store(false)
		w.refuse(w.r.errNotLeading())
		return false
	}
	if term := w.r.raft.CurrentTerm(); term != w.term {
		w.tenure = tenure{term: term, spells: map[placement.Trouble]spell{}, checks: map[raft.ServerID]checked{}}
	}
	w.expireRequest(now)
	w.watch(now)
	return true
}

// expireRequest refuses the current request if it can no longer be served.
func (w *watchdog) expireRequest(now time.Time) {
	switch q := w.request; {
	case q == nil:
	case q.ctx.Err() != nil:
		w.refuse(q.ctx.Err())
	case q.term != w.term:
		w.refuse(w.r.errNotLeading())
	case now.Sub(q.accepted) > w.searchTime():
		w.refuse(q.errNoSuccessor())
	}
}

// refuse fails the current request, if one exists.
func (w *watchdog) refuse(err error) {
	if w.request != nil {
		w.request.done <- err
		w.request = nil
	}
}

func (w *watchdog) watch(now time.Time) {
	symptoms := w.symptoms(now)
	if w.preempt != nil { // only a forced transfer may interrupt an orderly one
		symptoms = slices.DeleteFunc(symptoms, func(s placement.Symptom) bool { return !s.Trouble.Forced() })
	}
	if len(symptoms) == 0 || now.Before(w.forcedUntil) {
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
		w.r.log.Warn("this server remains the leader, because no other is known to be healthier and able to win an election", "although", v.Why)
	}
}

// giveWay starts to move leadership to a follower.
func (w *watchdog) giveWay(now time.Time, to raft.Server, v placement.Verdict) {
	w.recordAttempt(now, to, v.Trouble)
	switch {
	case v.Trouble.Forced():
		w.force(now, to, v)
	case v.Trouble == placement.Requested:
		q := w.request
		w.request = nil
		w.handOver(q.ctx, to, q.Transfer, func(err error) { q.done <- err })
	default:
		w.r.log.Warn("transferring leadership to another server", "to", to.ID, "because", v.Why)
		w.handOver(w.r.ctx, to, Transfer{Why: v.Why}, func(err error) {
			if err != nil {
				w.r.log.Warn("leadership transfer failed: the server did not become the leader", "to", to.ID, "error", err)
			}
		})
	}
}

func (w *watchdog) recordAttempt(now time.Time, to raft.Server, t placement.Trouble) {
	a := w.attempts[t]
	if now.Sub(a.at) >= placement.ForgetTroubleAfter {
		a = attempts{}
	}
	if a.term != w.term || !t.Forced() {
		a.count++
	}
	w.attempts[t] = attempts{count: a.count, at: now, term: w.term}
	w.tried = append(w.tried, to.ID)
	w.triedAt = now
}

// handOver starts an orderly transfer, which passes its result to report.
func (w *watchdog) handOver(ctx context.Context, to raft.Server, t Transfer, report func(error)) {
	ctx, cancel := context.WithCancelCause(ctx)
	w.preempt = cancel
	finish := func(err error) {
		cancel(nil)
		report(err)
		w.finished <- struct{}{}
	}
	term := w.term
	if !w.r.Spawn(func() { finish(w.r.handOver(ctx, term, to, t)) }) {
		finish(contract.ErrStopping)
	}
}

// force starts a transfer that needs neither this server's disks nor the replication of its entries. Its calls may block for
// long, so the next follower is tried after a fixed time.
func (w *watchdog) force(now time.Time, to raft.Server, v placement.Verdict) {
	r := w.r
	if w.preempt != nil {
		w.preempt(errPreempted)
	}
	election := nextCandidateAfter + electionTrips*r.QuorumRoundTrip()
	election += 3 * w.checks[to.ID].result.Took() // two votes and an append
	if v.Trouble == placement.Stalled {
		r.log.Warn("all disks of the log are stalled: transferring leadership to another server", "to", to.ID, "because", v.Why)
		r.Spawn(func() { r.forceTransfer(to) })
	} else {
		// Raft's transfer would wait for the follower to catch up. This server has the longest log, so it would win any
		// election in which it took part.
		r.log.Warn("the followers respond but do not acknowledge entries: stepping down. Check the network from this server, such as its MTU",
			"to", to.ID, "because", v.Why)
		r.troubles.steppedDownAt.Store(new(now))
		r.trans.Abstain(r.uncommittedLimit())
		election += r.opts.Timing.HeartbeatTimeout / 5 // the longest pause between heartbeats
		r.Spawn(func() { r.forceElectionBetweenHeartbeats(to) })
	}
	w.forcedUntil = now.Add(election)
	w.triedAt = w.forcedUntil
}

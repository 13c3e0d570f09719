// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
)

const (
	// watchdogTick is the interval between inspections while the watchdog is armed.
	watchdogTick = 20 * time.Millisecond
	// retryAllAfter is when followers that were not elected are tried again.
	retryAllAfter = 2 * time.Second
	// stayLogInterval limits how often a leader logs that it has no healthier successor.
	stayLogInterval = time.Minute
)

// The watchdog owns all leadership transfers. While this server leads, it collects the reasons to move
// (watchdog_symptoms.go) and what is known about the followers (watchdog_followers.go), and acts on them (transfer.go).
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

// A vigilance is how closely the watchdog has to watch.
type vigilance int

const (
	// asleep is for a server that does not lead. Every election changes the LeaderInfo, which wakes the watchdog.
	asleep vigilance = iota
	// resting is for an idle leader. Its links and disks can fail without a write, so it is inspected whenever watchContact
	// wakes the process anyway.
	resting
	// armed is for a leader with an outstanding write, a trouble or a transfer.
	armed
)

// armWatchdog reports that raft is about to write to its log, or that a write waits for space. It does not block.
func (r *Replica) armWatchdog() {
	select {
	case r.writing <- struct{}{}:
	default:
	}
}

// tenure is what the watchdog knows about the term that this server leads.
type tenure struct {
	term       uint64
	spells     map[placement.Trouble]spell
	checks     map[raft.ServerID]checked
	tried      []raft.ServerID
	triedAt    time.Time // when the last attempt started or ended
	forced     bool      // a forced transfer has started, which ends the term
	shortSince time.Time // since when no majority has had space for new data, or zero
	awaitsDisk bool      // a call of the log was in progress at the last inspection
}

func newWatchdog(r *Replica) *watchdog {
	return &watchdog{r: r, results: make(chan checked), finished: make(chan struct{}, 1), attempts: map[placement.Trouble]attempts{}}
}

// run watches until stop is closed.
func (w *watchdog) run(stop <-chan struct{}) {
	w.poll(stop, w.inspect)
	w.refuse(contract.ErrStopping)
}

// poll calls inspect after each event, and as often as its result requires.
func (w *watchdog) poll(stop <-chan struct{}, inspect func(now time.Time) vigilance) {
	written := false // the inspection may precede the write that was reported
	for {
		// Load the LeaderInfo first, so that an election after the inspection is not missed.
		changed := w.r.leaderInfo.Load().Changed
		var tick <-chan time.Time
		var writing <-chan struct{}
		switch v := inspect(time.Now()); {
		case v == asleep:
		case v == armed || written:
			tick = alignedtick.Next(watchdogTick)
		default:
			tick = w.r.nextCheck()
			writing = w.r.writing
		}
		written = false
		var requests <-chan *transferRequest
		if w.request == nil && w.preempt == nil {
			requests = w.r.transfers
		}
		select {
		case <-tick:
		case <-writing:
			written = true
		case <-changed:
		case c := <-w.results:
			w.checks[c.id] = c
		case q := <-requests:
			w.accept(q)
		case <-w.finished:
			w.preempt = nil
			w.triedAt = time.Now()
		case <-stop:
			return
		}
	}
}

// inspect acts on the reasons to move leadership.
func (w *watchdog) inspect(now time.Time) vigilance {
	leads := w.r.leads() // before trackCommit, so that the last inspection of a term clears commitWait
	w.r.trackCommit(now)
	if !leads {
		w.r.troubles.staysFull.Store(false)
		w.r.troubles.majority.Store(nil)
		w.refuse(w.r.errNotLeading())
		return asleep
	}
	if term := w.r.raft.CurrentTerm(); term != w.term {
		w.tenure = tenure{term: term, spells: map[placement.Trouble]spell{}, checks: map[raft.ServerID]checked{}}
	}
	w.judgeSpace(now)
	w.expireRequest(now)
	w.seekSuccessor(now)
	if w.idle() {
		return resting
	}
	return armed
}

// idle reports whether the last inspection has found nothing whose duration matters.
func (w *watchdog) idle() bool {
	writes := w.awaitsDisk || w.r.troubles.commitWait.Load() != nil
	troubled := len(w.spells) > 0 || !w.shortSince.IsZero()
	transfers := w.request != nil || w.preempt != nil
	return !writes && !troubled && !transfers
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

// recordAttempt notes an attempt for the backoff, and marks the follower as tried.
func (w *watchdog) recordAttempt(now time.Time, to raft.Server, t placement.Trouble) {
	a := w.attempts[t]
	if now.Sub(a.at) >= placement.ForgetTroubleAfter {
		a = attempts{}
	}
	w.attempts[t] = attempts{count: a.count + 1, at: now}
	w.tried = append(w.tried, to.ID)
	w.triedAt = now
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/beat"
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
	// recheckAfter is the pause after a check that failed.
	recheckAfter = 100 * time.Millisecond
	// failureGap is the pause between checks that ends a series of failures.
	failureGap = time.Second
	// slowGap is how long after a slow write the disks still count as slow.
	slowGap = 2 * time.Second
	// stayLogInterval limits how often a leader logs that it has no healthier successor.
	stayLogInterval = time.Minute
)

// A Checker has another server test its disks. With ifFit, a server that is unfit to lead skips the write.
type Checker func(ctx context.Context, s raft.Server, ifFit bool) (placement.Check, error)

// UseChecker sets how the watchdog checks other servers. It must be called before Start.
func (r *Replica) UseChecker(c Checker) { r.checker = c }

// TestDisk returns how long a write to the log takes. The replica must be running.
func (r *Replica) TestDisk(ctx context.Context) (time.Duration, error) { return r.votes.Rewrite(ctx) }

// diskWait returns how long a write has been blocked on all disks of the log, or how long the read of an entry to apply
// has been blocked.
func (r *Replica) diskWait() time.Duration {
	late := r.opts.Log.Stalled()
	if guard := r.guard.Load(); guard != nil {
		late = max(late, guard.Stalled())
	}
	return late
}

// stalled reports whether the log's disks hang, as opposed to being slow.
func (r *Replica) stalled() bool { return r.diskWait() > r.opts.Log.StallLimit() }

// A watchdog moves leadership away from a server that is in trouble. It gathers the input of placement.Health.Decide and
// acts on the verdict, independently of raft's main loop. Only its own goroutine uses its fields.
type watchdog struct {
	r        *Replica
	results  chan checked // the goroutines of checks → run; unbuffered; never closed
	attempts map[placement.Trouble]attempts
	loggedAt time.Time // when it last logged that there is no successor
	tenure
}

// tenure is what the watchdog knows about the term that this server leads.
type tenure struct {
	term              uint64
	since             time.Time
	slowSince, slowAt time.Time // the first and the latest slow write of a series
	checks            map[raft.ServerID]checked
	tried             []raft.ServerID
	triedUntil        time.Time // until when the last of them may still be elected
}

// attempts records the attempts to step down for one trouble.
type attempts struct {
	count int
	at    time.Time
	term  uint64
}

// checked is the latest check of a follower.
type checked struct {
	id      raft.ServerID
	result  *placement.Check // nil if it failed
	at      time.Time
	running bool // another check is in progress
	// failedSince is when the first of a series of checks failed. It is zero if the latest check succeeded.
	failedSince time.Time
}

// failing reports whether the latest check failed, and is recent or being repeated.
func (c checked) failing(now time.Time) bool {
	return !c.failedSince.IsZero() && (c.running || now.Sub(c.at) < failureGap)
}

func newWatchdog(r *Replica) *watchdog {
	return &watchdog{r: r, results: make(chan checked), attempts: map[placement.Trouble]attempts{}}
}

// run watches until stop is closed.
func (w *watchdog) run(stop <-chan struct{}) { w.poll(stop, w.inspect) }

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
		select {
		case <-tick:
		case <-changed:
		case c := <-w.results:
			w.checks[c.id] = c
		case <-stop:
			return
		}
	}
}

// inspect acts on the troubles of this server, and reports whether it leads.
func (w *watchdog) inspect(now time.Time) (leads bool) {
	leads = w.r.leads() // before trackCommit, so that the last inspection of a term clears commitWait
	w.r.trackCommit(now)
	if leads {
		w.watch(now)
	}
	return leads
}

func (w *watchdog) watch(now time.Time) {
	if term := w.r.raft.CurrentTerm(); term != w.term {
		w.tenure = tenure{term: term, since: now, checks: map[raft.ServerID]checked{}}
	}
	symptoms := w.symptoms(now)
	if len(symptoms) == 0 || now.Before(w.triedUntil) {
		return
	}
	if now.Sub(w.triedUntil) >= retryAllAfter {
		w.tried = nil // they may have been unreachable only briefly
	}
	voters := slices.DeleteFunc(slices.Clone(w.r.running.Servers()), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || string(s.ID) == w.r.id
	})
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

// symptoms returns the troubles that this server has now.
func (w *watchdog) symptoms(now time.Time) (symptoms []placement.Symptom) {
	r := w.r
	add := func(t placement.Trouble, lasted, limit time.Duration) {
		if lasted <= limit/2 {
			return
		}
		s := placement.Symptom{Trouble: t, For: lasted, Limit: limit}
		if t == placement.OnSide {
			status := r.opts.Log.Status()
			if s.SharedLatency = status.SharedLatency; status.Active == "primary" {
				return // it has just failed back
			}
		}
		if a := w.attempts[t]; now.Sub(a.at) < placement.ForgetTroubleAfter {
			s.Backoff = placement.Backoff{Count: a.count, Age: now.Sub(a.at), Retry: a.term == w.term}
		}
		symptoms = append(symptoms, s)
	}
	wait, limit := r.diskWait(), r.opts.Log.StallLimit()
	if wait > limit {
		r.stalledAt.Store(new(now))
	}
	add(placement.Stalled, wait, limit)
	if c := r.commitWait.Load(); c != nil {
		add(placement.Uncommitted, now.Sub(c.since), r.uncommittedLimit())
	}
	if since := r.opts.Log.OnSideSince(); !since.IsZero() {
		add(placement.OnSide, min(now.Sub(since), now.Sub(w.since)), r.opts.Timing.HandOverAfter)
	}
	if wait > placement.SlowWrite {
		if now.Sub(w.slowAt) > slowGap {
			w.slowSince = now
		}
		w.slowAt = now
		add(placement.SlowDisks, now.Sub(w.slowSince), r.opts.Timing.HandOverAfter)
	}
	return symptoms
}

func (w *watchdog) followers(now time.Time, voters []raft.Server) []placement.Follower {
	followers, commit := make([]placement.Follower, len(voters)), w.r.raft.CommitIndex()
	for i, s := range voters {
		ack, f := w.r.trans.Ack(s.ID), &followers[i]
		*f = placement.Follower{
			ID: string(s.ID), Responds: now.Sub(ack.Sent) < maxSuccessorSilence, Last: ack.Last, Complete: ack.Last >= commit,
			Tried: slices.Contains(w.tried, s.ID),
		}
		f.Storing, f.Stored = w.r.trans.StoreTimes(s.ID, w.term)
		if c := w.checks[s.ID]; c.result != nil {
			f.Check = new(*c.result)
			f.Check.Age = now.Sub(c.at)
		} else if c.failing(now) {
			f.Unanswered = c.at.Sub(c.failedSince)
		}
	}
	return followers
}

// check starts a check of a follower, unless one is running or has just failed.
func (w *watchdog) check(now time.Time, s raft.Server, ifFit bool) {
	c := w.checks[s.ID]
	if c.running || c.result == nil && now.Sub(c.at) < recheckAfter {
		return
	}
	if !c.failing(now) {
		c.failedSince = time.Time{}
	}
	failedSince := c.failedSince
	c.running = w.r.Spawn(func() {
		result, err := w.r.checker(w.r.ctx, s, ifFit)
		next := checked{id: s.ID, at: time.Now()}
		if err == nil {
			next.result = &result
		} else {
			next.failedSince = cmp.Or(failedSince, next.at)
		}
		select {
		case w.results <- next:
		case <-w.r.ctx.Done():
		}
	})
	w.checks[s.ID] = c
}

// giveWay starts to move leadership to a follower.
func (w *watchdog) giveWay(now time.Time, to raft.Server, v placement.Verdict) {
	r, a := w.r, w.attempts[v.Trouble]
	if now.Sub(a.at) >= placement.ForgetTroubleAfter {
		a = attempts{}
	}
	if a.term != w.term || v.Trouble >= placement.OnSide {
		a.count++
	}
	w.attempts[v.Trouble] = attempts{a.count, now, w.term}
	w.tried, w.triedUntil = append(w.tried, to.ID), now.Add(nextCandidateAfter+electionTrips*r.QuorumRoundTrip())
	w.triedUntil = w.triedUntil.Add(3 * w.checks[to.ID].result.Took()) // two votes and an append
	switch v.Trouble {
	case placement.Stalled:
		r.log.Warn("all disks of the log are stalled: transferring leadership to another server", "to", to.ID, "because", v.Why)
		r.Spawn(func() { r.forceTransfer(to) })
	case placement.Uncommitted:
		// Raft's transfer would wait for the follower to catch up. This server has the longest log, so it would win any
		// election in which it took part.
		r.log.Warn("the followers respond but do not acknowledge entries: stepping down. Check the network from this server, such as its MTU",
			"to", to.ID, "because", v.Why)
		r.steppedDownAt.Store(new(now))
		r.trans.Abstain(r.uncommittedLimit())
		w.triedUntil = w.triedUntil.Add(r.opts.Timing.HeartbeatTimeout / 5) // the longest pause between heartbeats
		r.Spawn(func() { r.forceElectionBetweenHeartbeats(to) })
	default:
		r.Spawn(func() { r.TransferTo(to, v.Why) })
	}
}

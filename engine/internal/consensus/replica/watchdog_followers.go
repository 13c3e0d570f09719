// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/placement"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
)

const (
	// maxSuccessorSilence is how recently a follower must have responded to count as healthy.
	maxSuccessorSilence = time.Second
	// recheckAfter is the pause after a check that failed.
	recheckAfter = 100 * time.Millisecond
	// failureGap is the pause between checks that ends a series of failures.
	failureGap = time.Second
)

// A Checker finds out how well other servers could lead.
type Checker interface {
	// Check has a server test its disks. With ifFit, a server that is unfit to lead skips the write.
	Check(ctx context.Context, s raft.Server, ifFit bool) (placement.Check, error)
	// Reported returns the grade that a server last reported, or placement.Fit. It must not block.
	Reported(id raft.ServerID) placement.Fitness
	// Space returns what a server has recently reported about its space. It must not block.
	Space(id raft.ServerID) space.Follower
}

// UseChecker sets how the watchdog checks other servers. It must be called before Start.
func (r *Replica) UseChecker(c Checker) { r.checker = c }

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

// followingVoters returns all voters except this server.
func (r *Replica) followingVoters() []raft.Server {
	return slices.DeleteFunc(slices.Clone(r.running.Servers()), func(s raft.Server) bool {
		return s.Suffrage != raft.Voter || string(s.ID) == r.id
	})
}

// followers returns the facts from which every successor is chosen: acknowledgements, links and checks.
func (w *watchdog) followers(now time.Time, voters []raft.Server) []placement.Follower {
	commit := w.r.raft.CommitIndex()
	followers := make([]placement.Follower, 0, len(voters))
	for _, s := range voters {
		ack := w.r.trans.Ack(s.ID)
		f := placement.Follower{
			ID:        string(s.ID),
			Responds:  now.Sub(ack.Sent) < maxSuccessorSilence,
			Silence:   now.Sub(ack.Sent),
			Connected: w.r.opts.Endpoint.Link(string(s.ID)).Connected,
			Last:      ack.Last,
			Complete:  ack.Last >= commit,
			Reported:  w.r.checker.Reported(s.ID),
			Tried:     slices.Contains(w.tried, s.ID),
		}
		f.Storing, f.Stored = w.r.trans.StoreTimes(s.ID, w.term)
		if c := w.checks[s.ID]; c.result != nil {
			f.Check = new(*c.result)
			f.Check.Age = now.Sub(c.at)
		} else if c.failing(now) {
			f.Unanswered = c.at.Sub(c.failedSince)
		}
		followers = append(followers, f)
	}
	return followers
}

// check starts a check of a follower, unless one is running or has just failed.
func (w *watchdog) check(now time.Time, s raft.Server, ifFit bool) {
	c := w.checks[s.ID]
	if c.running || (c.result == nil && now.Sub(c.at) < recheckAfter) {
		return
	}
	if !c.failing(now) {
		c.failedSince = time.Time{}
	}
	failedSince := c.failedSince
	c.running = w.r.Spawn(func() {
		result, err := w.r.checker.Check(w.r.ctx, s, ifFit)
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

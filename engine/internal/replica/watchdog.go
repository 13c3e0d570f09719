// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// The watchdog moves leadership away from a server with unhealthy disks.
//
// If every disk hangs, it requests a transfer from raft, which then accepts no more entries that other servers might
// receive and the next leader lack. But raft's main loop may hang too, as in a membership change. So it then tells an
// up-to-date follower, through the transport, to start an election. That vote request is marked as a transfer, so the
// others grant it although they receive this leader's heartbeats. Waiting clients have had no response, and retry with the
// new leader.
//
// If the log is on its side disk, the server can lead but has no disk to spare. After a while it requests a normal
// transfer.

const (
	watchdogTick = 20 * time.Millisecond
	// maxDoublings limits how often Timing.HandOverAfter doubles. It doubles each time this server is re-elected while its
	// log is on the side disk, because the others may be no healthier.
	maxDoublings = 4
	// nextCandidateAfter is when another follower is tried, if the previous one was not elected.
	nextCandidateAfter = 300 * time.Millisecond
	// transferTimeout is how long raft may take to transfer before the follower is told directly.
	transferTimeout = 150 * time.Millisecond
	// retryAllAfter is when followers that were not elected are tried again.
	retryAllAfter = 2 * time.Second
	// maxSuccessorSilence is how recently a follower must have responded to count as healthy.
	maxSuccessorSilence = time.Second
)

// stalled reports whether an append hangs on every disk of the log, or the read of an entry to be applied hangs.
func (r *Replica) stalled() bool {
	late := r.opts.Log.Stalled()
	if guard := r.guard.Load(); guard != nil {
		late = max(late, guard.Stalled())
	}
	return late > r.opts.Log.StallLimit()
}

// watchdog runs independently of raft's main loop until stop is closed.
func (r *Replica) watchdog(stop <-chan struct{}) {
	tick := time.NewTicker(watchdogTick)
	defer tick.Stop()
	var (
		lastForced time.Time       // when a follower was last told to start an election
		tried      []raft.ServerID // the followers tried during this stall
		lastMoved  time.Time       // the last transfer because of the side disk
		doublings  int
	)
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		now := time.Now()
		r.trackCommit(now)
		if !r.leads() {
			tried = nil
			continue
		}
		if r.stalled() {
			r.stalledAt.Store(new(now))
			if now.Sub(lastForced) < nextCandidateAfter {
				continue
			}
			if to, ok := r.Successor(now, tried); ok {
				lastForced, tried = now, append(tried, to.ID)
				r.Spawn(func() { r.forceTransfer(to) })
			} else if now.Sub(lastForced) >= retryAllAfter {
				tried = nil // they may have been unreachable only briefly
			}
			continue
		}
		tried = nil
		since := r.opts.Log.OnSideSince()
		after := r.opts.Timing.HandOverAfter << doublings
		switch {
		case since.IsZero() && now.Sub(lastMoved) > r.opts.Timing.HandOverAfter<<maxDoublings:
			doublings = 0
		case !since.IsZero() && now.Sub(since) >= after && now.Sub(lastMoved) >= after:
			if to, ok := r.Successor(now, nil); ok {
				lastMoved, doublings = now, min(doublings+1, maxDoublings)
				r.Spawn(func() {
					r.TransferTo(to, fmt.Sprintf("the log has been on its side disk since %s, and the other server's disk is healthy", since.Format(time.RFC3339)))
				})
			}
		}
	}
}

// leads reports whether raft is the leader now. It does not block, and returns false before raft runs.
func (r *Replica) leads() bool {
	rf := r.running.Load()
	return rf != nil && r.state(rf) == raft.Leader
}

// state returns raft's state. A leader whose main loop hangs does not notice the leader of a newer term, and counts as a
// follower.
func (r *Replica) state(rf *raft.Raft) raft.RaftState {
	s := rf.State()
	if s == raft.Leader && r.trans.Leader().Term > rf.CurrentTerm() {
		return raft.Follower
	}
	return s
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

// forceTransfer makes a follower start an election immediately.
func (r *Replica) forceTransfer(to raft.Server) {
	r.log.Warn("all disks of the log are stalled: transferring leadership to another server", "to", to.ID)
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
	if !r.leads() {
		return
	}
	if err := r.trans.ForceElection(to); err != nil {
		r.log.Warn("the server did not become the leader", "to", to.ID, "error", err)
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

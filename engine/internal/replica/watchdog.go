// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
)

// Leadership leaves a node whose disks are sick.
//
// Where every disk hangs, raft is told to hand over, too: it takes no more entries
// then, which the others might have and the next leader not. But raft's main loop
// itself may hang, as in a change of the servers. So a follower that has everything is
// then told to stand for election through the transport. Its request for votes carries the
// mark of a transfer, which the others heed although they hear this leader's heartbeats.
// Clients that wait were told nothing, and try again with the new leader.
//
// Where the log writes to its side the node leads well enough, but on its
// last disk: after a while it hands over, in raft's own way.

const (
	watchdogTick = 20 * time.Millisecond
	// handOverDoubles bounds how often Timing.HandOverAfter doubles, which it
	// does each time this node is made leader again while its log is on the
	// side: the others may be no better.
	handOverDoubles = 4
	// timeoutNowAgain is when another follower is asked, if the first did not
	// take over.
	timeoutNowAgain = 300 * time.Millisecond
	// transferTime is how long raft may take to hand over before the follower is told without it.
	transferTime = 150 * time.Millisecond
	// askAllAgain is when those are asked again who were, and did not take over.
	askAllAgain = 2 * time.Second
	// heardWithin is how fresh a follower's last answer must be for it to be
	// called healthy.
	heardWithin = time.Second
)

// stalled tells whether no disk of the log takes what was handed to it, or the one that
// has what is to be applied does not give it.
func (r *Replica) stalled() bool {
	late := r.opts.Log.Stalled()
	if guard := r.guard.Load(); guard != nil {
		late = max(late, guard.Stalled())
	}
	return late > r.opts.Log.StallLimit()
}

// watchdog runs beside raft's main loop until stop is closed.
func (r *Replica) watchdog(stop <-chan struct{}) {
	tick := time.NewTicker(watchdogTick)
	defer tick.Stop()
	var (
		asked   time.Time       // when somebody was last told to stand
		refused []raft.ServerID // who was told, of this stall
		moved   time.Time       // when leadership was last handed over for a side
		doubles int
	)
	for {
		select {
		case <-tick.C:
		case <-stop:
			return
		}
		now := time.Now()
		if !r.leads() {
			refused = nil
			continue
		}
		if r.stalled() {
			if now.Sub(asked) < timeoutNowAgain {
				continue
			}
			if to, ok := r.Successor(now, refused); ok {
				asked, refused = now, append(refused, to.ID)
				r.Spawn(func() { r.forceTransfer(to) })
			} else if now.Sub(asked) >= askAllAgain {
				refused = nil // whoever was asked may have been cut off for a moment
			}
			continue
		}
		refused = nil
		since := r.opts.Log.OnSideSince()
		after := r.opts.Timing.HandOverAfter << doubles
		switch {
		case since.IsZero() && now.Sub(moved) > r.opts.Timing.HandOverAfter<<handOverDoubles:
			doubles = 0
		case !since.IsZero() && now.Sub(since) >= after && now.Sub(moved) >= after:
			if to, ok := r.Successor(now, nil); ok {
				moved, doubles = now, min(doubles+1, handOverDoubles)
				r.Spawn(func() {
					r.TransferTo(to, fmt.Sprintf("the log has been on its side since %s, and the disk of the other is well", since.Format(time.RFC3339)))
				})
			}
		}
	}
}

// leads tells whether raft, as of now, is the leader. It waits for nothing,
// and is false before raft runs.
func (r *Replica) leads() bool {
	rf := r.running.Load()
	return rf != nil && r.state(rf) == raft.Leader
}

// state is raft's. A leader whose main loop hangs has not taken note of another
// one that leads a newer term; it counts as the follower that it is.
func (r *Replica) state(rf *raft.Raft) raft.RaftState {
	s := rf.State()
	if s == raft.Leader && r.trans.Leader().Term > rf.CurrentTerm() {
		return raft.Follower
	}
	return s
}

// Successor is the voter that has the most of the log, was heard lately and
// is not among tried. ok is false where none has all that may be committed.
func (r *Replica) Successor(now time.Time, tried []raft.ServerID) (best raft.Server, ok bool) {
	f := r.raft.GetConfiguration() // from memory
	if f.Error() != nil {
		return raft.Server{}, false
	}
	// What a majority has may be committed. A voter with less would not be
	// elected, and a disturbance for nothing.
	most := r.raft.CommitIndex()
	for _, s := range f.Configuration().Servers {
		a := r.trans.Ack(s.ID)
		if s.Suffrage != raft.Voter || string(s.ID) == r.id || slices.Contains(tried, s.ID) {
			continue
		}
		if a.Last >= most && now.Sub(a.Sent) < heardWithin {
			best, most, ok = s, a.Last, true
		}
	}
	return best, ok
}

// forceTransfer has a follower take over at once.
func (r *Replica) forceTransfer(to raft.Server) {
	r.log.Warn("every disk of the log hangs: leadership goes to another server", "to", to.ID)
	r.confirmReads()
	handed := make(chan error, 1) // one answer, whether somebody waits or not
	if !r.Spawn(func() { handed <- r.Wait(r.raft.LeadershipTransferToServer(to.ID, to.Address)) }) {
		return
	}
	select {
	case err := <-handed:
		if err != nil {
			r.log.Warn("raft does not hand over: the server is told to stand for election", "to", to.ID, "error", err)
		}
	case <-time.After(transferTime): // raft has no answer either while it writes the next leader's term
	}
	if !r.leads() {
		return
	}
	if err := r.trans.ForceElection(to); err != nil {
		r.log.Warn("the server did not take over", "to", to.ID, "error", err)
	}
}

// TransferTo gives leadership away in raft's own way.
func (r *Replica) TransferTo(to raft.Server, why string) {
	r.log.Warn("leadership goes to another server", "to", to.ID, "because", why)
	r.confirmReads()
	if err := r.Wait(r.raft.LeadershipTransferToServer(to.ID, to.Address)); err != nil {
		r.log.Warn("leadership stays: the server did not take over", "to", to.ID, "error", err)
	}
}

// confirmReads has default reads confirmed from here on, for as long as this
// node leads: whoever is told to stand does not wait for the end of the lease,
// and may be told late.
func (r *Replica) confirmReads() {
	r.viewMu.Lock()
	defer r.viewMu.Unlock()
	if v := r.view.Load(); v.Self && !v.confirm {
		r.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: v.Ready, confirm: true})
	}
}

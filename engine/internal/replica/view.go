// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// View is what this node knows of a partition's leader. Immutable; a
// new one takes its place when something changes.
type View struct {
	Addr string // empty while no leader is known
	ID   string
	Term uint64
	// Self: this node is the leader, and takes writes.
	Self bool
	// Ready: everything of earlier terms is applied here too, so that reads
	// may be served.
	Ready bool
	// confirm: another server may have been told to stand for election, and
	// none that was waits for the end of this one's lease. Default reads are
	// confirmed by a majority for the rest of the term, like consistent ones.
	confirm bool
	// Changed is closed when another view takes this one's place.
	Changed chan struct{}

	leader feature.Leader // nil unless ready
}

// View returns what this server knows about the leader now.
func (r *Replica) View() *View { return r.view.Load() }

// Peer returns the leader's ID and address.
func (v *View) Peer() peernet.Peer { return peernet.Peer{ID: v.ID, Addr: v.Addr} }

// sameLeader tells whether an attempt at v's leader may still be answered
// under w.
func (v *View) sameLeader(w *View) bool {
	return v.Addr == w.Addr && v.Self == w.Self && v.Term == w.Term
}

// watchLeader keeps the view until stop is closed. Raft's observations and
// its leader channel only say that there is something to look at; the view is
// made from raft itself.
func (r *Replica) watchLeader(stop <-chan struct{}) {
	seen := make(chan raft.Observation, 64) // from raft, which drops what does not fit; never closed
	observer := raft.NewObserver(seen, false, func(o *raft.Observation) bool {
		switch o.Data.(type) {
		case raft.LeaderObservation, raft.RaftState, raft.PeerObservation:
			return true
		}
		return false
	})
	r.raft.RegisterObserver(observer)
	defer r.raft.DeregisterObserver(observer)
	// Terms change without an observation, and a dropped one must not matter.
	tick := time.NewTicker(100 * time.Millisecond)
	defer tick.Stop()
	for {
		r.refreshView()
		select {
		case <-seen:
		case <-r.raft.LeaderCh():
		case <-tick.C:
		case <-r.claimed:
		case <-stop:
			return
		}
	}
}

// refreshView makes the view anew where something changed.
func (r *Replica) refreshView() {
	r.trans.RefreshVoters()
	r.viewMu.Lock()
	defer r.viewMu.Unlock()
	old := r.view.Load()
	state := r.raft.State()
	quarantined := r.quarantined.Load()
	if quarantined {
		state = raft.Shutdown
	}
	addr, id := r.raft.LeaderWithID()
	v := &View{Addr: string(addr), ID: string(id), Term: r.raft.CurrentTerm(), Self: state == raft.Leader}
	if state == raft.Shutdown {
		if !r.stopping.Load() && !quarantined {
			r.Fail(errRaftEnded)
		}
		v = &View{Term: v.Term}
	}
	heard := r.trans.Leader()
	if heard.Term > v.Term && heard.ID != r.id && state != raft.Shutdown {
		// Raft has not taken note of the newer term, since it would have to write
		// it first. While the disks hang that takes its time, and clients need not wait.
		v = &View{Addr: heard.Addr, ID: heard.ID, Term: heard.Term}
	} else if v.Self {
		v.Addr, v.ID = r.opts.Address, r.id
	} else if v.ID == r.id {
		v.Addr, v.ID = "", "" // it steps down and has not forgotten itself yet
	}
	if old.sameLeader(v) {
		if v.Self && !old.Ready && !r.handingOver {
			r.catchUpLocked(old) // an earlier attempt may have failed
		}
		return
	}
	r.publishLocked(v)
	if v.Self {
		r.log.Info("this node leads the partition", "term", v.Term)
		r.stats.elected()
		r.catchUpLocked(v)
	} else if old.Addr != v.Addr {
		r.log.Info("leader", "leader", v.ID, "address", v.Addr, "term", v.Term)
	}
}

// publishLocked puts v in the view's place. The caller holds viewMu.
func (r *Replica) publishLocked(v *View) {
	v.Changed = make(chan struct{})
	if v.Ready {
		v.leader = &leadership{r, v.Term}
	}
	close(r.view.Swap(v).Changed)
}

// catchUpLocked has catchUp run for v, where it does not run already.
func (r *Replica) catchUpLocked(v *View) {
	if r.catching.CompareAndSwap(false, true) {
		if !r.Spawn(func() { defer r.catching.Store(false); r.catchUp(v) }) {
			r.catching.Store(false)
		}
	}
}

// catchUp waits until everything of earlier terms is applied, and then lets
// the leader serve reads.
func (r *Replica) catchUp(v *View) {
	if err := r.Wait(r.raft.Barrier(0)); err != nil {
		r.log.Debug("the new leader did not get as far as serving reads", "term", v.Term, "error", err)
		return
	}
	r.viewMu.Lock()
	defer r.viewMu.Unlock()
	if cur := r.view.Load(); cur == v && !r.handingOver {
		r.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true, Ready: true, confirm: v.confirm})
	}
}

// Wait waits for raft's answer, or for the end of the partition: raft leaves
// futures unanswered that are in its queues when it ends.
func (r *Replica) Wait(f raft.Future) error {
	done := make(chan error, 1) // one answer, whether somebody waits or not
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-r.stopCh:
		return contract.ErrStopping
	}
}

// WaitFor asks raft for something, and waits for its answer or for ctx: raft goes on then.
func (r *Replica) WaitFor(ctx context.Context, ask func() raft.Future) error {
	done := make(chan error, 1) // one result, whether somebody waits or not
	if !r.Spawn(func() { done <- r.Wait(ask()) }) {
		return contract.ErrStopping
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

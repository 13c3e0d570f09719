// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

var errRaftStopped = errors.New("raft stopped unexpectedly")

// A LeaderInfo is what this server knows about the leader. It is immutable, and replaced on every change.
type LeaderInfo struct {
	Addr string // empty while no leader is known
	ID   string
	Term uint64
	// Self means that this server leads and accepts writes.
	Self bool
	// Ready means that it has also applied all entries of earlier terms, and may serve reads.
	Ready bool
	// confirm means that another server may have been told to start an election, which does not wait for this server's
	// lease to expire. For the rest of the term a majority confirms default reads, like consistent ones.
	confirm bool
	// Changed is closed when the LeaderInfo is replaced.
	Changed chan struct{}

	leader feature.Leader // nil unless ready
}

// LeaderInfo returns what this server knows about the leader now.
func (r *Replica) LeaderInfo() *LeaderInfo { return r.leaderInfo.Load() }

// Peer returns the leader's ID and address.
func (v *LeaderInfo) Peer() peernet.Peer { return peernet.Peer{ID: v.ID, Addr: v.Addr} }

// sameLeader reports whether both values have the same leader and term, so that a request sent under v may still succeed.
func (v *LeaderInfo) sameLeader(w *LeaderInfo) bool {
	return v.Addr == w.Addr && v.Self == w.Self && v.Term == w.Term
}

// withSignal returns v's leader with the Changed channel of next.
func (v *LeaderInfo) withSignal(next *LeaderInfo) *LeaderInfo {
	return &LeaderInfo{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: v.Self, Changed: next.Changed}
}

// watchLeader maintains the LeaderInfo until stop is closed. Raft's observations and leader channel only trigger a refresh: the
// LeaderInfo is always built from raft's current state.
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
	for {
		r.refreshLeader()
		select {
		case <-seen:
		case <-r.raft.LeaderCh():
		case <-r.nextCheck(): // terms change without an observation, and a dropped one must not matter
		case <-r.leaderInfo.claimed:
		case <-stop:
			return
		}
	}
}

// refreshLeader publishes a new LeaderInfo if the leader has changed.
func (r *Replica) refreshLeader() {
	r.trans.RefreshVoters()
	r.leaderInfo.mu.Lock()
	defer r.leaderInfo.mu.Unlock()
	old := r.leaderInfo.Load()
	state := r.state(r.raft)
	quarantined := r.quarantined.Load() != nil
	if quarantined {
		state = raft.Shutdown
	}
	addr, id := r.raft.LeaderWithID()
	v := &LeaderInfo{Addr: string(addr), ID: string(id), Term: r.raft.CurrentTerm(), Self: state == raft.Leader}
	if state == raft.Shutdown {
		if !r.stopping.Load() && !quarantined {
			r.Fail(errRaftStopped)
		}
		v = &LeaderInfo{Term: v.Term}
	}
	heard := r.trans.Leader()
	if heard.Term > v.Term && heard.ID != r.id && state != raft.Shutdown {
		// Raft adopts a newer term only after persisting it. Clients need not wait for that while the disks hang.
		v = &LeaderInfo{Addr: heard.Addr, ID: heard.ID, Term: heard.Term}
	} else if v.Self {
		v.Addr, v.ID = r.opts.Address, r.id
	} else if v.ID == r.id {
		v.Addr, v.ID = "", "" // it is stepping down, and raft still names it as leader
	}
	if old.sameLeader(v) {
		if v.Self && !old.Ready && !r.leaderInfo.mu.resigning {
			r.catchUpLocked(old) // an earlier attempt may have failed
		}
		return
	}
	r.leaderInfo.publishLocked(v)
	if v.Self {
		r.log.Info("this node is now the partition's leader", "term", v.Term)
		r.stats.elected()
		r.catchUpLocked(v)
	} else if old.Addr != v.Addr {
		r.log.Info("leader", "leader", v.ID, "address", v.Addr, "term", v.Term)
	}
}

// catchUpLocked starts catchUp for v, unless it is already running.
func (r *Replica) catchUpLocked(v *LeaderInfo) {
	if !r.leaderInfo.catchingUp.CompareAndSwap(false, true) {
		return
	}
	started := r.Spawn(func() {
		defer r.leaderInfo.catchingUp.Store(false)
		r.catchUp(v)
	})
	if !started {
		r.leaderInfo.catchingUp.Store(false)
	}
}

// catchUp waits until all entries of earlier terms are applied, raises older data to the floor, and then lets the leader serve reads.
func (r *Replica) catchUp(v *LeaderInfo) {
	if err := r.Wait(r.raft.Barrier(0)); err != nil {
		r.log.Debug("the new leader did not become ready to serve reads", "term", v.Term, "error", err)
		return
	}
	for !r.reachFloor(true) {
		select {
		case <-time.After(floorRetry):
		case <-v.Changed:
			return
		case <-r.ctx.Done():
			return
		}
	}
	r.leaderInfo.markReady(v)
}

// Wait waits for a future, or until the replica has stopped: raft never completes futures that are queued at its shutdown.
func (r *Replica) Wait(f raft.Future) error {
	done := make(chan error, 1) // buffered: the caller may be gone
	go func() { done <- f.Error() }()
	select {
	case err := <-done:
		return err
	case <-r.raftStopped:
		return contract.ErrStopping
	}
}

// maxOperations is how many operations of WaitFor may be unfinished. A leader whose followers respond but cannot write
// finishes none, and would otherwise keep every retry for as long as their disks hang.
const maxOperations = 8

// WaitFor starts a raft operation that appends an entry, and waits for it. If ctx is done first, the operation may continue.
func (r *Replica) WaitFor(ctx context.Context, start func() raft.Future) error {
	select {
	case r.operations <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	return r.waitFor(ctx, start, func() { <-r.operations })
}

// waitFor is WaitFor without a limit. It calls finished when the operation has ended, or cannot start.
func (r *Replica) waitFor(ctx context.Context, start func() raft.Future, finished func()) error {
	done := make(chan error, 1) // buffered: the caller may be gone
	started := r.Spawn(func() {
		defer finished()
		done <- r.Wait(start())
	})
	if !started {
		finished()
		return contract.ErrStopping
	}
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// leads reports whether raft is the leader now. It does not block, and returns false before raft runs.
func (r *Replica) leads() bool {
	rf := r.running.Load()
	return rf != nil && r.state(rf) == raft.Leader
}

// state returns raft's state. A leader that has given up counts as a follower, although raft cannot step down while its main
// loop hangs.
func (r *Replica) state(rf *raft.Raft) raft.RaftState {
	s := rf.State()
	if s == raft.Leader && r.trans.HasGivenUp(rf.CurrentTerm()) {
		return raft.Follower
	}
	return s
}

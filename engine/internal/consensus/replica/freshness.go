// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/readiness"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

const (
	catchUpInterval = 10 * time.Millisecond
	// contactInterval is the time between two checks of the leader, unless the replica rests. See nextCheck.
	contactInterval = 100 * time.Millisecond
	// shortWait is how long a request waits when it should fail quickly. The short wait keeps it from failing just before
	// the node could serve it.
	shortWait = time.Second
)

// freshness is what a partition knows about the age of its state. After a restart the state machine holds the last
// snapshot, or nothing, until a leader reports which log entries are committed.
type freshness struct {
	applied  atomic.Uint64 // the raft index of the last command applied by this process
	caughtUp atomic.Bool   // everything that was committed before the start is applied, and the level has the floor; never reset
	contact  *readiness.Contact
	current  *readiness.Contact // like contact, but a follower counts only appends whose commit index it has applied

	forwarding atomic.Pointer[forwarding] // nil before the first leader other than this server

	whyBelowFloor atomic.Pointer[string] // nil unless an attempt to raise the level to the floor has failed

	startedEmpty atomic.Bool // there was no log

	// These record whether the log entries after the snapshot may change settings, change ACLs or enable ACLs. They are
	// determined at the start.
	logChangesSettings, logChangesACLs, logEnablesACLs atomic.Bool

	outOfService     context.Context // canceled when inService fails
	markOutOfService context.CancelFunc
	settingsMu       sync.Mutex // orders the calls of Options.OnSettings
}

func (f *freshness) init(leaderLoss time.Duration) {
	f.contact = readiness.NewContact(leaderLoss)
	f.current = readiness.NewContact(leaderLoss)
	f.outOfService, f.markOutOfService = context.WithCancel(context.Background())
}

// MarkEmpty records that the server had no log at the start.
func (r *Replica) MarkEmpty() { r.fresh.startedEmpty.Store(true) }

// Status implements feature.Replica.
func (r *Replica) Status() feature.Status {
	v, f := r.leaderInfo.Load(), &r.fresh
	return feature.Status{
		Err: r.inService(), Leader: v.leader, Changed: v.Changed, CaughtUp: f.caughtUp.Load(), StartedEmpty: f.startedEmpty.Load(),
		Pending: kv.Effect{ChangesSettings: f.logChangesSettings.Load(), ChangesACLs: f.logChangesACLs.Load(), EnablesACLs: f.logEnablesACLs.Load()},
	}
}

// inspectAtStart sees every entry that raft reads. While raft starts, those are all entries after the snapshot.
func (r *Replica) inspectAtStart(e *raft.Log) {
	if r.Running() || e.Type != raft.LogCommand || r.opts.OnSettings == nil {
		return
	}
	effect := kv.EffectOf(e.Data)
	r.fresh.logChangesSettings.CompareAndSwap(false, effect.ChangesSettings)
	r.fresh.logChangesACLs.CompareAndSwap(false, effect.ChangesACLs)
	r.fresh.logEnablesACLs.CompareAndSwap(false, effect.EnablesACLs)
}

// resetInspection is called when a snapshot is restored. While raft starts, it discards what inspectAtStart has found so
// far, because raft first reads the last entry, which the snapshot may cover.
func (r *Replica) resetInspection() {
	if !r.Running() {
		r.fresh.logChangesSettings.Store(false)
		r.fresh.logChangesACLs.Store(false)
		r.fresh.logEnablesACLs.Store(false)
	}
}

// watchCatchUp returns when the partition has caught up or stops.
func (r *Replica) watchCatchUp(log raft.LogStore) {
	var catchUp readiness.CatchUp
	var asked time.Time // for the raise to the floor
	for {
		v := r.leaderInfo.Load()
		var poll <-chan time.Time
		if v.Ready {
			break
		}
		if v.Addr != "" && !v.Self {
			done := catchUp.Done(r.progress(), log)
			if done && !r.belowFloor() {
				break
			}
			if done && time.Since(asked) >= floorRetry {
				asked = time.Now()
				r.Spawn(func() { r.reachFloor(false) })
			}
			poll = time.After(catchUpInterval)
		}
		select {
		case <-poll:
		case <-v.Changed:
		case <-r.ctx.Done():
			return
		}
	}
	r.fresh.caughtUp.Store(true)
	r.publishSettings()
	r.log.Info("caught up with the cluster", "index", r.raft.AppliedIndex())
}

func (r *Replica) progress() readiness.Progress {
	heard, snapshot := r.trans.Leader(), r.running.SnapshotPosition()
	return readiness.Progress{
		Term: r.raft.CurrentTerm(), Commit: readiness.Position{Term: heard.Term, Index: heard.Commit},
		Snapshot: readiness.Position{Term: snapshot.Term, Index: snapshot.Index}, Dispatched: r.raft.AppliedIndex(), Applied: r.fresh.applied.Load(),
	}
}

// publishSnapshotSettings activates the settings of the snapshot at the start, unless the log has newer ones.
func (r *Replica) publishSnapshotSettings() {
	if s := r.machine.Settings(); r.opts.OnSettings != nil && s.Index > 0 && !r.fresh.logChangesSettings.Load() {
		r.opts.OnSettings(s)
	}
}

// publishSettings activates the settings of the state machine. Until the partition has caught up they may be older
// than the cached ones, which stay active.
func (r *Replica) publishSettings() {
	r.fresh.settingsMu.Lock()
	defer r.fresh.settingsMu.Unlock()
	if r.opts.OnSettings != nil && r.fresh.caughtUp.Load() {
		r.opts.OnSettings(r.machine.Settings())
	}
}

// watchContact tracks the contact with the leader until the partition stops. It does not depend on raft's main loop,
// which cannot make an isolated leader step down while its disk hangs.
func (r *Replica) watchContact() {
	r.Spawn(r.watchForwarding)
	var lag readiness.Lag
	var hadLeader time.Time // when a leader was last known
	var leaderTerm uint64   // the term of that leader
	for previous := new(LeaderInfo); r.inService() == nil; {
		v := r.leaderInfo.Load()
		if previous.Addr != "" {
			hadLeader, leaderTerm = time.Now(), previous.Term
		}
		var at time.Time
		switch {
		case v.Addr == "":
		case !v.sameLeader(previous):
			at = time.Now()
		case v.Self:
			at = r.trans.LeaseStart(v.Term)
		default:
			at = r.raft.LastContact()
		}
		r.fresh.contact.Update(at)
		switch {
		case at.IsZero() || v.Self:
			r.fresh.current.Update(at)
		case v.Term == leaderTerm:
			r.fresh.current.Update(lag.CurrentAsOf(r.trans.LastCommit(), r.running.Applied()))
		default:
			// An election excuses only the time without a known leader. Otherwise it would hide that a follower lags.
			r.fresh.current.Excuse(hadLeader)
		}
		previous = v
		select {
		case <-r.nextCheck():
		case <-v.Changed:
		case <-r.ctx.Done():
			if r.inService() == nil {
				return
			}
		}
	}
	r.fresh.markOutOfService()
}

// nextCheck returns the tick that the periodic checks of the leader share.
func (r *Replica) nextCheck() <-chan time.Time {
	age := time.Since(r.fresh.current.Last())
	return alignedtick.Next(checkInterval(r.leaderInfo.Load(), age, r.opts.Timing.HeartbeatTimeout))
}

// checkInterval lets a replica rest while its leader is established and its state current. Every timeout that the checks enforce
// is then further away than the next of them. age is the time since the state was last known to be current.
func checkInterval(v *LeaderInfo, age, heartbeatTimeout time.Duration) time.Duration {
	established := v.Addr != "" && (v.Ready || !v.Self)
	if established && age+2*alignedtick.Rest < heartbeatTimeout {
		return alignedtick.Rest
	}
	return contactInterval
}

func (r *Replica) errCatchingUp() error {
	if why := r.fresh.whyBelowFloor.Load(); why != nil && r.belowFloor() {
		return fmt.Errorf("%w: the format level of partition %q has not risen to %d yet: %s", contract.ErrNotReady, r.name, formatlevel.Floor, *why)
	}
	return fmt.Errorf("%w: partition %q has not caught up with a leader since the node started: retry, or use another node", contract.ErrNotReady, r.name)
}

// awaitState waits for up to timeout until the partition's state meets a condition.
func (r *Replica) awaitState(ctx context.Context, timeout time.Duration, met func() bool) error {
	if met() {
		return nil
	}
	deadline := time.Now().Add(timeout)
	for pause := time.Millisecond; !met(); pause = min(2*pause, 5*catchUpInterval) {
		if err := r.inService(); err != nil {
			return err
		}
		if time.Now().After(deadline) {
			if r.leaderInfo.Load().Addr == "" {
				return contract.ErrNoLeader
			}
			return fmt.Errorf("%w: partition %q lags behind its leader: retry, or use another node", contract.ErrNotReady, r.name)
		}
		select {
		case <-time.After(pause):
		case <-r.stopped:
			return contract.ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// readable returns nil if the local state may be served without asking the leader. It waits only briefly, and only if
// a leader is known.
func (r *Replica) readable(ctx context.Context) error {
	if err := r.inService(); err != nil || r.fresh.caughtUp.Load() {
		return err
	}
	if r.leaderInfo.Load().Addr == "" || r.awaitState(ctx, shortWait, r.fresh.caughtUp.Load) != nil {
		return r.errCatchingUp()
	}
	return nil
}

// inService returns nil unless the partition's state must not be used for any request, in which case the error wraps
// contract.ErrNotReady. Every request for data calls it, so it must not block.
func (r *Replica) inService() error {
	if reason := r.quarantined.Load(); reason != nil {
		return fmt.Errorf("%w: partition %q is %s: use another node", contract.ErrNotReady, r.name, *reason)
	}
	if r.failure.Load() != nil {
		return fmt.Errorf("%w: partition %q has failed: use another node", contract.ErrNotReady, r.name)
	}
	return nil
}

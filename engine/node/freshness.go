// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/readiness"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	catchUpInterval = 10 * time.Millisecond
	contactInterval = 100 * time.Millisecond
	// briefWait is how long a request waits if it should fail quickly, but not just before the node could serve it.
	briefWait = time.Second
)

// freshness is what a partition knows about the age of its state. After a restart the state machine holds the last
// snapshot, or nothing, until a leader reports which log entries are committed.
type freshness struct {
	applied  atomic.Uint64 // the raft index of the last command applied by this process
	caughtUp atomic.Bool   // everything that was committed before the start is applied; never reset
	contact  *readiness.Contact
	current  *readiness.Contact // like contact, but a follower counts only appends whose commit index it has applied

	startedBlank bool // there was no log; set before any request is served

	// What the log entries after the snapshot may do, as found at the start.
	logChangesSettings, logChangesACLs, logEnablesACLs atomic.Bool

	outOfService context.Context // canceled when inService fails
	takeOut      context.CancelFunc
	settingsMu   sync.Mutex // orders the calls of onSettings
}

func (f *freshness) init(cfg *Config) {
	f.contact = readiness.NewContact(cfg.leaderLossTimeout())
	f.current = readiness.NewContact(cfg.leaderLossTimeout())
	f.outOfService, f.takeOut = context.WithCancel(context.Background())
}

// leaderLossTimeout is longer than an election: followers notice a failure within three heartbeat timeouts, and a
// split vote costs up to two election timeouts. The lower bound is for timeouts so short that disk latency dominates.
func (c *Config) leaderLossTimeout() time.Duration {
	return max(3*(c.Timing.HeartbeatTimeout+c.Timing.ElectionTimeout), min(c.RetryWindow, 5*time.Second))
}

// inspectAtStart sees every entry that raft reads. While raft starts, those are all entries after the snapshot.
func (p *partition) inspectAtStart(e *raft.Log) {
	if p.running.Load() != nil || e.Type != raft.LogCommand || p.onSettings == nil {
		return
	}
	effect := kv.EffectOf(e.Data)
	p.fresh.logChangesSettings.CompareAndSwap(false, effect.ChangesSettings)
	p.fresh.logChangesACLs.CompareAndSwap(false, effect.ChangesACLs)
	p.fresh.logEnablesACLs.CompareAndSwap(false, effect.EnablesACLs)
}

// resetInspection is called when a snapshot is restored. At its start raft first reads the last entry, which the
// snapshot may cover.
func (p *partition) resetInspection() {
	if p.running.Load() == nil {
		p.fresh.logChangesSettings.Store(false)
		p.fresh.logChangesACLs.Store(false)
		p.fresh.logEnablesACLs.Store(false)
	}
}

// watchCatchUp returns when the partition has caught up or stops.
func (p *partition) watchCatchUp(log raft.LogStore) {
	var catchUp readiness.CatchUp
	for {
		v := p.view.Load()
		var poll <-chan time.Time
		if v.ready {
			break
		}
		if v.addr != "" && !v.self {
			if catchUp.Done(p.progress(), log) {
				break
			}
			poll = time.After(catchUpInterval)
		}
		select {
		case <-poll:
		case <-v.changed:
		case <-p.ctx.Done():
			return
		}
	}
	p.fresh.caughtUp.Store(true)
	p.publishSettings()
	p.log.Info("caught up with the cluster", "index", p.raft.AppliedIndex())
}

func (p *partition) progress() readiness.Progress {
	heard, snapshot := p.trans.Leader(), p.running.SnapshotPosition()
	return readiness.Progress{
		Term: p.raft.CurrentTerm(), Commit: readiness.Position{Term: heard.Term, Index: heard.Commit},
		Snapshot: readiness.Position{Term: snapshot.Term, Index: snapshot.Index}, Dispatched: p.raft.AppliedIndex(), Applied: p.fresh.applied.Load(),
	}
}

// publishSnapshotSettings activates the settings of the snapshot at the start, unless the log has newer ones.
func (p *partition) publishSnapshotSettings() {
	if s := p.machine.Settings(); p.onSettings != nil && s.Index > 0 && !p.fresh.logChangesSettings.Load() {
		p.onSettings(s)
	}
}

// publishSettings activates the settings of the state machine. Until the partition has caught up they may be older
// than the cached ones, which stay active.
func (p *partition) publishSettings() {
	p.fresh.settingsMu.Lock()
	defer p.fresh.settingsMu.Unlock()
	if p.onSettings != nil && p.fresh.caughtUp.Load() {
		p.onSettings(p.machine.Settings())
	}
}

// watchContact tracks the contact with the leader until the partition stops. It does not depend on raft's main loop,
// which cannot make an isolated leader step down while its disk hangs.
func (p *partition) watchContact() {
	tick := time.NewTicker(contactInterval)
	defer tick.Stop()
	var lag readiness.Lag
	for previous := new(leaderView); p.inService() == nil; {
		v := p.view.Load()
		var at time.Time
		switch {
		case v.addr == "":
		case !v.sameLeader(previous):
			at = time.Now()
		case v.self:
			at = p.trans.LeaseStart(v.term)
		case !p.stalled(): // heartbeats arrive even while no entry can be stored
			at = p.raft.LastContact()
		}
		p.fresh.contact.Update(at)
		if !at.IsZero() && !v.self && v.sameLeader(previous) {
			at = lag.CurrentAsOf(p.trans.LastCommit(), p.running.Applied())
		}
		p.fresh.current.Update(at)
		previous = v
		select {
		case <-tick.C:
		case <-v.changed:
		case <-p.ctx.Done():
			if p.inService() == nil {
				return
			}
		}
	}
	p.fresh.takeOut()
}

func (p *partition) errCatchingUp() error {
	return fmt.Errorf("%w: partition %q has not caught up with a leader since the node started: retry, or use another node", contract.ErrNotReady, p.name)
}

// awaitState waits for up to timeout until the partition's state meets a condition.
func (p *partition) awaitState(ctx context.Context, timeout time.Duration, met func() bool) error {
	if met() {
		return nil
	}
	deadline := time.Now().Add(timeout)
	for pause := time.Millisecond; !met(); pause = min(2*pause, 5*catchUpInterval) {
		if err := p.inService(); err != nil {
			return err
		}
		if time.Now().After(deadline) {
			if p.view.Load().addr == "" {
				return contract.ErrNoLeader
			}
			return fmt.Errorf("%w: partition %q lags behind its leader: retry, or use another node", contract.ErrNotReady, p.name)
		}
		select {
		case <-time.After(pause):
		case <-p.stopped:
			return contract.ErrStopping
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// readable returns nil if the local state may be served without asking the leader. It waits only briefly, and only if
// a leader is known.
func (p *partition) readable(ctx context.Context) error {
	if err := p.inService(); err != nil || p.fresh.caughtUp.Load() {
		return err
	}
	if p.view.Load().addr == "" || p.awaitState(ctx, briefWait, p.fresh.caughtUp.Load) != nil {
		return p.errCatchingUp()
	}
	return nil
}

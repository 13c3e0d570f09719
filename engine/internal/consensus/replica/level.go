// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// No request is served below formatlevel.Floor. A leader raises older data to it before it is ready, and a follower has not caught up
// before it has applied that. Features therefore see a lower level only while the log is replayed.

// floorRetry is the interval at which a server repeats its attempt at the raise.
const floorRetry = time.Second

func (r *Replica) belowFloor() bool { return r.machine.Level() < formatlevel.Floor }

// raiseToFloor does nothing unless the state is below the floor. The caller has applied the entries of earlier terms. After a
// crash, it is simply repeated.
func (r *Replica) raiseToFloor(ctx context.Context, leads bool) error {
	if !r.belowFloor() {
		return nil
	}
	if err := r.peers.AllowFloor(ctx); err != nil || !r.belowFloor() {
		return err
	}
	raise := kv.Command{Op: kv.OpLevel, Index: formatlevel.Floor}
	if !leads { // a leader of the previous release does not raise the level by itself
		_, err := r.Apply(ctx, raise)
		return err
	}
	from := r.machine.Level()
	if err := r.Propose(ctx, raise); err != nil {
		return err
	}
	r.log.Info("raised the format level to the lowest that this release serves", "from", from, "level", formatlevel.Floor)
	return nil
}

// reachFloor calls raiseToFloor, and reports whether it has succeeded. It keeps the cause of a failure for Ready, and logs a new one.
func (r *Replica) reachFloor(leads bool) bool {
	err := r.raiseToFloor(r.ctx, leads)
	if err == nil || r.ctx.Err() != nil {
		return err == nil
	}
	why := err.Error()
	if was := r.fresh.whyBelowFloor.Swap(&why); was == nil || *was != why {
		r.log.Warn("this server serves nothing until the format level has risen", "level", r.machine.Level(), "needed", formatlevel.Floor, "because", why)
	}
	return false
}

// requireLevel returns an error unless the cluster has the floor, and the level of op. Levels only rise, so the local state is enough
// to allow an operation. To refuse one, it must be as recent as the leader's.
func (r *Replica) requireLevel(ctx context.Context, op kv.Op, c contract.Consistency) error {
	needed := max(op.Level(), formatlevel.Floor)
	if op == kv.OpLevel || max(r.machine.Level(), r.leaderLevel.Load()) >= needed {
		return nil
	}
	if c == contract.Stale {
		return contract.RequireLevel(r.machine.Level(), needed)
	}
	start := time.Now()
	err := r.OnLeader(ctx, func(feature.Leader) error { return nil }, func(ctx context.Context, leader peernet.Peer) error {
		level, err := r.peers.LeaderLevel(ctx, leader)
		if err == nil {
			r.leaderLevel.Store(level)
		}
		return err
	})
	if err != nil || r.leaderLevel.Load() >= needed {
		return err
	}
	isCurrent := func() bool { return r.machine.Level() >= needed || r.fresh.caughtUp.Load() }
	if err := r.awaitState(ctx, r.opts.RetryWindow-time.Since(start), isCurrent); err != nil {
		return err
	}
	return contract.RequireLevel(r.machine.Level(), needed)
}

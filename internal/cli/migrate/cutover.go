// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"context"
	"errors"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// The reasons for which a cutover is refused.
var (
	ErrUnfenced  = errors.New("Consul still accepts writes") //nolint:staticcheck // it starts with a name
	ErrHeldLocks = errors.New("the source has locks, which a client could acquire again in the target")
)

const cutoverRefused = "the cutover was refused"

// moveRefusal returns an error if a migration would interfere with a move.
func (r *runner) moveRefusal() error {
	for _, cluster := range []*Info{&r.from, &r.to} {
		if phase := cluster.Move.Phase; phase.Active() && !r.moving && !r.DryRun {
			return &problem.Cause{What: refused, Why: fmt.Sprintf("a move is in the phase %q", phase), Next: "Run holdfast migrate -status for its next step."}
		}
	}
	return nil
}

// unseal makes a Consul cluster with the fence of a move readable for a dry run. It refuses any other migration with an outage.
func (r *runner) unseal(ctx context.Context) error {
	sealed, isConsul := r.source.(*consul)
	if !isConsul {
		sealed, isConsul = r.target.(*consul)
	}
	switch {
	case !isConsul || r.moving || (!r.from.Sealed && !r.to.Sealed):
		return nil
	case r.DryRun:
		return sealed.freeze(ctx)
	}
	return &problem.Cause{What: refused, Why: "Consul refuses reads", Next: "Replace the fence on each server of Consul with " + WriteFence + ", and reload them."}
}

// lockRefusal returns an error if the last pass found a lock that could get a second holder.
func (r *runner) lockRefusal() error {
	locks := r.lastKeys.locks
	if len(locks) == 0 || r.AllowHeldLocks || r.from.Product == File {
		return nil
	}
	return &problem.Cause{
		What: cutoverRefused, Err: ErrHeldLocks,
		Why:  fmt.Sprintf("%v (%d), such as %.80q of node %.80q", ErrHeldLocks, len(locks), locks[0].Key, locks[0].Node),
		Next: "Stop their holders, and run the command again. If they have stopped, use -allow-held-locks. To keep them running, start with holdfast migrate -prepare instead.",
	}
}

// fenceRefusal returns an error if the source is a Consul cluster that clients can write to.
func (r *runner) fenceRefusal(ctx context.Context) error {
	fleet, isConsul := FleetOf(r.source)
	if !isConsul || r.AllowUnfenced {
		return nil
	}
	fence, err := fleet.Fence(ctx)
	if err != nil || fence.Complete() {
		return err
	}
	return &problem.Cause{
		What: cutoverRefused, Err: ErrUnfenced, Why: fmt.Sprintf("%v, which would be lost: %s", ErrUnfenced, fence.Gaps()),
		Next: "Add " + WriteFence + " to each server of Consul, reload them, and run the command again. If all writers have stopped, -allow-unfenced skips this check.",
	}
}

// reopenConsul raises the index of a Consul target above the source's, and lifts its fence.
func (r *runner) reopenConsul(ctx context.Context) error {
	fleet, isConsul := FleetOf(r.target)
	if !isConsul || r.from.Product != Holdfast {
		return nil
	}
	fence, err := fleet.Fence(ctx)
	if err != nil {
		return err
	}
	if err := r.raiseIndex(ctx, fence.Complete()); err != nil || !fence.Any() {
		return err
	}
	r.progress("Reloading the servers of Consul to lift the fence")
	fence, err = fleet.Lift(ctx)
	if err != nil || fence.Remains() == "" {
		return err
	}
	return &problem.Cause{What: refused, Why: "Consul is still fenced: " + fence.Remains(), Next: "Remove the fence from the configuration of each server of Consul, and run the command again."}
}

// raiseIndex lets the changes in a Consul target wake the watchers that have an index of the source.
func (r *runner) raiseIndex(ctx context.Context, fenced bool) error {
	target, isConsul := r.target.(*consul)
	if !isConsul {
		return nil
	}
	warning, err := target.raiseIndex(ctx, r.source.Index(), fenced)
	if warning != "" {
		r.remarks = append(r.remarks, warning)
	}
	return err
}

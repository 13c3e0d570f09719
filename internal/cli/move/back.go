// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// SwitchBack makes Consul serve the fleet.
func (m *Mover) SwitchBack(ctx context.Context) error {
	if err := m.require(migrateproto.Preparing, migrateproto.Switching, migrateproto.Switched, migrateproto.Returning); err != nil {
		return err
	}
	if m.move.Phase.ServedByConsul() {
		return m.cancel(ctx)
	}
	m.back = true
	if err := m.startBack(ctx); err != nil {
		return err
	}
	start, served := time.Now(), m.move.Phase == migrateproto.Switched
	returning := &migrateproto.Step{To: migrateproto.Returning}
	if served { // a process that resumes then compares Consul with its present state
		returning.Received = m.consul.Index()
	}
	if err := m.step(ctx, returning); err != nil {
		return err
	}
	fence, err := m.lift(ctx)
	m.fleet.Thaw()
	if err != nil && served && fence.Complete() { // nothing has changed, so the pause can end
		return errors.Join(err, m.step(ctx, &migrateproto.Step{To: migrateproto.Switched}))
	}
	if err != nil {
		return err
	}
	m.options.Progress("Consul accepts writes. Copying the changes and the locks")
	// The locks are held before the copy, against clients that reach Consul directly, and again after it, when they are final.
	for _, step := range []func(context.Context) error{m.holdLocksEarly, m.copy.Equalize} {
		if err := m.persist(ctx, step); err != nil {
			return err
		}
	}
	if err := m.stepAfter(ctx, &migrateproto.Step{To: migrateproto.Preparing}, m.holdLocks); err != nil {
		return err
	}
	m.pause = time.Since(start)
	return nil
}

// cancel ends a switch that has not opened Holdfast. The step comes first, so that no other process can open it any more.
func (m *Mover) cancel(ctx context.Context) error {
	m.canceling = true
	if err := m.step(ctx, &migrateproto.Step{To: migrateproto.Preparing}); err != nil {
		return err
	}
	_, err := m.lift(ctx)
	return err
}

// startBack does what needs no pause.
func (m *Mover) startBack(ctx context.Context) error {
	if m.move.Phase == migrateproto.Switched {
		if err := m.checkBack(ctx); err != nil {
			return err
		}
	}
	if err := m.persist(ctx, m.fleet.Freeze); err != nil {
		return err
	}
	if err := m.planBack(ctx); err != nil {
		return err
	}
	return m.persist(ctx, func(ctx context.Context) error {
		if m.move.Phase == migrateproto.Switched { // later, writes are waiting, and the index has been raised
			if err := m.fleet.Settle(ctx, m.options.Progress); err != nil {
				return err
			}
		}
		fence, err := m.fleet.Fence(ctx)
		if err != nil {
			return err
		}
		return m.copy.RaiseIndex(ctx, isClosed(fence))
	})
}

// planBack compares the clusters. What Consul has accepted while Holdfast served is not known to be the later version, so only the
// operator can decide about it.
func (m *Mover) planBack(ctx context.Context) error {
	m.copy = m.newCopyBack()
	if err := m.persist(ctx, m.copy.Plan); err != nil {
		return err
	}
	newer := m.copy.Newer()
	switch {
	case len(newer) == 0 || m.move.Phase != migrateproto.Switched:
		return nil
	case !m.options.Overwrite:
		return refusal(acceptedWrites(newer), "Repeat in Holdfast those that you want to keep. Then add -overwrite, which replaces or deletes them.")
	}
	m.holdfast.Info.Receipt.Index = m.consul.Index()
	m.copy = m.newCopyBack()
	return m.persist(ctx, m.copy.Plan)
}

func acceptedWrites(newer []migrate.Item) string {
	return fmt.Sprintf("Consul has accepted writes that Holdfast lacks (%d), such as of %s %.80q", len(newer), newer[0].Kind, newer[0].Name)
}

// checkBack returns an error unless only client nodes use Consul, and no write from before the switch can still reach it.
func (m *Mover) checkBack(ctx context.Context) error {
	err := m.awaitFleet(ctx, func(ctx context.Context) error { return rest(ctx, fleetPoll) })
	if err == nil {
		err = m.awaitNoCallers(ctx)
	}
	if refused, ok := errors.AsType[*problem.Cause](err); ok {
		refused.Next += " If you do not go back now, put the fence back into the files of Consul's servers."
	}
	return err
}

func (m *Mover) newCopyBack() *migrate.Copy {
	o := m.options
	o.Overwrite, o.Prune = true, true
	return migrate.NewCopy(m.holdfast.Target, &m.holdfast.Info, m.consul.Target, &m.consul.Info, &o, m.unchanged)
}

// isClosed reports whether no client can write to Consul, so that a restore of its own snapshot loses nothing.
func isClosed(fence migrate.Fence) bool { return fence.AtLeader() && stateOf(fence).open == 0 }

// lift lifts the fence, or returns an error.
func (m *Mover) lift(ctx context.Context) (migrate.Fence, error) {
	m.options.Progress("Reloading the servers of Consul to lift the fence")
	fence, err := m.fence(ctx, func(ctx context.Context) (migrate.Fence, error) {
		if err := m.unchanged(ctx); err != nil {
			return nil, err
		}
		return m.fleet.Lift(ctx)
	})
	if err == nil && fence.Remains() != "" {
		err = fenceRefusal(fence, "Consul is still fenced: "+fence.Remains(), removeFence)
	}
	return fence, err
}

// holdLocksEarly omits the delays of keys that Consul lacks. The copy may yet write one, which the end of its delay would delete.
func (m *Mover) holdLocksEarly(ctx context.Context) error {
	return m.hold(ctx, slices.DeleteFunc(slices.Clone(m.copy.Delays()), func(d migrateproto.Delay) bool { return !m.copy.Has(d.Key) }))
}

// holdLocks gives Consul the locks and lock delays that Holdfast had at the last pass.
func (m *Mover) holdLocks(ctx context.Context) error { return m.hold(ctx, m.copy.Delays()) }

func (m *Mover) hold(ctx context.Context, delays []migrateproto.Delay) error {
	if err := m.unchanged(ctx); err != nil {
		return err
	}
	return m.fleet.HoldLocks(ctx, withDelays(m.copy.Sessions(), delays, m.copy.Has), m.holdfast.Info.Receipt)
}

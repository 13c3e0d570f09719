// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	// fenceTime is the part of the expected pause for the reloads of Consul, the sessions and the steps.
	fenceTime = time.Second
	// holdMargin is how much longer than the expected pause nodes hold writes before they try Consul again.
	holdMargin = 2 * time.Second
)

// forward is a copy into Holdfast.
type forward struct {
	*Mover
	locks lockWatch
	took  time.Duration // by the last pass
}

// planForward compares the clusters. The fence must have been inspected.
func (m *Mover) planForward(ctx context.Context) (*forward, error) {
	o := m.options
	if m.move.Returned { // all that Holdfast had was copied back
		o.Overwrite, o.Prune = true, true
	}
	m.copy = migrate.NewCopy(m.consul.Target, &m.consul.Info, m.holdfast.Target, &m.holdfast.Info, &o, m.unchanged)
	if m.sealed {
		if err := m.persist(ctx, m.fleet.Freeze); err != nil {
			return nil, err
		}
	}
	if err := m.persist(ctx, m.copy.Plan); err != nil {
		return nil, err
	}
	f := &forward{Mover: m}
	f.locks.observe(time.Now(), m.copy.Sessions())
	return f, nil
}

// run makes a pass of any kind.
func (f *forward) run(ctx context.Context, pass func(context.Context) error) error {
	return f.persist(ctx, func(ctx context.Context) error {
		start := time.Now()
		if err := pass(ctx); err != nil {
			return err
		}
		f.took = time.Since(start)
		f.locks.observe(time.Now(), f.copy.Sessions())
		return nil
	})
}

// follow rests as long as a pass took, to limit the load on Consul, and makes another.
func (f *forward) follow(ctx context.Context) error {
	if err := rest(ctx, max(f.took, fleetPoll)); err != nil {
		return err
	}
	return f.run(ctx, f.copy.Pass)
}

// expectedPause measures the last copy of a switch.
func (f *forward) expectedPause(ctx context.Context) (time.Duration, error) {
	err := f.run(ctx, func(ctx context.Context) error {
		if err := f.fleet.Freeze(ctx); err != nil {
			return err
		}
		if !f.sealed {
			defer f.fleet.Thaw()
		}
		return f.copy.Rehearse(ctx)
	})
	return f.took + fenceTime, err
}

// Prepare copies Consul's data, and starts the move if necessary. A dry run only compares the clusters.
func (m *Mover) Prepare(ctx context.Context) error {
	if err := m.require(migrateproto.NoMove, migrateproto.Preparing); err != nil {
		return err
	}
	fence, err := m.fence(ctx, m.fleet.Fence)
	if err != nil {
		return err
	}
	if err := m.checkSource(ctx, fence); err != nil {
		return err
	}
	f, err := m.planForward(ctx)
	if err != nil {
		return err
	}
	if m.options.DryRun {
		m.copy.CopyAutopilot(ctx)
		return nil
	}
	if err := f.run(ctx, m.copy.Pass); err != nil {
		return err
	}
	pause, err := f.expectedPause(ctx)
	if err != nil {
		return err
	}
	m.copy.CopyAutopilot(ctx)
	return m.step(ctx, &migrateproto.Step{To: migrateproto.Preparing, Source: m.consul.Info.Name(), Pause: pause})
}

// Switch makes Holdfast serve the fleet.
func (m *Mover) Switch(ctx context.Context) error {
	switch m.move.Phase {
	case migrateproto.Finalized:
		return nil
	case migrateproto.Switched:
		return m.endWatches(ctx)
	case migrateproto.Returning:
		return m.stay(ctx)
	default:
	}
	if err := m.require(migrateproto.Preparing, migrateproto.Switching); err != nil {
		return err
	}
	fence, err := m.fence(ctx, m.fleet.Fence)
	if err != nil {
		return err
	}
	if err := fence.Unknown(); err != nil {
		return refusal(fmt.Sprintf("a server of Consul cannot be fenced: %v", err), startServer)
	}
	switch {
	case !fence.Any():
		if err := m.checkSource(ctx, fence); err != nil {
			return err
		}
	case m.move.Phase == migrateproto.Preparing && !fence.AtLeader(): // Consul still serves, so the checks must not be skipped
		return refusal("some servers of Consul have applied the fence before the switch", removeFence+" Then run "+backCommand+", and start again.")
	}
	f, err := m.planForward(ctx)
	if err != nil {
		return err
	}
	if err := f.run(ctx, m.copy.Pass); err != nil {
		return err
	}
	expected := m.move.Pause
	switch {
	case !fence.Any():
		expected, err = f.check(ctx, fence)
	case m.move.Phase == migrateproto.Preparing: // requests may be failing already
		err = m.awaitFleet(ctx, f.follow)
	}
	if err != nil {
		return err
	}
	start := time.Now()
	hold := min(expected+holdMargin, migrateproto.MoveWait)
	if err := m.step(ctx, &migrateproto.Step{To: migrateproto.Switching, Hold: hold, Pause: expected}); err != nil {
		return err
	}
	if err := f.enforce(ctx); err != nil {
		return err
	}
	if err := f.open(ctx, start); err != nil {
		return err
	}
	return m.endWatches(ctx)
}

// check returns the expected pause, or an error if the fleet is not ready for it.
func (f *forward) check(ctx context.Context, fence migrate.Fence) (time.Duration, error) {
	if err := f.awaitFleet(ctx, f.follow); err != nil {
		return 0, err
	}
	if err := f.observe(ctx, fence); err != nil {
		return 0, err
	}
	pause, err := f.expectedPause(ctx)
	if err != nil {
		return 0, err
	}
	if s := outlasted(f.copy.Sessions(), pause); s != nil {
		why := fmt.Sprintf("writes would pause for about %v, which is more than half the TTL of %s of session %s %.80q on node %s", pause.Round(time.Millisecond), s.TTL, s.ID, s.Name, s.Node)
		return 0, refusal(why, "Raise the TTL of that client or stop it, or delete keys that are no longer used.")
	}
	return pause, f.awaitFleet(ctx, f.follow) // again, because a machine may have failed or joined since
}

// observe looks for the clients of Consul's servers. Meanwhile it follows Consul, until the delay of any lock that was lost earlier
// has passed.
func (f *forward) observe(ctx context.Context, fence migrate.Fence) error {
	wait := max(f.locks.blind(time.Now()), callerWindow)
	f.options.Progress("Following Consul for %v, to find its lock delays and the clients of its servers", wait.Round(time.Second))
	end := time.Now().Add(wait)
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error {
		callers, err := fence.Callers(ctx, wait)
		return cmp.Or(err, callersRefusal(callers))
	})
	group.Go(func() error {
		for time.Now().Before(end) || f.locks.blind(time.Now()) > 0 {
			if err := f.follow(ctx); err != nil {
				return err
			}
		}
		return nil
	})
	return group.Wait()
}

// enforce fences Consul. If no server has the fence in its configuration, it ends the pause.
func (f *forward) enforce(ctx context.Context) error {
	f.options.Progress("Reloading the servers of Consul to fence them")
	fence, err := f.fence(ctx, f.fleet.Enforce)
	if err != nil || fence.Enforced() {
		return err
	}
	if !fence.Any() {
		if err := f.step(ctx, &migrateproto.Step{To: migrateproto.Preparing}); err != nil {
			return err
		}
	}
	return notEnforced(fence)
}

// notEnforced is the refusal of a fence that is not enforced.
func notEnforced(fence migrate.Fence) error {
	why := fence.Gaps()
	if names := fence.Unsealed(); len(names) > 0 {
		why = "the fence lacks read_rate = 0 on " + strings.Join(names, ", ") + ", so its clients would get old data"
	}
	return fenceRefusal(fence, why, advise(migrateproto.Switching, true, stateOf(fence)).before)
}

// open copies the last changes and the sessions, and opens Holdfast.
func (f *forward) open(ctx context.Context, start time.Time) error {
	f.options.Progress("Consul is fenced. Copying the last changes and the sessions")
	err := f.persist(ctx, func(ctx context.Context) error {
		if err := f.fleet.FreezeAll(ctx); err != nil {
			return err
		}
		if err := f.copy.Equalize(ctx); err != nil {
			return err
		}
		now, sessions := time.Now(), f.copy.Sessions()
		f.locks.observe(now, sessions)
		if err := f.copy.PutSessions(ctx, withDelays(sessions, f.locks.delays(now, f.copy.Freed()), f.copy.Has)); err != nil {
			return err
		}
		fence, err := f.fleet.Fence(ctx)
		if err == nil && stateOf(fence).open > 0 { // one that has died since has the fence in its configuration
			return refusal("the fence was lifted during the copy: "+fence.Gaps(), addFence+" Then run the command again.")
		}
		return err
	})
	if err != nil {
		return err
	}
	if err := f.step(ctx, &migrateproto.Step{To: migrateproto.Switched, Pause: time.Since(start), Complete: f.copy.Completion()}); err != nil {
		return err
	}
	f.pause = time.Since(start)
	return nil
}

// endWatches ends the watches that clients of a fenced Consul began earlier, which would never see a change or an error.
func (m *Mover) endWatches(ctx context.Context) error {
	err := m.persist(ctx, func(ctx context.Context) error {
		if err := m.fleet.Settle(ctx, m.options.Progress); err != nil {
			return err
		}
		fence, err := m.fleet.Fence(ctx)
		if err != nil || stateOf(fence).open > 0 { // the status then asks for the fence
			return err
		}
		if err := fence.CheckLeader(); err != nil {
			return err
		}
		return m.fleet.EndWatches(ctx, m.unchanged)
	})
	if err != nil {
		return &problem.Cause{What: "Holdfast serves, but the watches on Consul were not ended", Why: err.Error(), Next: "Run the command again.", Err: err}
	}
	return nil
}

// stay abandons an interrupted way back. Holdfast's data has not changed since it began, but Consul's may have.
func (m *Mover) stay(ctx context.Context) error {
	if err := m.step(ctx, &migrateproto.Step{To: migrateproto.Returning}); err != nil { // stops the process that began it
		return err
	}
	fence, err := m.fence(ctx, m.fleet.Enforce)
	if err != nil {
		return err
	}
	if !fence.Enforced() {
		return notEnforced(fence)
	}
	back := m.newCopyBack()
	err = m.persist(ctx, func(ctx context.Context) error {
		if err := m.fleet.Freeze(ctx); err != nil {
			return err
		}
		return back.Compare(ctx)
	})
	if err != nil {
		return err
	}
	if newer := back.Newer(); len(newer) > 0 {
		return refusal(acceptedWrites(newer), removeFence+" Then complete the way back, and switch again.")
	}
	if err := m.step(ctx, &migrateproto.Step{To: migrateproto.Switched, Received: m.consul.Index()}); err != nil {
		return err
	}
	return m.endWatches(ctx)
}

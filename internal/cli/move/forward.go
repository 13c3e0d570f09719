// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package move

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/migrate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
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

// startForward compares the clusters, and makes the first pass.
func (m *Mover) startForward(ctx context.Context) (*forward, error) {
	o := m.Copy
	if m.move.Returned { // all that Holdfast had was copied back
		o.Overwrite, o.Prune = true, true
	}
	m.copy = migrate.NewCopy(m.consul.Target, &m.consul.Info, m.holdfast.Target, &m.holdfast.Info, &o, m.unchanged)
	if err := m.persist(ctx, m.copy.Plan); err != nil {
		return nil, err
	}
	f := &forward{Mover: m}
	f.locks.observe(time.Now(), m.copy.Sessions())
	return f, f.run(ctx, m.copy.Pass)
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
	err := f.run(ctx, f.copy.Rehearse)
	return f.took + fenceTime, err
}

// Prepare copies Consul's data, and starts the move if necessary.
func (m *Mover) Prepare(ctx context.Context) error {
	if err := m.require(migrateproto.NoMove, migrateproto.Preparing); err != nil {
		return err
	}
	f, err := m.startForward(ctx)
	if err != nil {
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
	case migrateproto.Switched, migrateproto.Finalized:
		return nil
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
	f, err := m.startForward(ctx)
	if err != nil {
		return err
	}
	expected := m.move.Pause
	switch {
	case !fence.Any():
		expected, err = f.check(ctx)
	case m.move.Phase == migrateproto.Preparing: // writes may be waiting already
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
	return f.open(ctx, start)
}

// check returns the expected pause, or an error if the fleet is not ready for it.
func (f *forward) check(ctx context.Context) (time.Duration, error) {
	if err := f.awaitFleet(ctx, f.follow); err != nil {
		return 0, err
	}
	if wait := f.locks.blind(time.Now()); wait > 0 {
		f.Copy.Progress("Following Consul for %v, until the delay of any lock that was lost earlier has passed", wait.Round(time.Second))
	}
	for f.locks.blind(time.Now()) > 0 {
		if err := f.follow(ctx); err != nil {
			return 0, err
		}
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

// enforce fences Consul. If no server has the fence in its configuration, it ends the pause.
func (f *forward) enforce(ctx context.Context) error {
	f.Copy.Progress("Reloading the servers of Consul to fence them")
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
	return fenceRefusal(fence, fence.Gaps(), advise(migrateproto.Switching, true, stateOf(fence)).before)
}

// open copies the last changes and the sessions, and opens Holdfast.
func (f *forward) open(ctx context.Context, start time.Time) error {
	f.Copy.Progress("Consul is fenced. Copying the last changes and the sessions")
	err := f.persist(ctx, func(ctx context.Context) error {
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

// stay abandons an interrupted way back. Holdfast's data has not changed since it began.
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
	err = m.persist(ctx, func(ctx context.Context) error { // to learn Consul's index
		if _, err := m.consul.KeyIndex(ctx); err != nil {
			return err
		}
		_, err := m.consul.Tables(ctx)
		return err
	})
	if err != nil {
		return err
	}
	return m.step(ctx, &migrateproto.Step{To: migrateproto.Switched, Received: m.consul.Index()})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// putSpecs sends every node its spec concurrently, and starts stopped engines.
func (w *Apply) putSpecs(ctx context.Context, machines map[string]platform.Machine) error {
	return each(ctx, w.active(), w.specSender(ctx, machines))
}

// specSender returns a function that sends a node its spec. All its calls together recreate at most one lost store.
func (w *Apply) specSender(ctx context.Context, machines map[string]platform.Machine) func(context.Context, string) error {
	recreated, lost := w.lostStores(ctx, machines)
	localities := w.localities(ctx)
	awaitSetup := w.awaitsSetup(ctx)
	return func(ctx context.Context, name string) error {
		if err := lost[name]; err != nil {
			return err
		}
		return w.putSpec(ctx, name, machines, name == recreated, awaitSetup, localities[name])
	}
}

// each calls do for the named nodes concurrently, so that a failing node does not hold up the others.
func each(ctx context.Context, names []string, do func(context.Context, string) error) error {
	errs := make([]error, len(names))
	var wg sync.WaitGroup
	for i, name := range names {
		wg.Go(func() { errs[i] = do(ctx, name) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// nodeSpecs returns the specs of those of the named nodes that have a machine.
func (w *Apply) nodeSpecs(names []string) map[string]*agentapi.Spec {
	all := map[string]*agentapi.Spec{}
	for _, name := range names {
		if s, ok := w.nodeSpec(name, w.made); ok {
			all[name] = s
		}
	}
	return all
}

// putSpec sends one node its spec. If recreated is true, the agent may recreate a lost store.
func (w *Apply) putSpec(ctx context.Context, name string, machines map[string]platform.Machine, recreated, awaitSetup bool, locality string) error {
	spec, ok := w.nodeSpec(name, machines)
	if !ok {
		return fmt.Errorf("node %s: the platform returned no machine with %d stores for it", name, len(w.Want.Stores))
	}
	spec.New, spec.ReplaceLost, spec.AwaitSetup = w.First, recreated, awaitSetup
	spec.DefaultLocality = locality
	agent := w.Platform.Node(name).Agent()
	if err := w.awaitIdle(ctx, name); err != nil {
		return err
	}
	if err := w.upload(ctx, spec); err != nil {
		return err
	}
	if err := w.soakAfterStart(ctx, name); err != nil {
		return err
	}
	var res agentapi.SpecResult
	err := w.retryUnreachable(ctx, func() (err error) {
		res, err = agent.PutSpec(ctx, spec, w.Secrets)
		return err
	})
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	switch {
	case firstSpec(res.Changes) && w.First:
		w.Step("node %s: spec: initial", name)
	case firstSpec(res.Changes):
		w.Step("%s", plan.Joins(w.Want, name))
	default:
		for _, line := range plan.Changes(res.Changes) {
			w.Step("node %s: spec: %s", name, line)
		}
	}
	st, err := w.status(ctx, agent)
	if err != nil {
		return fmt.Errorf("node %s: %w", name, err)
	}
	if spec.TLS != nil && st.PKI == nil && st.Engine.State == agentapi.EngineFailed {
		return nil // the engine cannot start yet: recoverCA sends the specs before the certificates
	}
	// While the agent is converging, a missing engine does not count as failed.
	if s := st.Engine.State; s == agentapi.EngineStopped || s == agentapi.EngineFailed && st.Converging == nil {
		w.Step("%s (it was %s)", plan.StartsEngine(name), s)
		if _, err := agent.Start(ctx); err != nil {
			return fmt.Errorf("node %s: start engine: %w", name, err)
		}
	}
	return nil
}

// awaitAllIdle waits until all agents are idle.
func (w *Apply) awaitAllIdle(ctx context.Context) error { return each(ctx, w.active(), w.awaitIdle) }

// awaitIdle waits until an agent has finished the work that an earlier request started.
func (w *Apply) awaitIdle(ctx context.Context, name string) error {
	agent := w.cluster().Node(name).Agent()
	tick := time.NewTicker(w.pollInterval())
	defer tick.Stop()
	var last *agentapi.Converging
	for {
		st, err := w.status(ctx, agent)
		switch {
		case err != nil && ctx.Err() != nil && last != nil: // a canceled request reveals nothing about the agent
			return fmt.Errorf("node %s: %w: %w", name, busy(last), context.Cause(ctx))
		case err != nil:
			return fmt.Errorf("node %s: %w", name, err)
		}
		last = st.Converging
		if st.Converging == nil {
			return nil
		}
		w.reportProgress(name, st.Converging)
		select {
		case <-ctx.Done():
			return fmt.Errorf("node %s: %w: %w", name, busy(st.Converging), context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// status returns an agent's status, retrying while the agent is unreachable.
func (w *Apply) status(ctx context.Context, agent *agentapi.Client) (st agentapi.Status, err error) {
	err = w.retryUnreachable(ctx, func() (err error) {
		st, err = agent.Status(ctx)
		return err
	})
	return st, err
}

// retryUnreachable calls the function ask, and retries while the agent is unreachable until the grace period expires. The
// function must be idempotent.
//
// Unless it timed out, the first attempt is retried even after the grace period: this process may have been suspended, and an
// agent closes a connection on which no request arrives.
func (w *Apply) retryUnreachable(ctx context.Context, ask func() error) error {
	start := time.Now()
	for first := true; ; first = false {
		err := ask()
		if !errors.Is(err, problem.ErrAgentUnreachable) || ctx.Err() != nil {
			return err
		}
		brokeOnce := first && !errors.Is(err, context.DeadlineExceeded)
		if !brokeOnce && time.Since(start) >= w.gracePeriod(err) {
			return err
		}
		if !retry.Sleep(ctx, w.pollInterval()) {
			return err
		}
	}
}

// busy returns an error that describes the agent's current operation.
func busy(c *agentapi.Converging) error {
	if c.Doing == (agentapi.Operation{}) {
		return errors.New("the agent is busy")
	}
	return fmt.Errorf("the agent is busy: %s", c.Doing)
}

// firstSpec reports whether the changes are those of a node that had no spec, in which case the version changes from
// empty.
func firstSpec(all []agentapi.Change) bool {
	return slices.ContainsFunc(all, func(c agentapi.Change) bool { return c.Attribute == "version" && c.From == "" })
}

// localities returns the default locality of each server, from its zone.
func (w *Apply) localities(ctx context.Context) map[string]string {
	placed := w.Want
	if len(placed.Unplaced()) > 0 {
		// Without the zones, the agents keep their previous localities, and the next apply tries again.
		zones, _ := platform.PlacesOf(ctx, w.Platform, w.Want.Platform(w.ID, w.Binary, w.Known))
		placed = placed.WithZones(zones)
	}
	all := map[string]string{}
	for _, name := range placed.Servers() {
		all[name] = placed.ZoneLocality(name)
	}
	return all
}

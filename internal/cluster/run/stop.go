// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// machines creates or updates machines, disks and agents. Machines are stopped or replaced one at a time, while the
// others serve. A replaced node must be healthy again before the next one is stopped.
func (w *Apply) machines(ctx context.Context) (map[string]platform.Machine, error) {
	asked := w.Want.Platform(w.ID, w.Binary, w.Known)
	asked.Ownership = cmp.Or(w.Ownership, w.changedOwnership)
	for i, n := range asked.Nodes {
		asked.Nodes[i].ReplacesStore = w.Plan.Of(plan.KindReplaceStore).Allows(plan.Replaces(n.Name))
	}
	tell := func(line string) { w.Step("%s", line) }
	if p, ok := w.Platform.(platform.Stopper); ok {
		if err := step.Run(ctx, w.stops(p, asked, tell), w.steps()); err != nil {
			return nil, err
		}
	}
	return w.Platform.Ensure(ctx, asked, tell)
}

// clean deletes the nodes' previous disks, now that all nodes are full members without them.
func (w *Apply) clean(ctx context.Context) error {
	p, ok := w.Platform.(platform.Cleaner)
	if !ok {
		return nil
	}
	return p.Clean(ctx, w.Want.Platform(w.ID, w.Binary, w.Known), func(line string) { w.Step("%s", line) })
}

// stops returns a function that yields the next step that stops or replaces a machine.
func (w *Apply) stops(p platform.Stopper, asked platform.Cluster, tell func(string)) func(context.Context) (*step.Step, error) {
	return func(ctx context.Context) (*step.Step, error) {
		left, err := p.Stops(ctx, asked, tell)
		if err != nil || len(left) == 0 {
			return nil, err
		}
		for _, stop := range left { // check all of them first: a new machine gets its spec only before the next stop
			if op := plan.StopOperation(stop); !w.Plan.Allows(op) {
				return nil, plan.Stale(op)
			}
		}
		left = w.reboots.without(left)
		if len(left) == 0 {
			return nil, nil //nolint:nilnil // no step is left
		}
		stop := left[0]
		s := &step.Step{
			Text: plan.StopOperation(stop).String(),
			Do:   func(ctx context.Context) error { return p.Stop(ctx, asked, stop.Node, tell) },
		}
		if !slices.ContainsFunc(w.Want.Names(), func(n string) bool { return n != stop.Node && w.Want.Nodes[n].Voter }) {
			return s, nil // no other voter could serve meanwhile
		}
		w.Step("node %s: its machine will be stopped; the others must serve without it", stop.Node)
		s.Precondition = gate(w, plan.MayStop, stop.Node)
		if stop.Replaces {
			w.stopEngineFirst(s, stop.Node)
		}
		return w.drainFirst(s, w.Platform, stop.Node), w.ensureOthers(ctx, asked, stop)
	}
}

// ensureOthers sets up all nodes except the one that is about to be stopped, so that nodes on replaced machines rejoin
// first. Only agents without a spec get one. Other spec changes are applied later.
func (w *Apply) ensureOthers(ctx context.Context, asked platform.Cluster, stop platform.Stop) error {
	asked.Nodes = slices.DeleteFunc(slices.Clone(asked.Nodes), func(n platform.Node) bool { return n.Name == stop.Node })
	machines, err := w.Platform.Ensure(ctx, asked, func(line string) { w.Step("%s", line) })
	if err != nil {
		return err
	}
	machines = maps.Clone(machines)
	machines[stop.Node] = platform.Machine{Name: stop.Node, Address: stop.Address} // the other nodes' specs need its address
	each := func(do func(name string, agent *agentapi.Client) error) error {
		errs := make([]error, len(asked.Nodes))
		var wg sync.WaitGroup
		for i, n := range asked.Nodes {
			wg.Go(func() { errs[i] = do(n.Name, w.Platform.Node(n.Name).Agent()) })
		}
		wg.Wait()
		return errors.Join(errs...)
	}
	rest := func(name string, agent *agentapi.Client) error { return w.awaitIdle(ctx, name, agent) }
	if err := each(rest); err != nil {
		return err
	}
	if err := w.certify(ctx); err != nil {
		return err
	}
	err = each(func(name string, agent *agentapi.Client) error {
		if st, err := w.status(ctx, agent); err != nil || st.Spec != nil {
			return err
		}
		return w.putSpec(ctx, name, machines, false, w.awaitsSetup(ctx), w.localities(ctx)[name])
	})
	if err != nil {
		return err
	}
	return each(rest)
}

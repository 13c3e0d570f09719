// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// machines creates or updates machines, disks and agents. Servers are stopped or replaced one at a time, and client nodes
// in batches, while the others serve. A replaced node must be healthy again before the next one is stopped.
func (w *Apply) machines(ctx context.Context) (map[string]platform.Machine, error) {
	if p, ok := w.Platform.(platform.Stopper); ok && !w.members.leaverDown {
		if err := step.Run(ctx, w.stops(p), w.steps()); err != nil {
			return nil, err
		}
	}
	return w.ensure(ctx)
}

// request returns what the apply requests from the platform.
func (w *Apply) request() platform.Cluster {
	c := w.Want.Platform(w.ID, w.Binary, w.Known)
	c.Ownership = cmp.Or(w.Ownership, w.changedOwnership)
	for i, n := range c.Nodes {
		c.Nodes[i].ReplacesStore = w.Plan.Of(plan.KindReplaceStore).Allows(plan.Replaces(n.Name))
		c.Nodes[i].Skip = w.members.whyUnavailable(n.Name) != nil
	}
	return c
}

// report reports a platform's progress.
func (w *Apply) report(line string) { w.Step("%s", line) }

// ensure sets up the available machines, except those of the named nodes.
func (w *Apply) ensure(ctx context.Context, except ...string) (machines map[string]platform.Machine, err error) {
	err = w.onAvailable(ctx, func(c platform.Cluster) (err error) {
		c.Nodes = slices.DeleteFunc(c.Nodes, func(n platform.Node) bool { return slices.Contains(except, n.Name) })
		machines, err = w.Platform.Ensure(ctx, c, w.report)
		return err
	})
	return machines, err
}

// clean deletes the nodes' previous disks, now that all nodes are full members without them.
func (w *Apply) clean(ctx context.Context) error {
	p, ok := w.Platform.(platform.Cleaner)
	if !ok || len(w.Skipped()) > 0 {
		return nil
	}
	return p.Clean(ctx, w.Want.Platform(w.ID, w.Binary, w.Known), func(line string) { w.Step("%s", line) })
}

// stops returns a function that yields the next step that stops or replaces a machine.
func (w *Apply) stops(p platform.Stopper) func(context.Context) (*step.Step, error) {
	var clientsDone []string
	return func(ctx context.Context) (*step.Step, error) {
		var left []platform.Stop
		err := w.onAvailable(ctx, func(c platform.Cluster) (err error) {
			left, err = p.Stops(ctx, c, w.report)
			return err
		})
		if err != nil || len(left) == 0 {
			return nil, err
		}
		for _, stop := range left { // check all of them first: a new machine gets its spec only before the next stop
			op := plan.StopOperation(stop)
			if !w.Plan.Allows(op) {
				return nil, plan.Stale(op)
			}
			if err := w.checkRestart(op); err != nil {
				return nil, err
			}
		}
		left = w.holdReboots(ctx, left)
		if len(left) == 0 {
			return nil, nil // no step is left
		}
		stop := w.nextStop(ctx, left)
		s := &step.Step{
			Text: plan.StopOperation(stop).String(),
			Do: func(ctx context.Context) error {
				if err := w.soakAfterStop(ctx, stop); err != nil {
					return err
				}
				return p.Stop(ctx, w.request(), stop.Node, w.report)
			},
		}
		if w.Want.Pool != nil {
			return s, nil // the pool has decided that it can spare the node
		}
		if w.Want.Nodes[stop.Node].Client {
			batch := w.clientBatch(stop, left, len(clientsDone))
			s = w.stopClients(p, batch, clientsDone)
			clientsDone = append(clientsDone, nodesOf(batch)...)
			return s, w.ensureOthers(ctx, batch...)
		}
		if d := w.withLeaving(); d.Voters() == 1 && d.Nodes[stop.Node].Voter {
			return s, nil // no other voter could serve meanwhile
		}
		w.Step("node %s: its machine will be stopped; the others must serve without it", stop.Node)
		s.Precondition = w.unlessSkipped(plan.MayStop, stop.Node)
		if stop.Replaces {
			w.stopEngineFirst(s, stop.Node)
		}
		w.drainFirst(s, w.Platform, stop.Node)
		w.soakFirst(s, stop.Node, func(n plan.Node) bool { return slices.Contains(nodesOf(left), n.Name) })
		return s, w.ensureOthers(ctx, stop)
	}
}

// soakAfterStop is beginSoak for a machine that is about to be stopped. If it is down, or loses its boot disk, its agent gets the
// record once it is back.
func (w *Apply) soakAfterStop(ctx context.Context, stop platform.Stop) error {
	if w.soaks(stop.Node) && (stop.Replaces || w.stillSilent(ctx, stop.Node)) {
		w.soaking.set(stop.Node, true)
		return nil
	}
	return w.beginSoak(ctx, stop.Node)
}

// clientBatch returns the stop of a client node, and those of others that are made together with it.
func (w *Apply) clientBatch(first platform.Stop, left []platform.Stop, done int) []platform.Stop {
	batch := []platform.Stop{first}
	for _, s := range left {
		if len(batch) < plan.ClientBatch(done) && w.Want.Nodes[s.Node].Client && !slices.Contains(nodesOf(batch), s.Node) {
			batch = append(batch, s)
		}
	}
	return batch
}

// stopClients returns the step that stops the machines of client nodes together. Those of earlier batches must serve again, so
// that a change that breaks them reaches few.
func (w *Apply) stopClients(p platform.Stopper, batch []platform.Stop, earlier []string) *step.Step {
	names := nodesOf(batch)
	var ops plan.Operations
	for _, stop := range batch {
		ops = append(ops, plan.StopOperation(stop))
	}
	areBack := func(nodes []plan.Node, _ string) (why string) {
		for _, n := range nodes {
			excused := slices.Contains(w.members.brokenClients, n.Name) || slices.Contains(names, n.Name)
			if slices.Contains(earlier, n.Name) && !excused && n.Down() {
				why = cmp.Or(why, plan.Serves(nodes, n.Name))
			}
		}
		return why
	}
	stopOne := func(ctx context.Context, name string) error {
		c := w.request() // without the rest of the batch, whose machines the rollback of a failure would start
		c.Nodes = slices.DeleteFunc(c.Nodes, func(n platform.Node) bool { return n.Name != name && slices.Contains(names, n.Name) })
		s := &step.Step{Do: func(ctx context.Context) error { return p.Stop(ctx, c, name, w.report) }}
		if batch[slices.Index(names, name)].Replaces {
			w.stopEngineFirst(s, name)
		}
		return s.Do(ctx)
	}
	return &step.Step{
		Text:         strings.Join(ops.Lines(), "\n"),
		Precondition: gate(w, areBack, ""),
		Do:           func(ctx context.Context) error { return each(ctx, names, stopOne) },
	}
}

func nodesOf(stops []platform.Stop) (names []string) {
	for _, s := range stops {
		names = append(names, s.Node)
	}
	return names
}

// nextStop chooses one of the remaining stops. A machine that is down goes first: the stop may repair it, and no other may
// stop until then. Then come those that were down at the start of the apply, and then the soaking servers.
func (w *Apply) nextStop(ctx context.Context, left []platform.Stop) platform.Stop {
	first := slices.IndexFunc(left, func(s platform.Stop) bool { return w.stillSilent(ctx, s.Node) })
	if first < 0 {
		first = slices.IndexFunc(left, func(s platform.Stop) bool { return slices.Contains(w.members.silent, s.Node) })
	}
	if first < 0 {
		first = slices.IndexFunc(left, func(s platform.Stop) bool {
			return w.soaks(s.Node) && observe.Agents(ctx, w.cluster(), []string{s.Node})[s.Node].Status.Soaking
		})
	}
	return left[max(0, first)]
}

// ensureOthers sets up all nodes except those that are about to be stopped, so that nodes on replaced machines rejoin
// first. Only agents without a spec get one. Other spec changes are applied later.
func (w *Apply) ensureOthers(ctx context.Context, stops ...platform.Stop) error {
	stopping := nodesOf(stops)
	machines, err := w.ensure(ctx, stopping...)
	if err != nil {
		return err
	}
	machines = maps.Clone(machines)
	for _, stop := range stops {
		machines[stop.Node] = platform.Machine{Name: stop.Node, Address: stop.Address} // the other nodes' specs need its address
	}
	w.made = machines // the certificates of client nodes name their addresses
	others := slices.DeleteFunc(w.active(), func(name string) bool { return slices.Contains(stopping, name) })
	if err := each(ctx, others, w.awaitIdle); err != nil {
		return err
	}
	if err := w.certifyBefore(ctx, stops...); err != nil {
		return err
	}
	err = each(ctx, others, func(ctx context.Context, name string) error {
		if st, err := w.status(ctx, w.Platform.Node(name).Agent()); err != nil || st.Spec != nil {
			return err
		}
		return w.putSpec(ctx, name, machines, false, w.awaitsSetup(ctx), w.localities(ctx)[name])
	})
	if err != nil {
		return err
	}
	return each(ctx, others, w.awaitIdle)
}

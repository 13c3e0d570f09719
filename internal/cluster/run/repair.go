// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// repair replaces the damaged store that replace_store names, while the other servers serve. They remove the server
// from the cluster, and its agent creates an empty store. The server rejoins when it gets its spec.
func (w *Apply) repair(ctx context.Context, machines map[string]platform.Machine) error {
	return step.Run(ctx, func(ctx context.Context) (*step.Step, error) {
		observed := observe.Agents(ctx, w.Platform, w.Want.Names())
		names := plan.Repairs(w.Want, observed)
		if len(names) == 0 {
			return nil, nil
		}
		name := names[0]
		op := plan.Replaces(name)
		if !w.Plan.Allows(op) {
			return nil, plan.Stale(op)
		}
		return w.drainFirst(&step.Step{
			Text: op.String(),
			Precondition: func(ctx context.Context) (string, error) {
				nodes, err := w.Observe(ctx)
				if err != nil {
					return "", err
				}
				if p := plan.MayRepair(w.Want, names, nodes); p != nil {
					return p.Why + ". " + p.Next, nil //nolint:nilerr // the problem is the reason to wait, not a failure
				}
				return "", nil
			},
			Do: func(ctx context.Context) error {
				// The node's other stores stay members: once removed, they could not rejoin.
				partition := plan.PartitionOf(observed[name], w.Want.Nodes[name].ReplaceStore)
				if err := w.expel(ctx, w.Platform, name, partition); err != nil {
					return err
				}
				spec, ok := w.Want.NodeSpec(w.ID, name, machines)
				if !ok {
					return fmt.Errorf("node %s: the platform returned no machine for it", name)
				}
				spec.ReplaceStore = w.Want.Nodes[name].ReplaceStore
				_, err := w.Platform.Node(name).Agent().PutSpec(ctx, spec, w.Secrets)
				return err
			},
		}, w.Platform, name), nil
	}, w.steps())
}

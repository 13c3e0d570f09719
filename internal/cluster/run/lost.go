// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/step"
)

// lostStores finds lost stores by a dry run on the agents whose engine is not running. It returns the node whose store
// this apply recreates, if any, and an error for each other node with a lost store.
func (w *Apply) lostStores(ctx context.Context, machines map[string]platform.Machine) (recreated string, others map[string]error) {
	if w.First {
		return "", nil
	}
	nodes := observe.Agents(ctx, w.Platform, w.active())
	specs := map[string]*agentapi.Spec{}
	for _, name := range nodes.Names() {
		if s, ok := w.nodeSpec(name, machines); ok && nodes[name].Reachable() && !nodes[name].EngineRunning() {
			specs[name] = s
		}
	}
	would, _ := observe.DryRuns(ctx, w.Platform, specs, w.Secrets) // the real PUT reports any rejection
	var lost []string
	for _, name := range nodes.Names() {
		if slices.ContainsFunc(would[name].Operations, func(o agentapi.Operation) bool { return o.Lost }) {
			lost = append(lost, name)
		}
	}
	if len(lost) == 0 {
		return "", nil
	}
	why := checkMayRecreate(w.Want, lost, nodes)
	if why == nil {
		recreated, lost = lost[0], lost[1:]
		why = fmt.Errorf("the store of node %s must be recreated first", recreated)
	}
	others = map[string]error{}
	for _, name := range lost {
		others[name] = fmt.Errorf("node %s: %w", name, &problem.Cause{What: "its store is lost, and cannot be recreated now", Err: why,
			Next: "Apply again when all other servers are full members, or attach its disk."})
	}
	return recreated, others
}

// checkMayRecreate returns why no lost store may be recreated now, or nil. Stores are recreated one at a time, and only while
// the other voters are a majority that has all acknowledged writes.
func checkMayRecreate(d spec.Cluster, lost []string, nodes observe.Nodes) error {
	for _, name := range nodes.Names() {
		if waits := nodes[name].Waiting(); waits != "" && !nodes[name].Client() {
			return fmt.Errorf("node %s is not a full member of the cluster yet: %s", name, waits)
		}
	}
	voters, left := 0, 0
	for name, n := range d.Nodes {
		if n.Voter {
			voters++
			if _, active := nodes[name]; active && !slices.Contains(lost, name) {
				left++
			}
		}
	}
	if 2*left <= voters {
		return fmt.Errorf("the stores of %s are lost, and the others are not a majority", strings.Join(lost, ", "))
	}
	return nil
}

// repair replaces the damaged store that replace_store names, while the other servers serve. They remove the server
// from the cluster, and its agent creates an empty store. The server rejoins when it gets its spec.
func (w *Apply) repair(ctx context.Context, machines map[string]platform.Machine) error {
	return step.Run(ctx, func(ctx context.Context) (*step.Step, error) {
		observed := observe.Agents(ctx, w.Platform, w.active())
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
				if err := w.expel(ctx, w.cluster(), name, partition); err != nil {
					return err
				}
				spec, ok := w.nodeSpec(name, machines)
				if !ok {
					return fmt.Errorf("node %s: the platform returned no machine for it", name)
				}
				spec.ReplaceStore = w.Want.Nodes[name].ReplaceStore
				if err := w.upload(ctx, spec); err != nil {
					return err
				}
				_, err := w.Platform.Node(name).Agent().PutSpec(ctx, spec, w.Secrets)
				return err
			},
		}, w.Platform, name), nil
	}, w.steps())
}

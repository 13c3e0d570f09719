// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Find is like p.Adopt for a caller without a state, but also finds a cluster by its disks if all machines were replaced.
// The disks must belong to a cluster with the name in want, unless that is empty. They are ignored if want allows a data
// disk to be wiped, because it then describes a new cluster.
func Find(ctx context.Context, p platform.Platform, want spec.Cluster) (name, id string, ok bool, err error) {
	name, id, ok, err = p.Adopt(ctx)
	foreign, canTell := p.(platform.Foreign)
	if !canTell || err != nil {
		return name, id, ok, err
	}
	if id == "" && !wipes(want) {
		found, err := foreign.Recognize(ctx)
		found = slices.DeleteFunc(found, func(c agentapi.Cluster) bool { return want.Name != "" && c.Name != want.Name })
		switch {
		case err != nil || len(found) == 0:
			return "", "", false, err
		case len(found) > 1:
			return "", "", false, &problem.Error{Field: "nodes", What: "The disks belong to different clusters",
				Why:  fmt.Sprintf("the machines have disks of %s (%s) and of %s (%s)", found[0].Name, found[0].ID, found[1].Name, found[1].ID),
				Next: "Detach the disks that do not belong to the cluster."}
		}
		name, id, ok = found[0].Name, found[0].ID, true
	}
	if ok {
		foreign.Expect(id)
	}
	return name, id, ok, nil
}

func wipes(d spec.Cluster) bool {
	for _, n := range d.Nodes {
		if slices.ContainsFunc(n.Stores, func(s platform.Device) bool { return s.Wipe != nil }) {
			return true
		}
	}
	return false
}

// CheckFormerMachines returns an error if a server that gets another machine still runs on its former one. The parameter open
// returns the platform of a configuration.
func CheckFormerMachines(ctx context.Context, old, want spec.Cluster, open func(spec.Cluster) (platform.Platform, error)) *problem.Error {
	names := plan.Relocated(old, want)
	if len(names) == 0 {
		return nil
	}
	former, formerErr := open(old)
	current, err := open(want)
	if err = cmp.Or(formerErr, err); err != nil {
		return new(problem.From("The cluster's location cannot be used", err, ""))
	}
	return plan.CheckFormerMachines(old, want, observe.Agents(ctx, former, names), observe.Agents(ctx, current, names))
}

// awaitDisks waits until the servers that are not running have the disks of their specs. After the timeout, sending the
// specs reports what is missing.
func (w *Apply) awaitDisks(ctx context.Context) {
	p, ok := w.Platform.(platform.Foreign)
	if !ok {
		return
	}
	nodes := observe.Agents(ctx, w.cluster(), w.Want.Servers())
	specs := w.nodeSpecs(w.active())
	maps.DeleteFunc(specs, func(name string, s *agentapi.Spec) bool { return s.IsClient() || nodes[name].EngineRunning() })
	deadline := time.Now().Add(p.DiskTimeout())
	for first := true; len(specs) > 0 && time.Now().Before(deadline); first = false {
		_, refused := observe.DryRuns(ctx, p, specs, w.Secrets)
		maps.DeleteFunc(specs, func(name string, _ *agentapi.Spec) bool {
			e, ok := errors.AsType[*problem.Cause](refused[name])
			return !ok || !e.DiskAbsent
		})
		if first && len(specs) > 0 {
			w.Step("wait up to %s for the disks of %s", p.DiskTimeout(), strings.Join(slices.Sorted(maps.Keys(specs)), ", "))
		}
		if len(specs) == 0 || !retry.Sleep(ctx, time.Second) {
			return
		}
	}
}

// restartStranded restarts the engines that move together and have no leader at their old addresses. No health check could
// pass before that.
func (w *Apply) restartStranded(ctx context.Context) error {
	moves := w.Plan.Of(plan.KindMove)
	if len(moves) == 0 {
		return nil
	}
	if err := w.awaitAllIdle(ctx); err != nil {
		return err
	}
	nodes := observe.Agents(ctx, w.cluster(), moves.Nodes())
	for _, o := range moves {
		if !plan.Stranded(nodes[o.Node]) {
			continue
		}
		w.Step("%s", o)
		if err := w.Restart(ctx, o.Node); err != nil {
			return fmt.Errorf("node %s: restart the engine: %w", o.Node, err)
		}
	}
	return nil
}

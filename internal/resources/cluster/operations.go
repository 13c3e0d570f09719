// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// change is a change of an existing cluster from one configuration to another.
type change struct {
	id        string
	old, want spec.Cluster
	now       map[string]effectiveNode // the value of the "effective" attribute before the change
}

// baseline returns what the operations of a change start from. The baseline in rec is relative to the old configuration, so
// the binary and the cloud steps are replaced where the new one differs. cloud are the platform's steps for the new one.
func (r *Resource) baseline(c change, rec record, cloud platform.Pending) plan.Baseline {
	b := rec.Reconfigure(plan.Reconfigured(c.old, c.want), cloud)
	if c.want.Binary != c.old.Binary || b.Binary == "" {
		b.Binary = r.binarySum(c.want)
	}
	return b
}

// checkBinary returns an error if the operations install a binary that cannot serve the cluster.
func (r *Resource) checkBinary(ctx context.Context, c change, ops plan.Operations) *problem.Error {
	if len(ops.Of(plan.KindUpgrade)) == 0 {
		return nil
	}
	binary, err := r.env.FindBinary(c.want.Binary)
	if err != nil {
		return nil //nolint:nilerr // the plan reports it separately
	}
	p, err := r.open(c.want)
	if err != nil {
		return nil //nolint:nilerr // the apply checks the binary again
	}
	expect(p, c.id)
	return run.CheckBinary(ctx, p, c.id, c.want, binary)
}

// reobserve returns the record that a refresh would write now.
func (r *Resource) reobserve(ctx context.Context, c change, last record) record {
	p, err := r.open(c.old)
	if err != nil { // the apply reports it, unless the new configuration fixes it
		return record{Baseline: last.Next(c.id, c.old, plan.Observation{PlatformUnknown: true})}
	}
	expect(p, c.id)
	_, rec := r.observe(ctx, p, c.id, c.old, c.now, last)
	return rec
}

// cloudMoved returns an error if the cloud resources that a change reconfigures differ from the record. Their steps are
// the only ones that are computed from a new observation, and they would differ from those in a saved plan.
func (r *Resource) cloudMoved(ctx context.Context, c change, rec record) *problem.Error {
	names := rec.Settled(plan.Reconfigured(c.old, c.want))
	if len(names) == 0 {
		return nil
	}
	current, err := r.cloud(ctx, c.old, c.id, c.now)
	if err != nil && run.IsUnreachable(err) {
		return new(problem.From(run.NoCloud, err, "Nothing was changed."))
	}
	moved := platform.Pending{}
	for _, name := range names {
		if !slices.Equal(current[name], rec.Platform[name]) {
			moved[name] = []platform.Step{{Text: "its cloud resources have changed"}}
		}
	}
	if len(moved) == 0 {
		return nil
	}
	return &problem.Error{What: plan.StaleSummary, Why: lines(moved.Lines()), Next: planAgain}
}

const planAgain = "Nothing was changed. Plan again, without -refresh=false, and apply the new plan."

// stale returns an error if the cluster now needs operations with effects that the approved ones do not show.
func (r *Resource) stale(ctx context.Context, c change, last record, approved plan.Operations) *problem.Error {
	rec := r.reobserve(ctx, c, last)
	var cloud platform.Pending
	if len(plan.Reconfigured(c.old, c.want)) > 0 {
		cloud, _ = r.cloud(ctx, c.want, c.id, c.now) // the apply reports the error
	}
	unapproved := approved.Exceeding(plan.For(c.id, c.old, c.want, r.baseline(c, rec, cloud)))
	if len(unapproved) == 0 {
		return nil
	}
	p := plan.Stale(unapproved...)
	p.Next = planAgain
	return p
}

// withUpgrades returns a copy of nodes whose pending upgrades are replaced by those in ops.
func withUpgrades(nodes map[string]effectiveNode, ops plan.Operations) map[string]effectiveNode {
	all := map[string]effectiveNode{}
	for name, n := range nodes {
		n.Pending = slices.DeleteFunc(slices.Clone(n.Pending), plan.IsUpgrade)
		for _, o := range ops.Of(plan.KindUpgrade) {
			if o.Node == name {
				n.Pending = append(n.Pending, o.Text)
			}
		}
		all[name] = n
	}
	return all
}

// unknownSteps returns the warning for a plan whose configuration is partly unknown. pending is what an apply does in any case.
func unknownSteps(ctx context.Context, m *model.Cluster, pending plan.Operations) problem.Error {
	p := problem.Error{What: "Engines may restart", Why: "A part of the configuration is unknown until the apply, and so are its steps. Depending on that part, the apply restarts every engine",
		Next: "To review the exact steps, apply what the cluster depends on first, with -target."}
	if !model.FullyKnown(ctx, m.GCE) || !m.GCE.IsNull() && !model.FullyKnown(ctx, m.Nodes) {
		p.Field, p.What = "gce", "All machines may be replaced"
		p.Why += ", and stops or replaces every machine (a new image replaces it). Data disks and addresses are kept"
	}
	p.Why += ". Nodes are changed one at a time, each only while the others serve."
	if m.Nodes.IsUnknown() {
		p.Why += " Servers that are missing from nodes are removed, and their disks are deleted."
	}
	if len(pending) > 0 {
		p.Why += " These steps are necessary already:\n  " + strings.Join(pending.Lines(), "\n  ")
	}
	return p
}

func listOf(ctx context.Context, lines []string, ds *diag.Diagnostics) types.List {
	l, d := types.ListValueFrom(ctx, types.StringType, nonNil(lines))
	ds.Append(d...)
	return l
}

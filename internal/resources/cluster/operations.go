// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// change is an update, together with the previous value of the "effective" attribute.
type change struct {
	plan.Update
	now map[string]effective.Node
}

func newChange(id string, old, want spec.Cluster, now map[string]effective.Node) change {
	return change{plan.Update{ID: id, Old: old, Want: want.After(old), Known: effective.Known(now), Created: effective.Created(want, now), Tolerate: tolerance(old, want)}, now}
}

// cloud returns the steps that the platform would perform for configuration d, which is c.Old or c.Want.
func (r *Resource) cloud(ctx context.Context, c change, d spec.Cluster) (seen plan.Observation) {
	if p, err := r.env.OpenCluster(d); err == nil { // the plan or the apply reports an error
		run.ObservePlatform(ctx, p, d.Platform(c.ID, "", effective.Created(d, c.now)), &seen)
	}
	return seen
}

// reobserve returns the record that a refresh would write now.
func (r *Resource) reobserve(ctx context.Context, c change, last record) record {
	p, err := r.env.OpenCluster(c.Old)
	if err != nil { // the apply reports it, unless the new configuration fixes it
		return record{Baseline: last.Next(c.ID, c.Old, plan.Observation{PlatformUnknown: true})}
	}
	expect(p, c.ID)
	_, rec := r.observe(ctx, p, c.ID, c.Old, c.now, last)
	return rec
}

// cloudMoved returns an error if the cloud resources that a change reconfigures have drifted since the record was written.
// Unlike all other steps, the steps for these resources are computed from a new observation, so they would no longer match
// a saved plan.
func (r *Resource) cloudMoved(ctx context.Context, c change, rec record) *problem.Error {
	names := rec.Settled(plan.Reconfigured(c.Old, c.Want))
	if len(names) == 0 {
		return nil
	}
	current := r.cloud(ctx, c, c.Old)
	if current.Unanswered != nil {
		return new(problem.From(plan.NoCloud, current.Unanswered, "This step changed nothing."))
	}
	moved := platform.Pending{}
	for _, name := range names {
		if !slices.Equal(current.Platform[name], rec.Platform[name]) {
			moved[name] = []platform.Step{{Text: "its cloud resources have changed"}}
		}
	}
	if len(moved) == 0 {
		return nil
	}
	return &problem.Error{What: plan.StaleSummary, Why: lines(moved.Lines()), Next: planAgain}
}

const planAgain = "This step changed nothing. Plan again, without -refresh=false, and apply the new plan."

// stale returns an error if the cluster now needs operations with effects that the approved ones do not show.
func (r *Resource) stale(ctx context.Context, c change, last record, approved plan.Operations) *problem.Error {
	c.Recorded = new(r.reobserve(ctx, c, last).Baseline)
	if p := r.checkFormerMachines(ctx, c); p != nil {
		return p
	}
	if p := r.checkJoining(ctx, c); p != nil {
		return p
	}
	var seen plan.Observation
	if len(plan.Reconfigured(c.Old, c.Want)) > 0 {
		seen = r.cloud(ctx, c, c.Want)
	}
	wanted := r.wantedBuild(c.Want, installedOf(last.Baseline, c.Old))
	seen.Binary = wanted.Sum
	seen.BinaryVersion = wanted.Version
	unapproved := approved.Exceeding(c.Operations(seen))
	if len(unapproved) == 0 {
		return nil
	}
	p := plan.Stale(unapproved...)
	p.Next = planAgain
	return p
}

// checkJoining refuses a pool's node before a failed apply could record it, after which reverting the edit would delete it.
func (r *Resource) checkJoining(ctx context.Context, c change) *problem.Error {
	var owners plan.Owners
	p, err := r.env.OpenCluster(c.Want)
	if err == nil {
		owners, err = run.OwnersOf(ctx, p, c.ID, c.Joining())
	}
	if err != nil {
		return new(problem.From("The new nodes cannot be inspected", err, "This step changed nothing."))
	}
	return owners.CheckJoining(c.Joining())
}

// withUpgrades returns a copy of nodes whose pending upgrades are replaced by those in ops.
func withUpgrades(nodes map[string]effective.Node, ops plan.Operations) map[string]effective.Node {
	all := map[string]effective.Node{}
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

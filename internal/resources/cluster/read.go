// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"reflect"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// read is one attempt of Read.
func (r *Resource) read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	r.pinHostKeys(ctx, req.Private, &resp.Diagnostics)
	var m model.Cluster
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	d, ok := m.Desired(ctx, &resp.Diagnostics)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	setIdentity(ctx, resp.Identity, d.Location, &resp.Diagnostics) // always set: Terraform reports a missing identity as a provider bug
	r.beginRefresh(ctx, &m, d, resp.Private, &resp.Diagnostics)
	defer r.saveHostKeys(ctx, d.Location, resp.Private, &resp.Diagnostics)
	p, err := r.open(d)
	var name, id string
	if err == nil {
		expect(p, m.ID.ValueString())
		name, id, ok, err = p.Adopt(ctx)
	}
	mine, known := loadOwnership(ctx, req.Private, &resp.Diagnostics)
	was := mine
	mine.Destroying, mine.RefreshError, mine.Loss = false, nil, nil
	defer func() {
		if known && !reflect.DeepEqual(was, mine) || mine.Restore || mine.Destroying || mine.RefreshError != nil || mine.Loss != nil {
			mine.save(ctx, resp.Private, &resp.Diagnostics)
		}
	}()
	if err == nil {
		mine.Loss = findLoss(ctx, p, &m, d, id, ok, &resp.Diagnostics)
	}
	switch {
	case r.env.ReadOnly && err != nil:
		resp.Diagnostics.Append(env.NotObserved(problem.From("The refresh failed", err, "")))
		return
	case r.env.ReadOnly && mine.Loss != nil && mine.Loss.Doubt != "":
		resp.Diagnostics.Append(env.NotObserved(dataLost(d, *mine.Loss)))
		return
	case mine.Loss != nil: // the plan reports it
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("ready_nodes"), []string{})...)
		return
	case err != nil:
		unseen := problem.From("The cluster could not be refreshed", err, "")
		if run.IsUnreachable(err) || errors.Is(err, env.ErrUnknown) {
			unseen.Next = join(unseen.Next, "The state is unchanged. "+stateRmHint)
			resp.Diagnostics.Append(diags.Warning(unseen))
			return
		}
		store(ctx, resp.Private, unrepairableKey, []string{}, &resp.Diagnostics)
		mine.RefreshError = &unseen // the plan then reports this error and shows a change
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("ready_nodes"), []string{})...)
		return
	case !ok && id == m.ID.ValueString():
		mine.Destroying = true
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The cluster is partially destroyed", Why: "its destruction was interrupted, or its files were deleted",
			Next: "An apply removes what is left and creates a new cluster, which is empty unless restore_from is set. To remove it only, run terraform destroy."}))
		return
	case !ok:
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The cluster no longer exists", Why: d.Location.String() + " no longer holds a cluster", Next: "It is removed from the state; an apply creates a new one, which is empty unless restore_from is set."}))
		resp.State.RemoveResource(ctx)
		return
	case id != m.ID.ValueString() && name == d.Name && unfinished(ctx, p, id):
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The cluster no longer exists", Why: d.Location.String() + " holds a new cluster of this name, whose creation was interrupted",
			Next: "The old cluster is removed from the state; an apply completes the new one."}))
		resp.State.RemoveResource(ctx)
		return
	case id != m.ID.ValueString():
		resp.Diagnostics.Append(diags.Error(problem.Error{What: "Another cluster exists at this location",
			Why:  d.Location.String() + " holds the cluster " + name + " with the id " + id + ", not " + m.ID.ValueString(),
			Next: "Specify the correct location, or adopt this cluster: terraform state rm, then terraform import with '" + d.Location.String() + "'."}))
		return
	}
	recorded, err := p.Ownership(ctx, id)
	switch {
	case err != nil:
		resp.Diagnostics.Append(r.env.FailedRefresh(problem.From("The cluster's deletion protection could not be read", err, "The last known state is shown.")))
	case recorded.Rebuilding(mine.OwnerID):
		mine.Loss = &totalLoss{Resumes: true}
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("ready_nodes"), []string{})...)
		return
	case recorded.Foreign(mine.OwnerID) && mine.Lost:
		p := plan.AdoptedElsewhere(name, d.Location.String())
		p.Next = "It is not modified, and is removed from this state."
		resp.Diagnostics.Append(diags.Warning(p))
		resp.State.RemoveResource(ctx)
		return
	case recorded.Foreign(mine.OwnerID):
		p := plan.AdoptedElsewhere(name, d.Location.String())
		p.Next = "Two states that manage one cluster undo each other's changes. Remove it from the state that should not manage it: terraform state rm."
		resp.Diagnostics.Append(diags.Warning(p))
	}
	if recorded != nil && recorded.OwnerID == mine.OwnerID {
		m.DeletionProtection = types.BoolValue(recorded.Protected)
	}
	v := r.refresh(ctx, p, &m, d, resp.Private, &resp.Diagnostics)
	if p := v.unobserved(d.Names()); p != nil && r.env.ReadOnly {
		resp.Diagnostics.Append(env.NotObserved(*p))
		return
	}
	if mine.Restore = mine.Restore || len(v.seen.Nodes.AwaitingSetup()) > 0; mine.Restore {
		v.pending = append(v.pending, plan.Setup(d).Lines()...)
	}
	if creationFailed(&m) {
		v.pending = append(v.pending, failedCreation)
	}
	if v.seen.Nodes.BootstrapOpen(ctx, p, v.settings) {
		resp.Diagnostics.Append(diags.Warning(plan.OpenBootstrap()))
	}
	for _, s := range v.warnings {
		resp.Diagnostics.Append(diags.Warning(s))
	}
	m.Location = m.ServerLocation(ctx, m.Location, &resp.Diagnostics)
	resp.Diagnostics.Append(v.set(ctx, &m)...)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// unfinished reports whether the creation of a cluster was interrupted. A killed apply does not write the state, so the
// state may still describe the cluster that the apply was replacing.
func unfinished(ctx context.Context, p platform.Platform, id string) bool {
	recorded, err := p.Ownership(ctx, id)
	return err == nil && recorded != nil && recorded.Unfinished
}

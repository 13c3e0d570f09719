// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/resource"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	defer r.env.ForgetClusters()
	resumed := takeResumption(ctx, resp)
	r.env.PinHostKeys(ctx, req.Private, &resp.Diagnostics)
	var m model.Cluster
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	r.env.Unplanned.Remove(m.ID.ValueString())
	resp.Diagnostics.Append(r.env.Default.Retire(m.ID.ValueString()))
	where, ok := m.DesiredLocation(ctx, &resp.Diagnostics)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	timeout, ds := m.Timeouts.Delete(ctx, where.DestroyTimeout())
	resp.Diagnostics.Append(ds...)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	mine, _ := loadOwnership(ctx, req.Private, &resp.Diagnostics)
	p, err := r.env.Open(where)
	switch {
	case !creationFailed(&m) && m.DeletionProtection.ValueBool() && !mine.Destroying && !mine.Loss.complete():
		resp.Diagnostics.Append(diags.Error(plan.Protected(m.Name.ValueString())))
		return
	case err != nil:
		resp.Diagnostics.Append(diags.Error(notDestroyed(err)))
		return
	case creationFailed(&m) && resumed.ID == m.ID.ValueString():
		if resumed.Refused != nil { // the error keeps the cluster in the state
			resp.Diagnostics.Append(diags.Error(*resumed.Refused))
		}
		return
	case creationFailed(&m):
		if !mayDeleteFailed(ctx, p, &m, mine.OwnerID, &resp.Diagnostics) {
			return
		}
	case !mayDelete(ctx, p, &m, where, mine, resp):
		return
	}
	step := func(line string) { r.env.Progress.Step(ctx, m.Name.ValueString(), "%s", line) }
	err = p.Destroy(ctx, m.ID.ValueString(), step)
	switch {
	case errors.Is(err, platform.ErrNotErased):
		resp.Diagnostics.Append(diags.Warning(problem.Of(err)))
	case err != nil:
		resp.Diagnostics.Append(diags.Error(problem.From("The cluster could not be destroyed", err, "Destroy it again: resources that are already deleted are skipped.")))
	}
}

// mayDelete reports whether this state owns the cluster and the cluster is unprotected. Otherwise it adds an error.
func mayDelete(ctx context.Context, p platform.Platform, m *model.Cluster, where spec.Location, mine ownership, resp *resource.DeleteResponse) bool {
	recorded, err := p.Ownership(ctx, m.ID.ValueString())
	var loss *platform.Loss
	if err == nil && mine.Loss.complete() { // a disk may have been put back since the refresh
		loss, err = platform.LossOf(ctx, p, m.ID.ValueString())
	}
	var refusal problem.Error
	switch {
	case err != nil:
		refusal = notDestroyed(err)
	case recorded.Foreign(mine.OwnerID):
		mine.Lost = true
		mine.save(ctx, resp.Private, &resp.Diagnostics)
		refusal = plan.AdoptedElsewhere(m.Name.ValueString(), where.String())
		refusal.What = "The cluster is not destroyed"
		refusal.Next = "The cluster was not destroyed, and the next plan removes it from this state. If this apply was meant to replace the cluster, the new resource adopted the old cluster: with create_before_destroy it is created first, " +
			"at the same location. Remove create_before_destroy, also from resources that depend on the cluster, and replace it again."
	case protected(m.DeletionProtection.ValueBool() && !mine.Destroying, recorded, loss):
		refusal = plan.Protected(m.Name.ValueString())
	default:
		return true
	}
	resp.Diagnostics.Append(diags.Error(refusal))
	return false
}

// notDestroyed is the error of a destroy that could not inspect the cluster.
func notDestroyed(err error) problem.Error {
	p := problem.From("The cluster could not be destroyed", err, "")
	p.Next = join(p.Next, "The cluster is unchanged. "+stateRmHint)
	return p
}

// protected reports whether deletion protection forbids a destroy. inState is the protection in the Terraform state, and
// recorded is the cluster's ownership record, or nil if it does not exist. Only a total loss that the caller has just observed
// overrides the protection.
func protected(inState bool, recorded *platform.Ownership, loss *platform.Loss) bool {
	return loss == nil && (inState || recorded != nil && recorded.Protected)
}

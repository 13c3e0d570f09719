// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Whatever state a cluster is in, some plan succeeds:
//
//   - A partly destroyed cluster is replaced, and the plan shows the replacement.
//   - A cluster that has lost all of its data is restored if restore_from is set; see loss.go.
//   - An apply that only disables deletion protection does nothing else, so no other problem can block it.
//   - For an unprotected cluster with an unchanged configuration, the plan reports as warnings the problems that would
//     fail an apply. Terraform runs such a plan before a destroy, which an error would block. A refused binary is the
//     exception: the user can choose another, or skip that plan with terraform destroy -refresh=false.

// stateRmHint is the remedy when no machine responds, because a total loss is then indistinguishable from an outage.
const stateRmHint = "If all machines are permanently lost, remove the cluster from the state with terraform state rm. " +
	"To restore it on other machines, then set restore_from and apply."

// tolerance returns which problems a plan reports as warnings although they would fail an apply: all of them if the
// cluster is unprotected and its configuration is unchanged, so that a destroy can proceed.
func tolerance(old, want spec.Cluster) plan.Tolerance {
	if !want.Protected && reflect.DeepEqual(old, want) {
		return plan.TolerateAll
	}
	return plan.TolerateNothing
}

// onlyUnprotects reports whether the only change from old to want is that deletion protection is disabled.
func onlyUnprotects(old, want spec.Cluster) bool {
	lowered := old
	lowered.Protected = false
	if old.Cloud != nil {
		cloud := *old.Cloud
		cloud.DeletionProtection = false
		lowered.Cloud = &cloud
	}
	return old.Protected && reflect.DeepEqual(lowered, want)
}

// skipsFullApply reports whether a plan that disables deletion protection should skip all other work. Compute Engine machines
// have their own protection flag, so if all nodes are ready, a full apply runs and clears that flag too. It does not run
// if it would install a binary, which may be refused.
func skipsFullApply(ctx context.Context, m *model.Cluster, want spec.Cluster, ds *diag.Diagnostics) bool {
	for _, n := range effective.Of(ctx, m, ds) {
		if slices.ContainsFunc(n.Pending, plan.IsUpgrade) {
			return true
		}
	}
	var ready []string
	ds.Append(m.ReadyNodes.ElementsAs(ctx, &ready, false)...)
	return want.Cloud == nil || !slices.Equal(ready, want.Names())
}

// keepComputed copies all computed attributes from the prior state, for an apply that changes none of them.
func keepComputed(m, was *model.Cluster) {
	m.ID, m.Location, m.Endpoints, m.ReadyNodes, m.Pending = was.ID, was.Location, was.Endpoints, was.ReadyNodes, was.Pending
	m.Instances, m.NetworkTag = was.Instances, was.NetworkTag
	m.PlannedOperations, m.Effective, m.CACertificate = was.PlannedOperations, was.Effective, was.CACertificate
}

// planReplacement plans the replacement of a partly destroyed cluster.
func planReplacement(m *model.Cluster, resp *resource.ModifyPlanResponse) {
	m.ID, m.Location, m.Endpoints = types.StringUnknown(), types.StringUnknown(), types.MapUnknown(types.StringType)
	m.ReadyNodes, m.Pending, m.PlannedOperations = types.ListUnknown(types.StringType), types.ListUnknown(types.StringType), types.ListUnknown(types.StringType)
	planInstances(m, nil)
	m.Effective, m.CACertificate = types.MapUnknown(model.EffectiveType().ElemType), types.StringUnknown()
	resp.RequiresReplace = append(resp.RequiresReplace, path.Root("id"))
}

// unprotect disables deletion protection, regardless of any other problem with the cluster. If the cluster cannot record
// the change, the state still does.
func (r *Resource) unprotect(ctx context.Context, m *model.Cluster, mine ownership, resp *resource.UpdateResponse) {
	where, ok := m.DesiredLocation(ctx, &resp.Diagnostics)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, env.FinalObserveTimeout)
	defer cancel()
	p, err := r.env.Open(where)
	if err == nil {
		expect(p, m.ID.ValueString())
		w := run.Apply{Platform: p, ID: m.ID.ValueString()} // the zero Want is unprotected
		err = w.Protect(limited, mine.OwnerID)
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Warning(problem.From("The cluster has not recorded that it is unprotected", err, "This state has recorded it, so terraform destroy can destroy the cluster.")))
	}
	mine.OnlyUnprotects = false
	mine.save(ctx, resp.Private, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, m)...)
	setIdentity(ctx, resp.Identity, where, &resp.Diagnostics)
}

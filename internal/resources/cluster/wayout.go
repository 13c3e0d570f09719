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

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Whatever state a cluster is in, there is a plan that goes through:
//
//   - what is half destroyed is replaced, by a plan that shows it;
//   - a cluster that has lost all of its data is restored if restore_from is set; see loss.go;
//   - an apply that only lowers the protection does nothing else, so nothing is in its way;
//   - of a cluster that is not protected, and whose configuration stays, a plan warns of what an apply would fail for.
//     Terraform makes such a plan before it destroys, and an error there would keep it from that.

const giveUp = "To delete the cluster and its data, set deletion_protection = false and apply, then run terraform destroy."

// forgetGone is the way out when no machine responds, so that a total loss cannot be told from an outage.
const forgetGone = "If all machines are permanently lost, remove the cluster from the state with terraform state rm. " +
	"To restore it on other machines, then set restore_from and apply."

// obstacle is what an apply would fail for. What was found may only be a warning: see above.
func obstacle(p problem.Error, old, want spec.Cluster) diag.Diagnostic {
	if !want.Protected && reflect.DeepEqual(old, want) {
		return diags.Warning(p)
	}
	return diags.Error(p)
}

// lowers tells whether all that an apply changes is that the cluster is not protected any more.
func lowers(old, want spec.Cluster) bool {
	lowered := old
	lowered.Protected = false
	if old.Cloud != nil {
		cloud := *old.Cloud
		cloud.DeletionProtection = false
		lowered.Cloud = &cloud
	}
	return old.Protected && reflect.DeepEqual(lowered, want)
}

// alone tells whether a plan that lowers the protection does nothing else. Machines on Compute Engine are protected
// themselves: where all are well, an apply changes that, too.
func (m *model) alone(ctx context.Context, want spec.Cluster, ds *diag.Diagnostics) bool {
	var ready []string
	ds.Append(m.ReadyNodes.ElementsAs(ctx, &ready, false)...)
	return want.Cloud == nil || !slices.Equal(ready, want.Names())
}

// asWas takes over all that is computed: an apply changes none of it.
func (m *model) asWas(was *model) {
	m.ID, m.Location, m.Endpoints, m.ReadyNodes, m.Pending = was.ID, was.Location, was.Endpoints, was.ReadyNodes, was.Pending
	m.Instances, m.NetworkTag = was.Instances, was.NetworkTag
	m.PlannedOperations, m.Effective, m.CACertificate = was.PlannedOperations, was.Effective, was.CACertificate
}

// planAnew replaces a cluster whose destruction was begun.
func (m *model) planAnew(resp *resource.ModifyPlanResponse) {
	m.ID, m.Location, m.Endpoints = types.StringUnknown(), types.StringUnknown(), types.MapUnknown(types.StringType)
	m.ReadyNodes, m.Pending, m.PlannedOperations = types.ListUnknown(types.StringType), types.ListUnknown(types.StringType), types.ListUnknown(types.StringType)
	m.planInstances(nil)
	m.Effective, m.CACertificate = types.MapUnknown(effectiveType.ElemType), types.StringUnknown()
	resp.RequiresReplace = append(resp.RequiresReplace, path.Root("id"))
}

// lower has the cluster not protected any more, whatever else is wrong with it. Where that cannot be put on record, the
// state has it.
func (r *Resource) lower(ctx context.Context, m *model, mine held, resp *resource.UpdateResponse) {
	where, ok := m.place(ctx, &resp.Diagnostics)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, lastLook)
	defer cancel()
	p, err := r.env.Open(where)
	if err == nil {
		expect(p, m.ID.ValueString())
		w := run.Apply{Platform: p, ID: m.ID.ValueString()} // whose Want does not protect it
		err = w.Protect(limited, mine.Word, true)
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Warning(problem.From("The cluster has not recorded that it is unprotected", err, "This state has recorded it, so terraform destroy can destroy the cluster.")))
	}
	mine.Lowers = false
	mine.keep(ctx, resp.Private, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, m)...)
	setIdentity(ctx, resp.Identity, where, &resp.Diagnostics)
}

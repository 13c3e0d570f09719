// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"slices"
	"uuid"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// planNew checks the prerequisites of a new cluster before the user approves the plan: the binary, and any machines
// that already exist.
func (r *Resource) planNew(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var m model.Cluster
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || r.env == nil {
		return
	}
	old, replaces := loadOwnership(ctx, req.Private, &resp.Diagnostics)
	if old.Protected {
		resp.Diagnostics.Append(diags.Error(plan.Protected(m.Name.ValueString())))
	}
	tainted := !replaces && r.checkTainted(ctx, &m, &resp.Diagnostics)
	if at, known := m.DesiredLocation(ctx, &resp.Diagnostics); known {
		resp.Diagnostics.Append(r.env.Default.Expect(at, replaces || tainted))
	}
	if (replaces || tainted) && m.BinaryVersion.IsUnknown() {
		resp.Diagnostics.Append(diags.Error(plan.UnknownPin("the cluster is destroyed")))
	}
	r.warnOfNoWayIn(ctx, req.Config, &resp.Diagnostics)
	want, known := m.Desired(ctx, &resp.Diagnostics)
	if !known && !m.Binary.IsUnknown() { // a replacement destroys the old cluster before the other values are known
		pin := spec.Cluster{Binary: m.Binary.ValueString(), BinaryVersion: m.BinaryVersion.ValueString()}
		r.checkPin(ctx, pin, existing{}, plan.TolerateNothing, &resp.Diagnostics)
	}
	if !known && m.Backup.IsNull() && m.Local.IsNull() { // run.Preflight needs the other values
		resp.Diagnostics.Append(diags.Warning(plan.NoBackups()))
	}
	if !known || replaces {
		r.preview(ctx, req.Config, &m, replaces, &resp.Diagnostics)
	}
	if !known || resp.Diagnostics.HasError() {
		return
	}
	steps := func(want spec.Cluster) { // the steps stay unknown until every node has a zone
		if len(want.Unplaced()) == 0 {
			resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("planned_operations"), plan.ForNew(want).ForPolicies())...)
		}
	}
	steps(want)
	if r.env.ReadOnly { // observers cannot inspect machines that have no agent
		return
	}
	binary, err := r.binary(ctx, want, existing{mayAdopt: !replaces})
	switch {
	case errors.Is(err, env.ErrUnknown):
		return
	case err != nil:
		resp.Diagnostics.Append(diags.Error(problem.From("The holdfast binary is missing", err, "")))
		return
	}
	if replaces { // the old cluster occupies the location, and is destroyed first
		return
	}
	p, err := r.env.OpenCluster(want)
	switch {
	case errors.Is(err, env.ErrUnknown):
		return
	case err != nil:
		resp.Diagnostics.Append(diags.Error(problem.From("The machines cannot be reached", err, "")))
		return
	}
	if !model.WithRestoreIdentity(ctx, req.Config, &want, &resp.Diagnostics) {
		return
	}
	found := run.Preflight(ctx, p, want, binary)
	steps(found.Want)
	// Terraform does not indicate whether it is replacing a tainted resource, and it runs this plan before it destroys
	// one. The remains of the failed creation may be the only obstacle, and Create checks again once they are gone.
	if found.Unopened {
		diags.Warn(found.Refused, &resp.Diagnostics)
	} else {
		for _, p := range found.Refused {
			resp.Diagnostics.Append(diags.Error(p))
		}
	}
	if found.Resumes != "" {
		planResumption(ctx, found, resp)
	}
	if tainted { // the cluster that Preflight has found is destroyed first
		found.Notices = slices.DeleteFunc(found.Notices, func(p problem.Error) bool { return errors.Is(p.Err, plan.ErrAdopts) })
	}
	diags.Warn(found.Notices, &resp.Diagnostics)
	if len(found.Refused) == 0 && !slices.ContainsFunc(found.Notices, func(p problem.Error) bool { return run.IsUnreachable(p.Err) }) {
		diags.Warn(r.cloudNotices(ctx, want, uuid.NewV4().String(), nil), &resp.Diagnostics)
	}
}

// warnOfNoWayIn warns if the configuration specifies no way into new machines on Compute Engine. It reads single attributes,
// because the first plan of a module has other values that are not known yet.
func (r *Resource) warnOfNoWayIn(ctx context.Context, config tfsdk.Config, ds *diag.Diagnostics) {
	var name, project, via types.String
	var external types.Bool
	ds.Append(config.GetAttribute(ctx, path.Root("name"), &name)...)
	ds.Append(config.GetAttribute(ctx, path.Root("gce").AtName("project"), &project)...)
	ds.Append(config.GetAttribute(ctx, path.Root("gce").AtName("ssh_via"), &via)...)
	ds.Append(config.GetAttribute(ctx, path.Root("gce").AtName("external_addresses"), &external)...)
	if project.ValueString() == "" || name.IsUnknown() || via.IsUnknown() || external.IsUnknown() {
		return
	}
	p, _ := r.env.Open(spec.Location{Project: project.ValueString(), Cluster: name.ValueString()}) // planNew reports a failure
	if at, ok := p.(*gce.Platform); ok && at != nil {
		if notice := at.ViaNotice(machines.Via(via.ValueString()), external.ValueBool(), "gce.ssh_via"); notice != nil {
			ds.Append(diags.Warning(*notice))
		}
	}
}

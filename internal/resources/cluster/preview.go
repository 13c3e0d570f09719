// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/sshhost"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// previewTimeout limits the lookups of a preview, without which the plan can do.
const previewTimeout = 15 * time.Second

// preview does what is possible for a new cluster that run.Preflight cannot check: one with unknown values, as in the first
// plan of a module, or one that replaces another. It refuses a binary before anything is created or destroyed.
func (r *Resource) preview(ctx context.Context, config tfsdk.Config, m *model.Cluster, replaces bool, ds *diag.Diagnostics) {
	if !m.Local.IsNull() || r.env.ReadOnly || m.GCE.IsNull() && !replaces {
		return
	}
	var binary string
	if !m.Binary.IsUnknown() && !m.BinaryVersion.IsUnknown() {
		pin := spec.Cluster{Binary: m.Binary.ValueString(), BinaryVersion: m.BinaryVersion.ValueString()}
		binary, _ = r.binary(ctx, pin, existing{}) // a plan with known values reports the failure
	}
	var err error
	switch {
	case !m.GCE.IsNull():
		err = r.previewCloud(ctx, config, m, gce.Draft{Replaces: replaces, Binary: binary}, ds)
	case binary != "":
		_, err = sshhost.BinaryGOARCH(binary)
	}
	if err != nil {
		next := build.InstallHint("") + " Then set HOLDFAST_BINARY or the provider's binary to its path."
		ds.Append(diags.Error(problem.From("The cluster cannot be created here", err, next)))
	}
}

// previewCloud completes the draft from single attributes of the configuration, and checks it.
func (r *Resource) previewCloud(ctx context.Context, config tfsdk.Config, m *model.Cluster, draft gce.Draft, ds *diag.Diagnostics) error {
	text := func(at path.Path) (value types.String) {
		if config.GetAttribute(ctx, at, &value).HasError() {
			return types.StringUnknown()
		}
		return value
	}
	cloud := path.Root("gce")
	via := text(cloud.AtName("ssh_via"))
	draft.Via = machines.Via(via.ValueString())
	draft.MayUseIAP = via.IsUnknown() || draft.Via == machines.ViaIAP
	draft.Zones = map[string]string{}
	if m.Nodes.IsUnknown() {
		draft.Zones[""] = ""
	}
	for _, name := range slices.Sorted(maps.Keys(m.Nodes.Elements())) {
		node := path.Root("nodes").AtMapKey(name)
		kind := text(node.AtName("machine_type"))
		if kind.IsNull() {
			kind = text(cloud.AtName("machine_type"))
		}
		zone := cmp.Or(text(node.AtName("zone")).ValueString(), text(cloud.AtName("zones").AtListIndex(0)).ValueString())
		draft.Zones[kind.ValueString()] = cmp.Or(draft.Zones[kind.ValueString()], zone)
	}
	var at *gce.Platform
	if project := text(cloud.AtName("project")).ValueString(); project != "" && !m.Name.IsUnknown() {
		p, _ := r.env.Open(spec.Location{Project: project, Cluster: m.Name.ValueString()}) // the apply's own plan reports a failure
		at, _ = p.(*gce.Platform)
	}
	if at == nil {
		diags.Warn(draft.Unchecked(), ds)
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, previewTimeout)
	defer cancel()
	notices, err := at.Preview(ctx, draft)
	diags.Warn(notices, ds)
	return err
}

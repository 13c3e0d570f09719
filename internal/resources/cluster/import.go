// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/imported"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// projectClusterRE matches PROJECT/CLUSTER, the short import ID of a Compute Engine cluster.
var projectClusterRE = lazyregexp.New(`^[a-z0-9.:-]+/[a-z0-9-]+$`)

// ImportState implements resource.ResourceWithImportState. It builds the whole state from the platform, the agents'
// specs and the engines' settings.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	id := req.ID
	if projectClusterRE.MatchString(id) && !strings.HasPrefix(id, "gce:") { // a project's ID may have a colon too
		id = "gce:" + id
	}
	if id == "" && req.Identity != nil {
		resp.Diagnostics.Append(req.Identity.GetAttribute(ctx, path.Root("location"), &id)...)
	}
	where, err := spec.ParseLocation(id)
	if err != nil {
		resp.Diagnostics.AddError("The cluster cannot be imported", err.Error())
		return
	}
	var f *imported.Config
	p, err := r.env.Open(where)
	if err == nil {
		f, err = imported.Find(ctx, p, where)
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The cluster cannot be imported", err, "This step changed nothing.")))
		return
	}
	set := func(name string, v any) {
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root(name), v)...)
	}
	d := f.Cluster
	set("id", f.ID)
	for name, value := range f.ClusterAttributes(where) {
		set(name, value)
	}
	resp.Diagnostics.Append(model.ImportOptions(ctx, d.Options, &resp.State)...)
	recorded, err := p.Ownership(ctx, f.ID)
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The cluster cannot be imported", err, "This step changed nothing.")))
		return
	}
	protected := f.Cloud == nil || f.Cloud.DeletionProtection // Compute Engine machines also record the protection
	mine := ownership{Unconfigured: f.Unconfigured}
	if recorded != nil {
		protected, mine.OwnerID = recorded.Protected, recorded.OwnerID
	}
	if recorded != nil || f.Unconfigured {
		mine.save(ctx, resp.Private, &resp.Diagnostics)
	}
	set("deletion_protection", protected)
	set("effective", types.MapValueMust(model.EffectiveType().ElemType, nil))
	set("pending", []string{})
	set("endpoints", map[string]string{})
	set("ready_nodes", []string{})
	maps.DeleteFunc(d.Settings, func(name, value string) bool { return slices.Contains(setUndeclared[name], value) })
	if len(d.Settings) > 0 {
		set("settings", d.Settings)
	}
	setIdentity(ctx, resp.Identity, where, &resp.Diagnostics)
}

// setUndeclared has the values that an apply or an upgrade stores, also if the configuration omits their settings. In an imported
// state, they would look as if they had been removed from the configuration.
var setUndeclared = map[string][]string{
	settings.RestrictBootstrap:  {"true"},
	settings.ExactRules:         {"true"},
	settings.EnforceAgentTokens: {"false", "true"},
	settings.History:            {"false"},
}

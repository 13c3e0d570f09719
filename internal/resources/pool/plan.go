// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pool

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	claims "github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ModifyPlan implements resource.ResourceWithModifyPlan.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if r.env == nil {
		return
	}
	missingFiles := steps.PlanSums(ctx, &req, resp)
	if resp.Diagnostics.Append(missingFiles...); resp.Diagnostics.HasError() {
		return
	}
	r.plan(ctx, req, resp)
	if !resp.Plan.Raw.IsNull() && !resp.Plan.Raw.Equal(req.State.Raw) {
		planPlaces(ctx, req, resp)
	}
	if !resp.Diagnostics.HasError() {
		r.env.EnterIntent(ctx, req, resp, poolIntent(model.PoolOf(req.State.Raw), model.PoolOf(req.Config.Raw)))
	}
}

// poolIntent returns what a plan means for the ownership of pools. A pool that is absent or unknown has no name or no cluster.
func poolIntent(was, is config.Pool) claims.Intent {
	in := claims.Intent{Obstacle: "the destruction deletes its machines"}
	had, wants := poolObject(was), poolObject(is)
	if is.ClusterID != "" && is.Name != "" {
		in.Owns = []claims.Scope{{Object: wants}}
	}
	switch {
	case was.Name == "":
	case had == wants:
		in.Keeps = map[claims.Object]bool{had: true}
	default:
		in.Drops = []claims.Object{had}
	}
	return in
}

// plan plans the steps of a pool. While a value is unknown, so are they.
func (r *Resource) plan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	rec, _ := private.Load[record](ctx, req.Private, private.BaselineKey, ds)
	c := model.PoolOf(req.Config.Raw)
	was := model.PoolOf(req.State.Raw)
	isNew := c.ClusterID != was.ClusterID || c.Name != was.Name // also true of a destroy, and of the second plan of a replacement
	if isNew && len(rec.Strays) > 0 {
		ds.Append(diags.Warning(plan.StrayNotice(rec.Strays, "They are deleted with the pool.")))
	}
	if req.Plan.Raw.IsNull() {
		return
	}
	if req.State.Raw.IsNull() {
		planSuccessor(ctx, req.Config, resp)
	}
	r.env.PinHostKeys(ctx, req.Private, ds)
	known := model.KnownPool(req.Config.Raw, req.State.Raw)
	if taken := r.checkJoining(ctx, known, was, rec); taken != nil {
		ds.Append(diags.Error(*taken))
		return
	}
	if !req.Config.Raw.IsFullyKnown() {
		if !isNew && !req.Plan.Raw.Equal(req.State.Raw) {
			ds.AddWarning("The steps of the pool are not known yet", "Its configuration depends on values that the apply determines. "+
				"If they require it, nodes are restarted, replaced or removed.\n\nTo review the steps, first apply the other resources with -target.")
			diags.Warn(r.knownDestruction(ctx, known, was, rec), ds)
		}
		return
	}
	c.ClaimTime = was.ClaimTime
	c.Sums = model.PoolOf(req.Plan.Raw).Sums
	want, err := c.Spec()
	if err != nil {
		ds.Append(diags.Error(problem.From("The configuration cannot be read", err, "")))
		return
	}
	if isNew {
		if refused := r.sharedOptions(ctx, c).CheckSecrets(want); refused != nil {
			ds.Append(diags.Error(*refused))
			return
		}
		ops := plan.ForNew(want)
		planApply(ctx, ops, model.ListOf(ctx, ops.Summary(), ds), resp)
		return
	}
	old, _ := was.Spec() // it was validated before it was stored
	u := plan.Update{ID: c.ClusterID, Old: rec.Parent.Complete(old), Want: rec.Parent.Complete(want), Recorded: &rec.Baseline,
		SecretsChanged: c.SecretsVersion != was.SecretsVersion, SecretsOwed: rec.SecretsOwed}
	r.planUpdate(ctx, u, want, rec, creationFailed(ctx, req.State, ds) || !req.Plan.Raw.Equal(req.State.Raw), resp)
}

// sharedOptions returns those that the cluster of a new pool has after the apply. If it is nil, the apply checks them.
func (r *Resource) sharedOptions(ctx context.Context, c config.Pool) *plan.Shared {
	if change, follows := r.env.Changes.Of(c.ClusterID); follows {
		return change.Shared
	}
	servers, _ := r.servers(ctx, c, record{})
	return servers.Shared
}

// checkJoining refuses the nodes of another pool, which might delete them in the same apply. What cannot be observed now is
// left to the apply.
func (r *Resource) checkJoining(ctx context.Context, known, was config.Pool, rec record) *problem.Error {
	if known.ClusterID == "" || known.Name == "" {
		return nil
	}
	var owners plan.Owners
	var joining []string
	if want, err := known.Spec(); err == nil {
		joining = slices.DeleteFunc(want.Names(), func(name string) bool {
			_, had := was.Nodes[name]
			return had
		})
		if p, err := r.env.Open(want.Location); err == nil {
			owners, _ = run.OwnersOf(ctx, p, known.ClusterID, joining)
		}
	}
	return owners.CheckJoining(joining, known.Name, rec.Name)
}

// knownDestruction warns of the removals and replacements that follow from the known values of a configuration.
func (r *Resource) knownDestruction(ctx context.Context, known, was config.Pool, rec record) []problem.Error {
	old, _ := was.Spec() // it was validated before it was stored
	want, err := known.Spec()
	if err != nil {
		return []problem.Error{problem.From("The known steps of the pool cannot be listed", err, "")}
	}
	u := plan.Update{ID: was.ClusterID, Old: rec.Parent.Complete(old), Want: rec.Parent.Complete(want), Recorded: &rec.Baseline}
	for _, name := range u.Joining() { // their values may be missing
		delete(u.Want.Nodes, name)
		if u.Want.Cloud != nil {
			delete(u.Want.Cloud.Nodes, name)
		}
	}
	var seen plan.Observation
	if len(plan.Reconfigured(u.Old, u.Want)) > 0 {
		if p, err := r.env.OpenCluster(u.Want); err == nil { // the second plan reports an error
			run.ObservePlatform(ctx, p, u.Want.Platform(u.ID, "", nil), &seen)
		}
	}
	ops := append(u.Operations(seen), plan.RemoveStrays(want, rec.Strays)...)
	all := ops.Warnings(u.Want)
	if leaving := ops.Of(plan.KindLeave).Nodes(); len(leaving) > 0 {
		all = append(all, problem.Error{What: "Nodes leave the pool", Why: "the apply removes " + strings.Join(leaving, ", "), Next: "To keep a node, add it to nodes again."})
	}
	return all
}

// planUpdate plans an existing pool. own is u.Want without what it inherits, and edited is set if its configuration has changed.
func (r *Resource) planUpdate(ctx context.Context, u plan.Update, own spec.Cluster, rec record, edited bool, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	var seen plan.Observation
	if len(plan.Reconfigured(u.Old, u.Want)) > 0 {
		p, err := r.env.OpenCluster(u.Want)
		if err != nil {
			ds.Append(diags.Error(problem.From("The pool's machines cannot be reached", err, "")))
			return
		}
		run.ObservePlatform(ctx, p, u.Want.Platform(u.ID, "", nil), &seen)
	}
	diags.Report(u.CheckPlatform(seen), ds)
	diags.Report(plan.Findings{Errors: plan.PoolRefusals(u.Old, u.Want)}, ds)
	removals := plan.RemoveStrays(u.Want, rec.Strays)
	changes := edited || len(removals) > 0 || len(u.SecretsOwed) > 0 || len(plan.For(u.ID, u.Old, u.Want, *u.Recorded)) > 0
	change, follows := r.env.Changes.Of(u.ID)
	inherited := u.Want.Options
	lacking := rec.Parent.Shared.CheckDNSToken(own)
	if follows {
		rec.Parent.Shared = change.Shared
		u.Want = rec.Parent.Complete(own)
		lacking = change.Shared.CheckSecrets(own)
	}
	renamed := inherited.Domain != u.Want.Options.Domain || inherited.AltDomain != u.Want.Options.AltDomain
	if ds.HasError() || (!changes && !follows) {
		if lacking != nil { // an error would also stop a destroy
			ds.Append(diags.Warning(*lacking))
		}
		ds.Append(r.env.Unchanged(*u.Recorded)...)
		return
	}
	if refused := cmp.Or(u.Recorded.CheckEngines(u.Want.Location), lacking); refused != nil {
		ds.Append(diags.Error(*refused))
		return
	}
	// The steps that follow from the cluster's plan are not listed, because its second plan may differ from the first.
	shown := types.ListUnknown(types.StringType)
	if changes && !renamed {
		shown = model.ListOf(ctx, append(u.Operations(seen), removals...).Summary(), ds)
	}
	if change.Upgrade.Sum != "" {
		u.Recorded.Binary = change.Upgrade.Sum
		u.Recorded.BinaryVersion = change.Upgrade.Version
	}
	ops := append(u.Operations(seen), removals...)
	planApply(ctx, ops, shown, resp)
	if !r.env.Refreshed(poolID(u.ID, u.Want.Pool.Name)) { // Terraform would print the second plan's warnings after the work
		return
	}
	diags.Warn(ops.Warnings(u.Want), ds)
	if len(removals) > 0 {
		ds.Append(diags.Warning(plan.StrayNotice(removals.Nodes(), "The apply removes them. To keep one, add it to nodes.")))
	}
	if follows {
		ds.Append(diags.Warning(followNotice(change.Upgrade, renamed)))
	}
}

// poolID identifies a pool among the clusters and pools of a configuration.
func poolID(clusterID, name string) string { return clusterID + "/" + name }

// planApply makes Terraform apply a pool, with the approved operations.
func planApply(ctx context.Context, ops plan.Operations, shown types.List, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	ds.Append(resp.Plan.SetAttribute(ctx, path.Root("planned_operations"), shown)...)
	ds.Append(resp.Plan.SetAttribute(ctx, path.Root("unready_nodes"), types.ListUnknown(types.StringType))...)
	private.Store(ctx, resp.Private, private.ApprovedKey, ops, ds)
}

func followNotice(upgrade plan.Build, renamed bool) problem.Error {
	p := problem.Error{What: "The pool follows a change of its cluster",
		Why:  "its nodes get the cluster's servers, CA, labels and inherited network settings after the cluster has changed",
		Next: "If the CA or all servers are replaced, the nodes cannot connect until then."}
	if upgrade != (plan.Build{}) {
		p.Why += ". They also get any new binary, and their engines then restart in batches"
	}
	if renamed {
		p.Why += ". They inherit the cluster's new domain, for which their engines restart in batches"
	}
	return p
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pool

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/ownership"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/claim"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const notApplied = "The plan could not be applied to the pool"

// Create implements resource.Resource. It takes over the nodes that the pool already has. See failed.go for a failure.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	ds := &resp.Diagnostics
	c := model.PoolOf(req.Config.Raw)
	c.Sums = model.PoolOf(req.Plan.Raw).Sums
	w := r.prepare(ctx, c, nil, record{}, ds)
	if w == nil {
		return
	}
	w.Plan = plan.ForNew(w.Want)
	err := w.Converge(ctx)
	diags.Warn(w.Notices, ds)
	r.save(ctx, w, req.Plan, &resp.State, resp.Private, ds)
	if rec, _ := private.Load[record](ctx, resp.Private, private.BaselineKey, ds); len(rec.Strays) > 0 {
		ds.Append(diags.Warning(plan.StrayNotice(rec.Strays, "The next plan shows their removal. To keep one, add it to nodes.")))
	}
	if err != nil {
		markFailed(ctx, &resp.State, ds)
		p := problem.From(notApplied, err, "")
		p.Next = strings.TrimSpace(p.Next + " The next apply keeps the nodes that are still listed, although Terraform calls that a replacement.")
		ds.Append(diags.Error(p))
	}
}

// Update implements resource.Resource. Nodes leave last, so that those that replace them serve by then.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	ds := &resp.Diagnostics
	r.env.PinHostKeys(ctx, req.Private, ds)
	approved, _ := private.Load[plan.Operations](ctx, req.Private, private.ApprovedKey, ds)
	ds.Append(resp.Private.SetKey(ctx, private.ApprovedKey, nil)...)
	rec, _ := private.Load[record](ctx, req.Private, private.BaselineKey, ds)
	old := model.PoolOf(req.State.Raw)
	w := r.prepare(ctx, model.PlannedPool(ctx, req.Plan.Raw, req.Config.Raw), &old, rec, ds)
	if w == nil {
		return
	}
	w.Plan = approved
	w.Confirmed = rec.Confirmed
	err := w.Converge(ctx)
	rec.oweSecrets(w.Unfinished, model.PoolOf(req.Plan.Raw).SecretsVersion != old.SecretsVersion)
	private.Store(ctx, resp.Private, private.BaselineKey, rec, ds)
	if leaving := approved.Of(plan.KindLeave).Nodes(); err == nil && len(leaving) > 0 {
		err = r.remove(ctx, w, old, leaving)
	}
	diags.Warn(w.Notices, ds)
	r.save(ctx, w, req.Plan, &resp.State, resp.Private, ds)
	if err == nil {
		r.env.PruneHostKeys(ctx, w.Want.Location, resp.Private, ds)
		return
	}
	// A refresh shows what remains to be done, except for the nodes that have yet to leave, and for new secrets.
	var was, planned types.Map
	var version types.String
	ds.Append(req.State.GetAttribute(ctx, path.Root("nodes"), &was)...)
	ds.Append(req.Plan.GetAttribute(ctx, path.Root("nodes"), &planned)...)
	ds.Append(req.State.GetAttribute(ctx, path.Root("provision_secrets_version"), &version)...)
	ds.Append(resp.State.SetAttribute(ctx, path.Root("nodes"), model.WithAddedNodes(ctx, planned, was, ds))...)
	ds.Append(resp.State.SetAttribute(ctx, path.Root("provision_secrets_version"), version)...)
	ds.Append(diags.Error(problem.From(notApplied, err, "Completed steps are kept, and the next apply resumes from here.")))
}

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	ds := &resp.Diagnostics
	r.env.PinHostKeys(ctx, req.Private, ds)
	c := model.PoolOf(req.State.Raw)
	if r.env.Adopted.Has(poolObject(c)) { // its claim may not have reached a node yet
		ds.AddWarning("The nodes of the pool are kept", "Another resource of this apply has taken over the pool "+c.Name+".")
		return
	}
	next := takeSuccessor(ctx, resp.Private, ds)
	rec, _ := private.Load[record](ctx, req.Private, private.BaselineKey, ds)
	servers, _ := r.servers(ctx, c, rec) // the pool of a broken cluster can be destroyed
	w, err := r.open(ctx, c, servers)
	if err == nil {
		names := slices.Concat(w.Want.Names(), rec.Strays)
		if creationFailed(ctx, req.State, ds) {
			names = next.leaves(c, names, ds)
		}
		w.Confirmed, w.LastClaim = rec.Confirmed, rec.LastClaim
		err = w.Remove(ctx, w.Platform, names)
		diags.Warn(w.Notices, ds)
	}
	if err != nil {
		ds.Append(diags.Error(problem.From("The pool could not be destroyed", err, "Destroy it again: nodes that are already removed are skipped.")))
	}
}

func poolObject(c config.Pool) ownership.Object {
	return ownership.Object{ClusterID: c.ClusterID, Kind: "pool", Name: c.Name}
}

// prepare returns the apply of a configuration, or nil after adding an error to ds. was is nil for a creation.
func (r *Resource) prepare(ctx context.Context, c config.Pool, was *config.Pool, last record, ds *diag.Diagnostics) *run.Pool {
	if ds.HasError() {
		return nil
	}
	if was != nil {
		c.ClaimTime = was.ClaimTime
	}
	if !r.env.Adopted.Add(poolObject(c)) {
		ds.AddAttributeError(path.Root("name"), "Two pools have one name", "Another pool of this cluster is named "+c.Name+".\n\nUse another name.")
		return nil
	}
	var w *run.Pool
	servers, err := r.servers(ctx, c, last)
	if err == nil {
		w, err = r.open(ctx, c, servers)
	}
	if err == nil {
		w.Adopts = was == nil
		err = w.Prepare(ctx)
	}
	if err != nil {
		ds.Append(diags.Error(problem.From(notApplied, err, "The pool was not changed.")))
		return nil
	}
	return w
}

// remove removes nodes that only the previous configuration has.
func (r *Resource) remove(ctx context.Context, w *run.Pool, was config.Pool, names []string) error {
	old, err := r.open(ctx, was, w.Servers)
	if err != nil {
		return err
	}
	return w.Remove(ctx, old.Platform, names)
}

// loginTime is what each node adds to an observation if the machines take turns with a few tunnels.
const loginTime = time.Second

// save writes the state after an apply, even one that was interrupted.
func (r *Resource) save(ctx context.Context, w *run.Pool, planned tfsdk.Plan, state *tfsdk.State, in private.State, ds *diag.Diagnostics) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), env.FinalObserveTimeout+time.Duration(len(w.Want.Nodes))*loginTime)
	defer cancel()
	state.Raw = planned.Raw
	var shown types.List
	ds.Append(planned.GetAttribute(ctx, path.Root("planned_operations"), &shown)...)
	if shown.IsUnknown() {
		ds.Append(state.SetAttribute(ctx, path.Root("planned_operations"), w.Plan.Summary())...)
	}
	if w.Adopts {
		ds.Append(state.SetAttribute(ctx, path.Root("claim_time"), claim.Format(w.Want.Pool.Claim))...)
	}
	r.record(ctx, w, state, in, ds)
	keepPlannedPlaces(ctx, planned, state, ds)
}

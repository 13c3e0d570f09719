// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Update implements resource.Resource. If it fails, the state records the progress made.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	defer r.env.ForgetClusters()
	r.env.PinHostKeys(ctx, req.Private, &resp.Diagnostics)
	var m, was model.Cluster
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	mine, _ := loadOwnership(ctx, req.Private, &resp.Diagnostics)
	if mine.OnlyUnprotects {
		r.unprotect(ctx, &m, mine, resp)
		return
	}
	w := r.newApply(ctx, &m, req.Config, existingOf(ctx, &was, req.Private, &resp.Diagnostics), &resp.Diagnostics)
	if w == nil {
		return
	}
	defer recordApplied(ctx, w, resp.Private, &resp.Diagnostics)
	defer r.env.SaveHostKeys(ctx, w.Want.Location, resp.Private, &resp.Diagnostics)
	m.Location = m.ServerLocation(ctx, was.Location, &resp.Diagnostics)
	w.ID = m.ID.ValueString()
	expect(w.Platform, w.ID)
	if mine.Loss != nil {
		r.rebuild(ctx, w, &m, mine, resp)
		return
	}
	planned := effective.Of(ctx, &m, &resp.Diagnostics)
	last := effective.Of(ctx, &was, &resp.Diagnostics)
	w.Known = effective.Created(w.Want, last)
	w.Plan, _ = private.Load[plan.Operations](ctx, req.Private, private.ApprovedKey, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, private.ApprovedKey, nil)...)
	if m.PlannedOperations.IsUnknown() { // the zones of new nodes were unknown
		m.PlannedOperations = model.ListOf(ctx, w.Plan.ForPolicies(), &resp.Diagnostics)
	}
	old, oldKnown := was.Desired(ctx, &resp.Diagnostics)
	if mine.Unconfigured {
		oldKnown = false
		for _, name := range w.Want.Servers() {
			w.Known[name] = true
		}
	}
	if oldKnown {
		w.Want = w.Want.After(old)
		w.Required = plan.Readdressed(old, w.Want)
		w.Leaving = r.leaving(old, w.Want.Location, w.Plan, &resp.Diagnostics)
	}
	rec, _ := private.Load[record](ctx, req.Private, private.BaselineKey, &resp.Diagnostics)
	timeout, ds := m.Timeouts.Update(ctx, updateTimeout+w.Plan.SoakTime(w.Want))
	resp.Diagnostics.Append(ds...)
	if resp.Diagnostics.HasError() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if oldKnown {
		if p := r.stale(limited, newChange(w.ID, old, w.Want, last), rec, w.Plan); p != nil {
			resp.Diagnostics.Append(diags.Error(*p))
			return
		}
	}
	w.Restore = mine.Restore
	err := w.Protect(limited, mine.OwnerID)
	if err == nil {
		err = w.Converge(limited)
	}
	diags.Warn(w.Notices, &resp.Diagnostics)
	if err == nil && (mine.Restore || mine.Unconfigured) {
		mine.Restore, mine.Unconfigured = false, false
		mine.save(ctx, resp.Private, &resp.Diagnostics)
	}

	after, cancelAfter := context.WithTimeout(context.WithoutCancel(ctx), env.FinalObserveTimeout)
	defer cancelAfter()
	for name, n := range last {
		if err == nil { // pending operations are done, unless an agent still reports them
			n.Pending = nil
			last[name] = n
		}
	}
	v := r.afterApply(after, w, last, resp.Private, &resp.Diagnostics)
	if p := w.Plan.Defeated(v.seen.Nodes); p != nil && err == nil { // the state is still saved as planned, so that no step is repeated
		defer resp.Diagnostics.Append(diags.Error(*p))
	} else if p := plan.Overrides(v.seen.Nodes); p != nil { // a restart may have activated one
		resp.Diagnostics.Append(diags.Warning(*p))
	}
	if err == nil {
		v.keepPlanned(w, &m)
	}
	if left := v.shortfalls(w.Want); err == nil && len(left) > 0 {
		err = &problem.Error{What: "The cluster does not match the plan", Why: lines(left), Next: "Plan and apply again. If the problem persists, check the agents' logs."}
	}
	if err != nil {
		p := problem.From("The plan could not be applied to the cluster", err, "")
		p.Next = join(p.Next, "Completed steps are kept, and the next apply resumes from here.")
		resp.Diagnostics.Append(diags.Error(p))
		if len(w.Skipped()) > 0 {
			m = stillRequested(was, m)
		}
		// Restore the previous values of attributes whose progress cannot be observed, because planned values may be
		// unapplied or unknown. This also keeps the next plan from looking for the cluster at a new address that did
		// not work.
		m.TLS, m.SecretsVersion, m.SSH, m.Location = was.TLS, was.SecretsVersion, was.SSH, was.Location
		m.CACertificate = was.CACertificate
		observeCA(after, &m, w.Platform, old, v.seen.Nodes)
		m.BinaryVersion = was.BinaryVersion
		m.Nodes = withoutNodes(ctx, model.WithAddedNodes(ctx, was.Nodes, m.Nodes, &resp.Diagnostics), w.Left())
		m.Stores, m.SideDisk, m.Binary, m.Settings, m.Endpoints = was.Stores, was.SideDisk, was.Binary, was.Settings, was.Endpoints
		resp.Diagnostics.Append(v.set(ctx, &m)...)
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
		if where, ok := was.DesiredLocation(ctx, &resp.Diagnostics); ok {
			setIdentity(ctx, resp.Identity, where, &resp.Diagnostics)
		}
		return
	}
	for name, p := range planned {
		v.effective[name] = effective.AfterApply(v.effective[name], p)
	}
	if m.CACertificate.IsUnknown() {
		m.CACertificate = was.CACertificate
		observeCA(after, &m, w.Platform, w.Want, v.seen.Nodes)
	}
	r.env.PruneHostKeys(ctx, w.Want.Location, resp.Private, &resp.Diagnostics)
	v.settings = nil // the apply has set the settings as planned
	resp.Diagnostics.Append(v.set(ctx, &m)...)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	setIdentity(ctx, resp.Identity, w.Want.Location, &resp.Diagnostics)
}

// leaving describes the nodes that the operations remove from configuration old.
func (r *Resource) leaving(old spec.Cluster, now spec.Location, ops plan.Operations, ds *diag.Diagnostics) (l run.Leaving) {
	names := ops.Of(plan.KindLeave).Nodes()
	if len(names) == 0 {
		return l
	}
	l.Clients = slices.DeleteFunc(names, func(name string) bool { return !old.Nodes[name].Client })
	var err error
	if l.From, err = r.env.Open(withCurrentMachines(old.Location, now)); err != nil {
		ds.Append(diags.Error(problem.From("The nodes to remove cannot be reached", err, "This step changed nothing.")))
	}
	return l
}

// withoutNodes returns nodes without those that the apply has removed. If the user then reverts the edit, they join as new nodes.
func withoutNodes(ctx context.Context, nodes types.Map, removed []string) types.Map {
	all := nodes.Elements()
	for _, name := range removed {
		delete(all, name)
	}
	return types.MapValueMust(nodes.ElementType(ctx), all)
}

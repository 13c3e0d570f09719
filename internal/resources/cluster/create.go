// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Create implements resource.Resource. See failed.go for what a failure leaves in the state.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	defer r.env.ForgetClusters()
	var m model.Cluster
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	w := r.newApply(ctx, &m, req.Config, existing{mayAdopt: true}, &resp.Diagnostics)
	if w == nil {
		return
	}
	defer recordApplied(ctx, w, resp.Private, &resp.Diagnostics)
	defer r.env.SaveHostKeys(ctx, w.Want.Location, resp.Private, &resp.Diagnostics)
	fallback := createTimeout
	if w.Want.Location.Remote() {
		fallback = createSSHTimeout
	}
	timeout, ds := m.Timeouts.Create(ctx, fallback)
	resp.Diagnostics.Append(ds...)
	fail := func(p problem.Error) { resp.Diagnostics.Append(diags.Error(p)) }

	if !r.env.ClaimLocation(w.Want.Location) {
		fail(problem.Error{What: "Two clusters at one location", Why: "another holdfast_cluster of this configuration is being created in " + w.Want.Location.String(), Next: "Use a separate location for each cluster. Nothing was created for this one."})
		return
	}

	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var p *problem.Error
	if w.ID, w.Adopted, p = run.NewID(limited, w.Platform, w.Want); p != nil {
		fail(*p)
		return
	}
	var was *platform.Ownership
	if w.Adopted {
		var err error
		if was, err = w.Platform.Ownership(limited, w.ID); err != nil {
			fail(problem.From("The cluster cannot be created here", err, "This step changed nothing."))
			return
		}
		if p := plan.CheckAdoption(w.Want, w.ID, was); p != nil {
			fail(*p)
			return
		}
		var refused []problem.Error
		if !run.Resumes(limited, w.Platform, w.Want, w.ID, was) {
			refused, err = run.CheckAdoption(limited, w.Platform, w.Want, was != nil && was.Unfinished)
		}
		if err != nil {
			refused = append(refused, problem.From("The cluster cannot be created here", err, "This step changed nothing."))
		}
		for _, p := range refused {
			fail(p)
		}
		if len(refused) > 0 {
			return
		}
		r.env.Adopted.MarkStateLost(w.ID)
	}
	w.First = !w.Adopted
	w.Plan = plan.ForNew(w.Want)
	w.Restore = w.Want.NeedsSetup()
	own := plan.NextOwnership(was, w.Adopted, w.Want.Protected)
	w.Ownership = new(own)
	switch {
	case was.Unopened(): // keep the record until the cluster opens, because only an unchanged record proves that it never opened
		w.Ownership = new(*was)
	case was != nil && was.OwnerID == "" && run.Unopened(limited, w.Platform, w.ID, was): // no disk has a record yet
		w.Ownership.Revision = 0
	}
	if err := w.Platform.Preflight(limited, w.Want.Platform(w.ID, w.Binary, nil)); err != nil {
		fail(problem.From("The cluster cannot be created here", err, "This step changed nothing."))
		return
	}

	// From here on, resources may exist that only the state records, so save it first.
	m.ID, m.Location = types.StringValue(w.ID), m.ServerLocation(ctx, types.StringNull(), &resp.Diagnostics)
	resp.Diagnostics.Append(observation{effective: map[string]effective.Node{}, ready: []string{}}.set(ctx, &m)...)
	m.Endpoints, m.CACertificate = types.MapValueMust(types.StringType, nil), types.StringNull()
	if m.PlannedOperations.IsUnknown() {
		m.PlannedOperations = model.ListOf(ctx, w.Plan.ForPolicies(), &resp.Diagnostics)
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	setIdentity(ctx, resp.Identity, w.Want.Location, &resp.Diagnostics)
	ownership{OwnerID: w.Ownership.OwnerID, Restore: w.Restore}.save(ctx, resp.Private, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}

	if w.Adopted && (was == nil || !was.Unfinished) { // the nodes serve already, and the plan showed no restart
		w.Plan = w.Plan.Where(func(o plan.Operation) bool { return o.Kind != plan.KindCreate })
	}
	err := w.Converge(limited)
	after, cancelAfter := context.WithTimeout(context.WithoutCancel(ctx), env.FinalObserveTimeout)
	defer cancelAfter()
	if _, unlike := errors.AsType[run.MismatchError](err); unlike {
		resp.State.RemoveResource(ctx) // otherwise the next apply would change the existing cluster to match this configuration
		fail(problem.From("The cluster cannot be created here", err, ""))
		return
	}
	diags.Warn(w.Notices, &resp.Diagnostics)
	var failure *problem.Error
	if err != nil {
		p, inState := creationError(after, w, err)
		if failure = &p; !inState {
			resp.State.RemoveResource(ctx)
			fail(p)
			return
		}
	} else {
		w.Ownership.OwnerID, w.Ownership.Protected = own.OwnerID, own.Protected
		ownership{OwnerID: own.OwnerID}.save(ctx, resp.Private, &resp.Diagnostics)
		if err := w.Finished(after); err != nil {
			resp.Diagnostics.Append(diags.Warning(problem.From("The cluster's owner is not recorded on all nodes", err, "The next apply that changes something records it.")))
		}
	}
	v := r.afterApply(after, w, nil, resp.Private, &resp.Diagnostics)
	observeCA(after, &m, w.Platform, w.Want, v.seen.Nodes)
	for _, p := range plan.OneDevice(w.Want, v.seen.Nodes, v.specs) {
		resp.Diagnostics.Append(diags.Warning(p))
	}
	if failure != nil {
		v.pending = append(v.pending, failedCreation)
	}
	resp.Diagnostics.Append(v.set(ctx, &m)...)
	// Values that were known in the plan must be returned unchanged, even if the apply did not reach them. Terraform
	// reports any other value as a provider bug. The next refresh shows the actual values.
	m.Settings = plannedSettings(ctx, req.Plan, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	if failure != nil {
		fail(*failure)
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/effective"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/spelling"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/private"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ModifyPlan implements resource.ResourceWithModifyPlan. It refuses unsupported changes, and plans the desired state of
// each node so that Terraform shows how the observed state differs.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	resp.Diagnostics.Append(model.WarnOfPlainBackups(req.Config.Raw)...)
	r.env.PinHostKeys(ctx, req.Private, &resp.Diagnostics)
	missingFiles := steps.PlanSums(ctx, &req, resp)
	defer func() { resp.Diagnostics.Append(missingFiles...) }() // also in a second plan, whose failure they may explain
	if resp.Diagnostics.HasError() {
		return
	}
	if req.State.Raw.IsNull() { // a new cluster: all computed attributes are unknown
		planOmitted(ctx, &req, resp, 0)
		r.planNew(ctx, req, resp)
		return
	}
	spelling.Keep(ctx, &req, resp)
	var was model.Cluster
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	if resp.Diagnostics.HasError() {
		return
	}
	r.env.Unplanned.Remove(was.ID.ValueString())
	mine, _ := loadOwnership(ctx, req.Private, &resp.Diagnostics)
	mine.Protected, mine.OnlyUnprotects = was.DeletionProtection.ValueBool() && !mine.Destroying && !mine.Loss.complete(), false
	defer func() { mine.save(ctx, resp.Private, &resp.Diagnostics) }()
	if req.Plan.Raw.IsNull() { // a destroy
		if mine.Protected && !creationFailed(&was) { // Delete removes a failed creation only if it has no data
			resp.Diagnostics.Append(diags.Error(plan.Protected(was.Name.ValueString())))
		}
		return
	}
	old, _ := was.Desired(ctx, &resp.Diagnostics) // a state has no unknown values
	planOmitted(ctx, &req, resp, len(old.Stores))
	var m model.Cluster
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if mine.Destroying {
		planReplacement(&m, resp)
		resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
		return
	}
	m.ID = was.ID
	rec, recorded := private.Load[record](ctx, req.Private, private.BaselineKey, &resp.Diagnostics)
	refreshed := r.env.Refreshed(m.ID.ValueString())
	// During an apply, Terraform prints the warnings of its second plan after the work is done. A plan with
	// -refresh=false cannot be told from that one.
	replanning := recorded && !refreshed && req.Config.Raw.IsFullyKnown()
	if replanning {
		defer func() { resp.Diagnostics = resp.Diagnostics.Errors() }()
	}
	if mine.Unconfigured && mine.Loss == nil { // after a loss, Update rebuilds the cluster
		planUnconfigured(ctx, &m, &was, resp)
		return
	}
	want, unknown := model.Assume(ctx, req.Plan, req.State, old, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	c := newChange(m.ID.ValueString(), old, want, effective.Of(ctx, &was, &resp.Diagnostics))
	c.Unknown = unknown
	resp.Diagnostics.Append(was.ReadyNodes.ElementsAs(ctx, &c.Ready, false)...)
	if !c.MachinesUnknown() {
		r.reexamine(ctx, c.ID, old, c.Observable(), rec.Baseline, &mine)
	}
	unprotects := len(unknown) == 0 && onlyUnprotects(old, want)
	if mine.Loss.complete() || (mine.Loss != nil && !unprotects) {
		r.planRebuild(ctx, req.Config, c, &m, &was, *mine.Loss, resp)
		return
	}
	if unprotects && skipsFullApply(ctx, &was, want, &resp.Diagnostics) {
		mine.OnlyUnprotects = true
		keepComputed(&m, &was)
		resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
		return
	}

	c.Replanning, c.Setup, c.SecretsChanged = replanning, mine.Restore, !was.SecretsVersion.Equal(m.SecretsVersion)
	if r.env.ReadOnly { // no destroy can follow
		c.Tolerate = plan.TolerateNothing
	}
	if mine.RefreshError != nil && c.MachinesUnknown() { // the new machines may not have that problem
		resp.Diagnostics.Append(diags.Warning(*mine.RefreshError))
	} else if mine.RefreshError != nil {
		c.Obstacles = append(c.Obstacles, *mine.RefreshError)
	}
	switch {
	case !recorded: // a release before 0.2.0 wrote the state, and -refresh=false skipped the refresh
		rec = r.reobserve(ctx, c, rec)
	case !refreshed:
		if p := r.cloudMoved(ctx, c, rec); p != nil {
			resp.Diagnostics.Append(diags.Error(*p))
			return
		}
	}
	c.Recorded = &rec.Baseline
	r.planUpdate(ctx, c, &m, &was, req, resp)
}

// planOmitted completes the plan in both req and resp with model.PlanOmitted.
func planOmitted(ctx context.Context, req *resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse, stores int) {
	model.PlanOmitted(ctx, req.Config, &req.Plan, stores, &resp.Diagnostics)
	resp.Plan.Raw = req.Plan.Raw
}

// planUpdate plans a change, and converts the result to attributes and diagnostics.
func (r *Resource) planUpdate(ctx context.Context, c change, m, was *model.Cluster, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	ds := &resp.Diagnostics
	binary, err := r.plannedBinary(ctx, c)
	if err != nil && !errors.Is(err, env.ErrUnknown) {
		c.Obstacles = append(c.Obstacles, problem.From("The holdfast binary is missing", err, ""))
	}
	var t run.Target // the location of a refused change is not opened, unless the refusal depends on the nodes
	if c.NeedsNodes() || c.NeedsMembers() || len(c.Refusals(plan.Observation{}).Errors) == 0 {
		t = r.target(c.ID, c.Observable())
	}
	t.Binary, t.ReadOnly = binary, r.env.ReadOnly
	var given types.Map
	var discarded diag.Diagnostics // unknown secrets are omitted from the dry run
	discarded.Append(req.Config.GetAttribute(ctx, path.Root("provision_secrets"), &given)...)
	t.Secrets = model.SecretsOf(ctx, given, &discarded)

	seen := run.ObserveUpdate(ctx, t, c.Update, plan.Observation{})
	result := plan.Compute(c.Update, seen)
	if diags.Report(result.Findings, ds); ds.HasError() {
		return
	}
	warnOfNewCA(ctx, c.Want, c.Created, seen.Machines, req.Private, ds)

	now := c.now
	if c.Want.Location.Remote() { // a local cluster gets a new binary with its next change
		now = withUpgrades(now, result.Operations)
	}
	m.Location = m.ServerLocation(ctx, was.Location, ds)
	moved := append(plan.Moves(c.Old, c.Want), plan.ReturnsElsewhere(c.Old, c.Want, seen.Machines)...)
	ds.Append(planComputed(ctx, m, was, c.Want, now, result.Specs, moved)...)
	m.PlannedOperations, m.CACertificate = was.PlannedOperations, was.CACertificate
	ds.Append(resp.Plan.Set(ctx, m)...)
	keepUnrepairable(ctx, req, resp)
	changes := !resp.Plan.Raw.Equal(req.State.Raw)
	if changes {
		if diags.Report(result.OnApply, ds); ds.HasError() {
			return
		}
		m.Effective = withOutcomes(ctx, m, c.Want, result.Operations, ds)
		planCA(ctx, m, was, c.Old, req.Private, ds)
		m.PlannedOperations = model.ListOf(ctx, result.Operations.ForPolicies(), ds)
		hideUncertain(ctx, m, was, c.Update, ds)
		if result.Unplaced {
			m.PlannedOperations = types.ListUnknown(types.StringType)
		}
		ds.Append(resp.Plan.Set(ctx, m)...)
		private.Store(ctx, resp.Private, private.ApprovedKey, result.Operations, ds)
		r.notifyPools(c.Update, result.Operations, seen)
	} else {
		ds.Append(r.env.Unchanged(*c.Recorded)...)
	}
	switch {
	case c.Replanning, seen.Platform == nil: // no warning is shown, or the project does not respond
	case c.Unknown.Any("gce", "nodes", "backup"): // the other notices would be about placeholders
		diags.Warn(r.standingNotices(ctx, c.Old, c.ID, c.Created), ds)
	case changes && !r.env.ReadOnly: // these concern the credentials and the network of an apply
		diags.Warn(r.cloudNotices(ctx, c.Want, c.ID, c.Created), ds)
	default:
		diags.Warn(r.standingNotices(ctx, c.Want, c.ID, c.Created), ds)
	}
}

// target opens the platforms of configuration d for a plan. If a platform cannot be opened, the error is left for the apply
// to report. Only the error of an invalid Compute Engine configuration is returned, in t.Err.
func (r *Resource) target(id string, d spec.Cluster) (t run.Target) {
	if p, err := r.env.Open(d.Location); err == nil {
		expect(p, id)
		t.Location = p
	}
	switch p, err := r.env.OpenCluster(d); {
	case err == nil:
		expect(p, id)
		t.Platform = p
	case errors.Is(err, env.ErrUnknown):
		t.Deferred = true
	case d.Cloud != nil:
		t.Err = err
	}
	return t
}

// cloudNotices returns the warnings that depend on the project's network and on the credentials. The parameter made is nil
// for a new cluster.
func (r *Resource) cloudNotices(ctx context.Context, want spec.Cluster, id string, made map[string]bool) []problem.Error {
	if want.Cloud == nil {
		return nil
	}
	p, err := r.env.OpenCluster(want)
	at, ok := p.(*gce.Platform)
	if err != nil || !ok {
		return nil
	}
	var buckets []gce.Bucket
	own := want.Backup != nil && want.Backup.CredentialsFile != ""
	if want.Backup != nil {
		buckets = append(buckets, gce.Bucket{Field: "backup.destination", URL: want.Backup.Destination, Write: true, OwnCredentials: own})
	}
	if made == nil && want.RestoreFrom != "" {
		buckets = append(buckets, gce.Bucket{Field: "restore_from", URL: want.RestoreFrom, OwnCredentials: own})
	}
	return at.Notices(ctx, want.Platform(id, "", made), buckets)
}

// standingNotices returns the part of cloudNotices that also applies to a plan without changes.
func (r *Resource) standingNotices(ctx context.Context, want spec.Cluster, id string, made map[string]bool) []problem.Error {
	p, err := r.env.OpenCluster(want)
	if at, ok := p.(*gce.Platform); err == nil && ok {
		return at.StandingNotices(ctx, want.Platform(id, "", made))
	}
	return nil
}

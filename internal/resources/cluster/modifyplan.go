// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ModifyPlan implements resource.ResourceWithModifyPlan. It refuses unsupported changes, and plans the desired state of
// each node so that Terraform shows how the observed state differs.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.State.Raw.IsNull() { // a new cluster: all computed attributes are unknown
		r.planNew(ctx, req, resp)
		return
	}
	var was model.Cluster
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	if resp.Diagnostics.HasError() {
		return
	}
	mine, _ := loadOwnership(ctx, req.Private, &resp.Diagnostics)
	mine.Protected, mine.OnlyUnprotects = was.DeletionProtection.ValueBool() && !mine.Destroying && !mine.Loss.complete(), false
	defer func() { mine.save(ctx, resp.Private, &resp.Diagnostics) }()
	if req.Plan.Raw.IsNull() { // a destroy
		if mine.Protected && !creationFailed(&was) { // Delete removes a failed creation only if it has no data
			resp.Diagnostics.Append(diags.Error(plan.Protected(was.Name.ValueString())))
		}
		return
	}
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
	rec, recorded := load[record](ctx, req.Private, recordKey, &resp.Diagnostics)
	refreshed := r.env.Refreshed(m.ID.ValueString())
	// During an apply, Terraform prints the warnings of its second plan after the work is done.
	replanning := rec.Refreshed && !refreshed
	if replanning {
		defer func() { resp.Diagnostics = resp.Diagnostics.Errors() }()
	}
	old, ok := was.Desired(ctx, &resp.Diagnostics)
	want, known := m.Desired(ctx, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	if ok && known {
		r.withNewHostKeys(ctx, m.ID.ValueString(), old, want, &mine)
	}
	if mine.Loss.complete() || mine.Loss != nil && (!known || !onlyUnprotects(old, want)) {
		r.planRebuild(ctx, req.Config, &m, &was, *mine.Loss, resp)
		return
	}
	if !ok || !known {
		var pending plan.Operations
		if ok && recorded {
			pending = plan.For(m.ID.ValueString(), old, old, rec.Baseline)
		}
		resp.Diagnostics.Append(diags.Warning(unknownSteps(ctx, &m, pending)))
		planPartly(ctx, &m, &was, &resp.Diagnostics)
		planCA(ctx, &m, &was, old, req.Private, &resp.Diagnostics)
		m.PlannedOperations = types.ListUnknown(types.StringType)
		m.Location = types.StringUnknown()
		if where, ok := m.DesiredLocation(ctx, &resp.Diagnostics); ok {
			m.Location = types.StringValue(where.String())
		}
		resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
		return
	}
	if onlyUnprotects(old, want) && skipsFullApply(ctx, &was, want, &resp.Diagnostics) {
		mine.OnlyUnprotects = true
		keepComputed(&m, &was)
		resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
		return
	}
	if mine.RefreshError != nil {
		resp.Diagnostics.Append(obstacle(*mine.RefreshError, old, want))
	}
	now := effectiveOf(ctx, &was, &resp.Diagnostics)
	update := plan.Update{Old: old, Want: want, Known: knownOf(now)}
	if update.ErrorsNeedNodes() {
		update.Nodes = r.agents(ctx, want)
	}
	for _, p := range update.Errors() {
		resp.Diagnostics.Append(diags.Error(p))
	}
	if _, err := r.env.FindBinary(want.Binary); err != nil && !errors.Is(err, env.ErrUnknown) {
		resp.Diagnostics.Append(obstacle(problem.From("The holdfast binary is missing", err, ""), old, want))
	}
	if resp.Diagnostics.HasError() {
		return
	}
	machines, err := r.machines(ctx, m.ID.ValueString(), want.Location)
	if err != nil && want.Location.String() != old.Location.String() && !run.IsUnreachable(err) { // for an unchanged location, the refresh reported the error
		resp.Diagnostics.Append(diags.Error(problem.From("The machines cannot be used for the cluster", err, "Nothing was changed.")))
		return
	}
	if p := plan.CheckForeignMachines(want, update.Known, machines); p != nil {
		resp.Diagnostics.Append(diags.Error(*p))
		return
	}
	warnOfNewCA(ctx, want, createdNodes(want, now), machines, req.Private, &resp.Diagnostics)
	c := change{m.ID.ValueString(), old, want, now}
	switch {
	case !recorded: // an earlier release wrote the state, and -refresh=false skipped the refresh
		rec = r.reobserve(ctx, c, rec)
	case !refreshed:
		if p := r.cloudMoved(ctx, c, rec); p != nil {
			resp.Diagnostics.Append(diags.Error(*p))
			return
		}
	}
	cloud, err := r.cloud(ctx, want, c.id, now)
	switch {
	case err != nil && run.IsUnreachable(err) && len(rec.Settled(plan.Reconfigured(old, want))) > 0:
		resp.Diagnostics.Append(diags.Error(problem.From(run.NoCloud, err, "The steps for the new configuration are unknown. Nothing was changed.")))
		return
	case err != nil && run.IsUnreachable(err): // the refresh reported the error
	case err != nil:
		for _, err := range run.Causes(err) {
			p := problem.From("This change cannot be applied", err, "Nothing was changed.")
			if want.Cloud != nil {
				p = problem.From("This change cannot be applied on Compute Engine", err, "Nothing was changed.")
				p.Next = join(p.Next, destroyHint)
			}
			resp.Diagnostics.Append(obstacle(p, old, want))
		}
		if resp.Diagnostics.HasError() {
			return
		}
	}
	oldIn, wantIn, err := r.withZones(ctx, old, want, m.ID.ValueString(), now)
	nowhere := plan.CheckZones(oldIn, wantIn)
	if nowhere != nil && !errors.Is(err, env.ErrUnknown) {
		resp.Diagnostics.Append(diags.Error(*nowhere))
		return
	}
	base := r.baseline(c, rec, cloud)
	ops, specs := plan.For(c.id, oldIn, wantIn, base), base.Specs(c.id, old, want)
	if mine.Restore {
		ops = ops.With(plan.Setup(want)...)
	}
	if want.Location.Remote() { // a local cluster gets a new binary with its next change
		now = withUpgrades(now, ops)
	}
	m.Location = types.StringValue(want.Location.String())
	resp.Diagnostics.Append(planComputed(ctx, &m, &was, want, now, specs, plan.Moves(old, want))...)
	m.PlannedOperations, m.CACertificate = was.PlannedOperations, was.CACertificate
	resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
	keepUnrepairable(ctx, req, resp)
	changes := !resp.Plan.Raw.Equal(req.State.Raw)
	if changes {
		if p := r.checkBinary(ctx, c, ops); p != nil {
			if resp.Diagnostics.Append(obstacle(*p, old, want)); resp.Diagnostics.HasError() { // after a warning, the apply refuses it
				return
			}
		}
		planCA(ctx, &m, &was, old, req.Private, &resp.Diagnostics)
		m.PlannedOperations = listOf(ctx, ops.Lines(), &resp.Diagnostics)
		if nowhere != nil {
			m.PlannedOperations = types.ListUnknown(types.StringType)
		}
		resp.Diagnostics.Append(resp.Plan.Set(ctx, &m)...)
		store(ctx, resp.Private, approvedKey, ops, &resp.Diagnostics)
	}
	if replanning {
		return
	}
	update.Old, update.Want = oldIn, wantIn
	if update.Nodes == nil && update.WarningsNeedNodes() {
		update.Nodes = r.agents(ctx, want)
	}
	warn(update.Warnings(specs), &resp.Diagnostics)
	if changes {
		warn(ops.Warnings(want), &resp.Diagnostics)
		if cloud != nil { // the project responds
			warn(r.cloudNotices(ctx, want, c.id, createdNodes(want, now)), &resp.Diagnostics)
		}
	} else if cloud != nil {
		warn(r.loginNotices(ctx, want, c.id, createdNodes(want, now)), &resp.Diagnostics)
	}
	if !was.SecretsVersion.Equal(m.SecretsVersion) || !reflect.DeepEqual(machineSettings(old), machineSettings(want)) {
		maps.DeleteFunc(cloud, func(node string, steps []platform.Step) bool { return slices.Equal(steps, base.Platform[node]) }) // listed already
		warn(r.dryRun(ctx, want, want.NodeSpecs(c.id, machines), req.Config, cloud), &resp.Diagnostics)
	}
}

// agents returns the current status of the nodes, which the state does not record. It returns nil if the location cannot
// be opened.
func (r *Resource) agents(ctx context.Context, want spec.Cluster) observe.Nodes {
	p, err := r.env.Open(want.Location)
	if err != nil {
		return nil // the apply reports the error
	}
	return observe.Agents(ctx, p, want.Names())
}

// dryRun sends the agents a dry run of a configuration that changes their machines, and returns what they would do
// as warnings. Operations that were already pending appear in "effective".
func (r *Resource) dryRun(ctx context.Context, want spec.Cluster, specs map[string]*agentapi.Spec, config tfsdk.Config, cloud platform.Pending) []problem.Error {
	if !want.Location.Remote() {
		return nil
	}
	p, err := r.env.Open(want.Location)
	if err != nil {
		return nil // the apply reports the error
	}
	var given types.Map
	var ds diag.Diagnostics // discarded: unknown secrets are omitted from the dry run
	ds.Append(config.GetAttribute(ctx, path.Root("provision_secrets"), &given)...)
	would, refused := observe.DryRuns(ctx, p, specs, model.SecretsOf(ctx, given, &ds))
	return plan.DryRun(would, refused, cloud.Lines())
}

// cloud returns the steps that the platform would perform on the machines and disks that it manages.
func (r *Resource) cloud(ctx context.Context, want spec.Cluster, id string, now map[string]effectiveNode) (platform.Pending, error) {
	p, err := r.open(want)
	if err != nil {
		if want.Cloud == nil || errors.Is(err, env.ErrUnknown) {
			err = nil // the apply reports the error
		}
		return nil, err
	}
	return platform.PendingOf(ctx, p, want.Platform(id, "", createdNodes(want, now)))
}

// withZones returns both configurations with zones filled in for the nodes that specify no zone: the current zone of an
// existing node, or the planned zone of a new one.
func (r *Resource) withZones(ctx context.Context, old, want spec.Cluster, id string, now map[string]effectiveNode) (oldIn, wantIn spec.Cluster, err error) {
	if len(old.Unplaced())+len(want.Unplaced()) == 0 {
		return old, want, nil
	}
	p, err := r.open(want)
	if err != nil {
		return old, want, err
	}
	zones, err := platform.PlacesOf(ctx, p, want.Platform(id, "", createdNodes(want, now)))
	return old.WithZones(zones), want.WithZones(zones), err
}

// machineSettings returns the parts of a configuration that affect the machines rather than the engines.
func machineSettings(d spec.Cluster) []any {
	disks := map[string][]platform.Device{}
	for name, n := range d.Nodes {
		disks[name] = append(slices.Clone(n.Stores), n.SideDisk)
	}
	return []any{d.Provision, d.TLS, d.Stores, d.SideDiskGB, disks, d.Cloud, d.Backup}
}

// machines returns the existing machines. It returns nil if they cannot be observed, in which case their planned values
// stay unchanged. It also returns nil for a partly destroyed cluster, which the refresh has reported. An error would
// prevent the destroy from finishing, because Terraform plans before it destroys.
func (r *Resource) machines(ctx context.Context, id string, l spec.Location) (map[string]platform.Machine, error) {
	p, err := r.env.Open(l)
	if err != nil {
		return nil, nil //nolint:nilerr // the apply reports the error
	}
	expect(p, id)
	machines, err := p.Observe(ctx)
	if err != nil {
		return nil, err
	}
	if len(machines) == 0 {
		if _, dying, ok, err := p.Adopt(ctx); err != nil || !ok && dying == id {
			return nil, err
		}
	}
	return machines, nil
}

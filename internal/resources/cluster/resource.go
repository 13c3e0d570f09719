// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"errors"
	"maps"
	"reflect"
	"slices"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/identityschema"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
)

// How long an operation may take where timeouts says nothing.
const (
	createTimeout    = 10 * time.Minute
	createSSHTimeout = 30 * time.Minute // programs go over the network, steps install packages
	updateTimeout    = 30 * time.Minute
	deleteTimeout    = 10 * time.Minute
	// lastLook is for observing how far an apply got after it failed or was
	// interrupted: on the connections that are there, at disks too.
	lastLook = 40 * time.Second
)

// Resource is holdfast_cluster.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan     = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
	_ resource.ResourceWithImportState    = (*Resource)(nil)
	_ resource.ResourceWithIdentity       = (*Resource)(nil)
)

// New returns the resource.
func New() resource.Resource { return &Resource{} }

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_cluster"
	resp.ResourceBehavior.MutableIdentity = true // machines get other addresses
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// IdentitySchema implements resource.ResourceWithIdentity.
func (r *Resource) IdentitySchema(_ context.Context, _ resource.IdentitySchemaRequest, resp *resource.IdentitySchemaResponse) {
	resp.IdentitySchema = identityschema.Schema{Attributes: map[string]identityschema.Attribute{
		"location": identityschema.StringAttribute{RequiredForImport: true, Description: "Where the cluster is: " + spec.LocationForm + "."},
	}}
}

func setIdentity(ctx context.Context, id *tfsdk.ResourceIdentity, l spec.Location, ds *diag.Diagnostics) {
	if id != nil {
		ds.Append(id.SetAttribute(ctx, path.Root("location"), l.String())...)
	}
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var m model
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	d := m.sketch(ctx)
	for _, p := range slices.Concat(spec.Contradictions(d), m.placeProblems(), m.clientProblems(), m.provisionProblems(ctx)) {
		resp.Diagnostics.Append(diags.Error(p))
	}
	for _, p := range spec.Cautions(d) {
		resp.Diagnostics.Append(diags.Warning(p))
	}
}

// Create implements resource.Resource. Once anything durable exists it ends with
// a warning instead of an error: Terraform would destroy a tainted cluster.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	w := r.work(ctx, &m, req.Config, &resp.Diagnostics)
	if w == nil {
		return
	}
	fallback := createTimeout
	if w.Want.Location.Remote() {
		fallback = createSSHTimeout
	}
	timeout, ds := m.Timeouts.Create(ctx, fallback)
	resp.Diagnostics.Append(ds...)
	fail := func(p problem.Error) { resp.Diagnostics.Append(diags.Error(p)) }

	if !r.env.First(w.Want.Location) {
		fail(problem.Error{What: "Two clusters in one place", Why: "another holdfast_cluster of this configuration is made in " + w.Want.Location.String(), Next: "Give every cluster a place of its own. Of this one nothing was made."})
		return
	}

	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	var p *problem.Error
	if w.ID, w.Adopted, p = run.NewID(limited, w.Platform, w.Want); p != nil {
		fail(*p)
		return
	}
	var was *platform.Hold
	if w.Adopted {
		var err error
		if was, err = w.Platform.Hold(limited, w.ID); err != nil {
			fail(problem.From("The cluster cannot be made here", err, "Nothing was changed."))
			return
		}
		if p := plan.Guarded(w.Want, w.ID, was); p != nil {
			fail(*p)
			return
		}
		refused, err := run.Unlike(limited, w.Platform, w.Want, w.ID)
		if err != nil {
			refused = append(refused, problem.From("The cluster cannot be made here", err, "Nothing was changed."))
		}
		for _, p := range refused {
			fail(p)
		}
		if len(refused) > 0 {
			return
		}
	}
	w.First = !w.Adopted
	w.Restore = w.Want.RestoreFrom != ""
	w.Hold = new(plan.NextHold(was, w.Adopted, w.Want.Protected))
	if err := w.Platform.Preflight(limited, w.Want.Platform(w.ID, w.Binary, nil)); err != nil {
		fail(problem.From("The cluster cannot be made here", err, "Nothing was changed."))
		return
	}

	// From here on something may exist that only the state remembers.
	m.ID, m.Location = types.StringValue(w.ID), types.StringValue(w.Want.Location.String())
	resp.Diagnostics.Append(view{effective: map[string]effectiveNode{}, ready: []string{}}.set(ctx, &m)...)
	m.Endpoints = types.MapValueMust(types.StringType, nil)
	if m.PlannedOperations.IsUnknown() {
		m.PlannedOperations = listOf(ctx, plan.FirstSteps(w.Want), &resp.Diagnostics)
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	setIdentity(ctx, resp.Identity, w.Want.Location, &resp.Diagnostics)
	held{Word: w.Hold.Word, Restore: w.Restore}.keep(ctx, resp.Private, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}

	err := w.Converge(limited)
	after, cancelAfter := context.WithTimeout(context.WithoutCancel(ctx), lastLook)
	defer cancelAfter()
	if _, unlike := errors.AsType[run.NotTheSame](err); unlike {
		resp.State.RemoveResource(ctx) // with it in the state, the next apply would make the cluster what this one asks for
		fail(problem.From("The cluster cannot be made here", err, ""))
		return
	}
	if err != nil {
		if _, there, durable, aerr := w.Platform.Adopt(after); aerr == nil && (!durable || there != w.ID) { // another one may have been made there meanwhile
			resp.State.RemoveResource(ctx)
			fail(problem.From("The cluster could not be made", err, "Nothing of it exists."))
			return
		}
		p := problem.From("The cluster is not ready", err, "")
		p.Next = join(p.Next, "What was made is kept. The next apply goes on from here; a destroy removes it.")
		resp.Diagnostics.Append(diags.Warning(p))
	} else {
		held{Word: w.Hold.Word}.keep(ctx, resp.Private, &resp.Diagnostics)
	}
	warn(w.Notices, &resp.Diagnostics)
	if err := w.Finished(after); err != nil {
		resp.Diagnostics.Append(diags.Warning(problem.From("Who holds the cluster is not on record everywhere", err, "The next apply that changes something records it.")))
	}
	v := look(after, w.Platform, w.ID, r.program(w.Want), w.Want, nil)
	for _, p := range plan.OneDevice(w.Want, knownOf(v.effective), v.specs) {
		resp.Diagnostics.Append(diags.Warning(p))
	}
	resp.Diagnostics.Append(v.set(ctx, &m)...)
	// What the plan did not leave open is the plan's, also where the apply did not get there:
	// Terraform takes another value for a bug and would destroy the cluster. The next refresh
	// tells what is.
	m.Settings = plannedSettings(ctx, req.Plan, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Read implements resource.Resource. A node that does not answer is a warning.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	d, ok := m.desired(ctx, &resp.Diagnostics)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	setIdentity(ctx, resp.Identity, d.Location, &resp.Diagnostics) // whatever is found: Terraform takes a read without it for a bug
	p, err := r.open(d)
	var name, id string
	if err == nil {
		expect(p, m.ID.ValueString())
		name, id, ok, err = p.Adopt(ctx)
	}
	mine, known := heldIn(ctx, req.Private, &resp.Diagnostics)
	was := mine
	mine.Dying, mine.Unseen = false, nil
	defer func() {
		if known && !reflect.DeepEqual(was, mine) || mine.Dying || mine.Unseen != nil {
			mine.keep(ctx, resp.Private, &resp.Diagnostics)
		}
	}()
	switch {
	case err != nil:
		unseen := problem.From("The cluster could not be looked at", err, "")
		if run.Unanswered(err) || errors.Is(err, env.ErrUnknown) {
			unseen.Next = join(unseen.Next, "The state is kept as it is.")
			resp.Diagnostics.Append(diags.Warning(unseen))
			return
		}
		mine.Unseen = &unseen // the plan says so, and is not empty
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root("ready_nodes"), []string{})...)
		return
	case !ok && id == m.ID.ValueString():
		mine.Dying = true
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The cluster is half destroyed", Why: "its destruction was interrupted, or its files were deleted",
			Next: "An apply removes what is left and makes a new, empty cluster. To remove it only, run terraform destroy."}))
		return
	case !ok:
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The cluster is gone", Why: d.Location.String() + " holds no cluster any more", Next: "It is taken out of the state; an apply makes a new, empty one."}))
		resp.State.RemoveResource(ctx)
		return
	case id != m.ID.ValueString():
		resp.Diagnostics.Append(diags.Error(problem.Error{What: "Another cluster is in its place",
			Why:  d.Location.String() + " holds the cluster " + name + " with the id " + id + ", not " + m.ID.ValueString(),
			Next: "Name the right place, or take this one over: terraform state rm, then terraform import with '" + d.Location.String() + "'."}))
		return
	}
	hold, err := p.Hold(ctx, id)
	switch {
	case err != nil:
		resp.Diagnostics.Append(diags.Warning(problem.From("Whether the cluster is protected could not be seen", err, "What is shown of it is what was last seen.")))
	case hold != nil && hold.Word != mine.Word && mine.Lost:
		p := plan.TakenOver(name, d.Location.String())
		p.Next = "It stays as it is, and is taken out of this state."
		resp.Diagnostics.Append(diags.Warning(p))
		resp.State.RemoveResource(ctx)
		return
	case hold != nil && hold.Word != mine.Word:
		p := plan.TakenOver(name, d.Location.String())
		p.Next = "Two states that change one cluster undo each other's work. Take it out of the one that is not to have it: terraform state rm."
		resp.Diagnostics.Append(diags.Warning(p))
	}
	if hold != nil && hold.Word == mine.Word {
		m.DeletionProtection = types.BoolValue(hold.Protected)
	}
	v := look(ctx, p, id, r.program(d), d, m.effectiveOf(ctx, &resp.Diagnostics))
	if mine.Restore && d.RestoreFrom != "" {
		v.pending = append(v.pending, plan.Restores(d))
	}
	for _, s := range v.silent {
		resp.Diagnostics.Append(diags.Warning(s))
	}
	m.Location = types.StringValue(d.Location.String())
	resp.Diagnostics.Append(v.set(ctx, &m)...)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

// Update implements resource.Resource. Where it fails, the state says how far it got.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m, was model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(req.State.Get(ctx, &was)...)
	mine, _ := heldIn(ctx, req.Private, &resp.Diagnostics)
	if mine.Lowers {
		r.lower(ctx, &m, mine, resp)
		return
	}
	w := r.work(ctx, &m, req.Config, &resp.Diagnostics)
	if w == nil {
		return
	}
	m.Location = types.StringValue(w.Want.Location.String())
	w.ID = m.ID.ValueString()
	expect(w.Platform, w.ID)
	planned := m.effectiveOf(ctx, &resp.Diagnostics)
	last := was.effectiveOf(ctx, &resp.Diagnostics)
	w.Known = made(w.Want, last)
	if old, ok := was.desired(ctx, &resp.Diagnostics); ok {
		w.Leaving = r.leaving(old, w.Want, &resp.Diagnostics)
		if m.PlannedOperations.IsUnknown() { // a part of the configuration was not known
			m.PlannedOperations = operations(ctx, &was, old, w.Want, nil, &resp.Diagnostics)
		}
	}
	timeout, ds := m.Timeouts.Update(ctx, updateTimeout)
	resp.Diagnostics.Append(ds...)
	if resp.Diagnostics.HasError() {
		return
	}
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	w.Restore = mine.Restore
	err := w.Protect(limited, mine.Word, !m.DeletionProtection.Equal(was.DeletionProtection))
	if err == nil {
		err = w.Converge(limited)
	}
	warn(w.Notices, &resp.Diagnostics)
	if err == nil && mine.Restore {
		mine.Restore = false
		mine.keep(ctx, resp.Private, &resp.Diagnostics)
	}

	after, cancelAfter := context.WithTimeout(context.WithoutCancel(ctx), lastLook)
	defer cancelAfter()
	for name, n := range last {
		if err == nil { // what was pending is done, unless an agent says otherwise
			n.Pending = nil
			last[name] = n
		}
	}
	v := look(after, w.Platform, w.ID, r.program(w.Want), w.Want, last)
	if left := v.short(w.Want); err == nil && len(left) > 0 {
		err = &problem.Error{What: "The cluster is not what was planned", Why: lines(left), Next: "Plan and apply again. If it stays so, the agents' logs say more."}
	}
	if err != nil {
		p := problem.From("The cluster could not be made what was planned", err, "")
		p.Next = join(p.Next, "What was done is kept, and the next apply goes on from here.")
		resp.Diagnostics.Append(diags.Error(p))
		// Nothing that is observed says how far these got; and an address that led nowhere
		// must not be where the next plan looks for the cluster. What cannot be observed at all
		// is as it was: a plan's values are promises, and some of them open.
		m.TLS, m.SecretsVersion, m.SSH, m.Location = was.TLS, was.SecretsVersion, was.SSH, was.Location
		m.Nodes = withBegun(ctx, was.Nodes, m.Nodes, &resp.Diagnostics)
		m.Stores, m.SideDisk, m.Binary, m.Settings, m.Endpoints = was.Stores, was.SideDisk, was.Binary, was.Settings, was.Endpoints
		resp.Diagnostics.Append(v.set(ctx, &m)...)
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
		if where, ok := was.place(ctx, &resp.Diagnostics); ok {
			setIdentity(ctx, resp.Identity, where, &resp.Diagnostics)
		}
		return
	}
	for name, p := range planned {
		v.effective[name] = seen(v.effective[name], p)
	}
	v.settings = nil // they were set as planned
	resp.Diagnostics.Append(v.set(ctx, &m)...)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	setIdentity(ctx, resp.Identity, w.Want.Location, &resp.Diagnostics)
}

// Delete implements resource.Resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	where, ok := m.place(ctx, &resp.Diagnostics)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	mine, _ := heldIn(ctx, req.Private, &resp.Diagnostics)
	if m.DeletionProtection.ValueBool() && !mine.Dying {
		resp.Diagnostics.Append(diags.Error(plan.Protected(m.Name.ValueString())))
		return
	}
	timeout, ds := m.Timeouts.Delete(ctx, deleteTimeout)
	resp.Diagnostics.Append(ds...)
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	step := func(line string) { r.env.Progress.Step(ctx, m.Name.ValueString(), "%s", line) }
	var hold *platform.Hold
	p, err := r.env.Open(where)
	if err == nil {
		hold, err = p.Hold(ctx, m.ID.ValueString())
	}
	switch {
	case err != nil || hold == nil:
	case hold.Word != mine.Word:
		mine.Lost = true
		mine.keep(ctx, resp.Private, &resp.Diagnostics)
		p := plan.TakenOver(m.Name.ValueString(), where.String())
		p.What = "The cluster is not destroyed"
		p.Next = "Nothing was destroyed, and the next plan takes it out of this state. If this apply was to replace the cluster, the new one is the old one: with create_before_destroy it is made first, " +
			"in the same place. Leave create_before_destroy out, also of what depends on the cluster, and replace it again."
		resp.Diagnostics.Append(diags.Error(p))
		return
	case hold.Protected:
		resp.Diagnostics.Append(diags.Error(plan.Protected(m.Name.ValueString())))
		return
	}
	if err == nil {
		err = p.Destroy(ctx, m.ID.ValueString(), step)
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The cluster could not be destroyed", err, "Destroy it again: what is gone already is no obstacle.")))
	}
}

func warn(all []problem.Error, ds *diag.Diagnostics) {
	for _, p := range all {
		ds.Append(diags.Warning(p))
	}
}

// work prepares an apply; nil where that is an error. config is the configuration, which
// alone has the secrets.
func (r *Resource) work(ctx context.Context, m *model, config tfsdk.Config, ds *diag.Diagnostics) *run.Apply {
	if ds.HasError() {
		return nil
	}
	d, ok := m.desired(ctx, ds)
	if !ok {
		if !ds.HasError() {
			ds.AddError("The configuration is not known", "A part of it is still unknown while it is applied, which is a bug of the provider: please report it.")
		}
		return nil
	}
	binary, err := r.env.FindBinary(d.Binary)
	if err != nil {
		ds.Append(diags.Error(problem.From("The holdfast binary is missing", err, "")))
		return nil
	}
	w := &run.Apply{Binary: binary, Want: d}
	if w.Platform, err = r.open(d); err != nil {
		ds.Append(diags.Error(problem.From("The cluster's place cannot be used", err, "")))
		return nil
	}
	var given types.Map
	ds.Append(config.GetAttribute(ctx, path.Root("provision_secrets"), &given)...)
	secrets := secretsOf(ctx, given, ds)
	if ds.HasError() {
		return nil
	}
	w.Secrets = secrets
	w.Step = func(format string, args ...any) { r.env.Progress.Step(ctx, d.Name, format, args...) }
	return w
}

// leaving are the nodes that a configuration has no more, and where they are.
func (r *Resource) leaving(old, want spec.Cluster, ds *diag.Diagnostics) (l run.Leaving) {
	for _, name := range old.Names() {
		if _, stays := want.Nodes[name]; !stays {
			l.Names = append(l.Names, name)
			if old.Nodes[name].Client {
				l.Clients = append(l.Clients, name)
			}
		}
	}
	if len(l.Names) == 0 {
		return l
	}
	var err error
	if l.From, err = r.env.Open(old.Location); err != nil {
		ds.Append(diags.Error(problem.From("The nodes that leave cannot be reached", err, "Nothing was changed.")))
	}
	return l
}

// withBegun are the nodes of before and those that an apply began to add: who takes them back has them removed, and does
// not leave a server behind that nobody knows of.
func withBegun(ctx context.Context, was, wanted types.Map, ds *diag.Diagnostics) types.Map {
	all := maps.Clone(was.Elements())
	for name, node := range wanted.Elements() {
		if _, there := all[name]; !there {
			all[name] = node
		}
	}
	merged, d := types.MapValue(was.ElementType(ctx), all)
	ds.Append(d...)
	return merged
}

// expect tells a platform which cluster the state has there.
func expect(p platform.Platform, id string) {
	if e, ok := p.(platform.Expecter); ok {
		e.Expect(id)
	}
}

// open is the platform that makes what a configuration means.
func (r *Resource) open(d spec.Cluster) (platform.Platform, error) {
	if d.Cloud != nil {
		return r.env.OpenFor(d.Location, *d.Cloud)
	}
	return r.env.Open(d.Location)
}

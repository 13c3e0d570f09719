// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package image implements the resource holdfast_image: a Compute Engine image for the machines of a holdfast_cluster.
// It contains the agent, the engine and the results of the provisioning steps.
//
// The image's name is derived from the attributes that determine its content, so the name in the state shows whether a plan
// must replace it. The other attributes (build machine, family and labels) never cause a replacement.
//
// Create always builds. With create_before_destroy, Terraform's calls during the apply of -replace are the same as for a new
// resource, so Create cannot tell when an existing image would do.
package image

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	stepschema "github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// Default timeouts, which the "timeouts" attribute overrides.
const (
	createTimeout = time.Hour // steps install packages
	changeTimeout = 10 * time.Minute
)

// Resource is the resource holdfast_image.
type Resource struct{ env *env.Env }

var (
	_ resource.ResourceWithConfigure      = (*Resource)(nil)
	_ resource.ResourceWithModifyPlan     = (*Resource)(nil)
	_ resource.ResourceWithValidateConfig = (*Resource)(nil)
	_ resource.ResourceWithImportState    = (*Resource)(nil)
)

// New returns the resource.
func New() resource.Resource { return &Resource{} }

// Metadata implements resource.Resource.
func (r *Resource) Metadata(_ context.Context, req resource.MetadataRequest, resp *resource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_image"
}

// Configure implements resource.ResourceWithConfigure.
func (r *Resource) Configure(_ context.Context, req resource.ConfigureRequest, resp *resource.ConfigureResponse) {
	r.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var m model
	resp.Diagnostics.Append(req.Config.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() {
		return
	}
	if m.Network.IsNull() && m.Subnetwork.IsNull() {
		resp.Diagnostics.Append(diags.Error(problem.Error{Field: "network", What: "Missing required argument", Why: "neither network nor subnetwork is set", Next: "Set one of them."}))
	}
	if !known(ctx, m.Provision) {
		return
	}
	var secrets []string
	if !m.Secrets.IsUnknown() {
		secrets = append([]string{}, slices.Sorted(maps.Keys(m.Secrets.Elements()))...)
	}
	var ds diag.Diagnostics // discarded: the schema reports incomplete steps
	all := m.steps(ctx, &ds)
	if ds.HasError() {
		return
	}
	problems := steps.Problems(all, nil, secrets)
	for i, o := range m.objects(ctx, &ds) {
		problems = append(problems, o.Problems(i)...)
	}
	for _, p := range problems {
		resp.Diagnostics.Append(diags.Error(p))
	}
}

// builder returns the image builder for the project. It shares connections with a cluster of the same name.
func (r *Resource) builder(m *model) (*gce.Builder, error) {
	p, err := r.env.Open(spec.Location{Project: m.Project.ValueString(), Cluster: m.Name.ValueString()})
	if err != nil {
		return nil, err
	}
	at, ok := p.(*gce.Platform)
	if !ok {
		return nil, fmt.Errorf("%T is not a Compute Engine location, which is a bug in the provider: please report it", p)
	}
	return at.Builder(), nil
}

// ModifyPlan implements resource.ResourceWithModifyPlan. It derives the image's name, and checks that the image can be
// built.
func (r *Resource) ModifyPlan(ctx context.Context, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	if req.Plan.Raw.IsNull() || r.env == nil {
		return
	}
	missingFiles := stepschema.PlanSums(ctx, &req, resp)
	resp.Diagnostics.Append(missingFiles...)
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("leftover_machine"), types.StringNull())...)
	var was types.String // the name of the existing image
	if !req.State.Raw.IsNull() {
		resp.Diagnostics.Append(req.State.GetAttribute(ctx, path.Root("image_name"), &was)...)
		var source types.String
		resp.Diagnostics.Append(req.State.GetAttribute(ctx, path.Root("source_image"), &source)...)
		if known(ctx, m.Project) && machines.SameImage(source.ValueString(), m.Source.ValueString(), m.Project.ValueString()) {
			m.Source = source // the image's name depends on the spelling
			resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("source_image"), source)...)
		}
	}
	recipe, ok := m.imageSpec(ctx, &resp.Diagnostics)
	if resp.Diagnostics.HasError() {
		return
	}
	if ok && recipe.Describes(was.ValueString()) {
		return
	}
	for _, unknown := range []string{"id", "image_name", "image", "made_from", "binary_sha256"} {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root(unknown), types.StringUnknown())...)
	}
	if !req.State.Raw.IsNull() {
		resp.RequiresReplace = append(resp.RequiresReplace, path.Root("image_name"))
	}
	oven, ovenKnown := m.buildMachine(ctx, &resp.Diagnostics)
	if !ok || !ovenKnown || !known(ctx, m.Project) || resp.Diagnostics.HasError() {
		return
	}
	b, err := r.builder(&m)
	var binary string
	if err == nil {
		binary, err = r.env.FindBinary("")
	}
	if err == nil {
		err = b.Preflight(ctx, recipe, oven, binary)
		if notice := b.ViaNotice(oven); notice != nil {
			resp.Diagnostics.Append(diags.Warning(*notice))
		}
	}
	if err == nil {
		for _, notice := range b.Skipped(ctx, recipe, oven) {
			resp.Diagnostics.Append(diags.Warning(notice))
		}
		err = planName(ctx, b, recipe, req, resp)
	}
	if err != nil && !errors.Is(err, env.ErrUnknown) {
		resp.Diagnostics.Append(diags.Error(problem.From("The image cannot be created", err, "This step changed nothing.")))
	}
}

// planName names the new image, unless its content has been built before. The name then depends on whether the apply deletes that
// build first.
func planName(ctx context.Context, b *gce.Builder, recipe gcemodel.ImageSpec, req resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) error {
	builds, err := b.Builds(ctx, recipe)
	if err != nil {
		return err
	}
	if len(builds) == 0 {
		resp.Diagnostics.Append(resp.Plan.SetAttribute(ctx, path.Root("image_name"), recipe.Image())...)
		return nil
	}
	// The plan of a replacement has no prior state, but the private state of the replaced resource.
	replaced, ds := req.Private.GetKey(ctx, heldKey)
	resp.Diagnostics.Append(ds...)
	if len(replaced) == 0 {
		warnOfEarlierBuild(builds, &resp.Diagnostics)
	}
	return nil
}

// heldKey is the private state key of the image's owner ID.
const heldKey = "hold"

type held struct {
	Hold string `json:"hold"`
}

func (h held) encode() []byte {
	b, err := json.Marshal(h)
	if err != nil {
		return nil // encoding a string cannot fail
	}
	return b
}

// Create implements resource.Resource.
func (r *Resource) Create(ctx context.Context, req resource.CreateRequest, resp *resource.CreateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	recipe, ok := m.imageSpec(ctx, &resp.Diagnostics)
	oven, ovenKnown := m.buildMachine(ctx, &resp.Diagnostics)
	var secrets types.Map
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, path.Root("provision_secrets"), &secrets)...)
	with := gce.BuildInputs{Machine: oven, Secrets: stringMap(ctx, secrets, &resp.Diagnostics)}
	timeout, ds := m.Timeouts.Create(ctx, createTimeout)
	resp.Diagnostics.Append(ds...)
	if !ok || !ovenKnown || resp.Diagnostics.HasError() {
		if !resp.Diagnostics.HasError() {
			resp.Diagnostics.AddError("The configuration is not known", "Part of it is still unknown during the apply, which is a bug in the provider: please report it.")
		}
		return
	}
	b, err := r.builder(&m)
	if err == nil {
		with.Binary, err = r.env.FindBinary("")
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From(notCreated, err, "Apply again.")))
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	made, err := r.bake(ctx, b, &m, recipe, with, &resp.Diagnostics)
	if kept, ok := errors.AsType[*gce.KeptError](err); ok {
		resp.Diagnostics.Append(keptMachineNotice(kept))
		// Some resource must remain in the state, so that the next apply or destroy deletes the machine. After a failed
		// create_before_destroy that is the former one, which a tainted resource would displace.
		if !kept.HasImage {
			m.withoutImage(kept.Machine)
			resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
		}
	}
	if err != nil {
		return
	}
	m.show(ctx, made, &resp.Diagnostics)
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, heldKey, held{Hold: made.OwnerID}.encode())...)
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	_, err = b.Collect(ctx, recipe.Name, r.progress(ctx, &m))
	warnOfRemainingImages(err, &resp.Diagnostics)
}

const notCreated = "The image could not be created"

// bake builds the image with a log file, and adds a failure to ds.
func (r *Resource) bake(ctx context.Context, b *gce.Builder, m *model, recipe gcemodel.ImageSpec, with gce.BuildInputs, ds *diag.Diagnostics) (gcemodel.Image, error) {
	report, file := r.progress(ctx, m), m.logPath()
	report("logging the build to " + file)
	log := openLog(file)
	made, err := b.Bake(ctx, recipe, with, func(line string) {
		report(line)
		log.add(line)
	})
	if err != nil {
		log.add("the build failed: " + err.Error())
	}
	logErr := log.close()
	if logErr != nil {
		ds.Append(diags.Warning(problem.From("The build's log could not be written", logErr, "Set log_file to a writable path.")))
	}
	if err != nil {
		failure := problem.From(notCreated, err, "Apply again: it removes leftover resources and starts over.")
		if logErr == nil {
			failure.Next = strings.TrimSpace(failure.Next + "\n\nThe output of all steps is in " + file + ".")
		}
		ds.Append(diags.Error(failure))
	}
	return made, err
}

func (r *Resource) progress(ctx context.Context, m *model) func(string) {
	return func(line string) { r.env.Progress.Step(ctx, m.Name.ValueString(), "%s", line) }
}

// Read implements resource.Resource.
func (r *Resource) Read(ctx context.Context, req resource.ReadRequest, resp *resource.ReadResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	if resp.Diagnostics.HasError() || m.ImageName.IsNull() { // a failed build has no image
		return
	}
	b, err := r.builder(&m)
	var is *gcemodel.Image
	if err == nil {
		is, err = b.Find(ctx, m.ImageName.ValueString())
	}
	var leftover string
	if err == nil {
		leftover, err = b.LeftoverMachine(ctx, m.Name.ValueString())
	}
	switch {
	case err != nil:
		resp.Diagnostics.Append(r.env.FailedRefresh(problem.From("The image could not be read", err, "The state is unchanged.")))
	case is == nil:
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The image no longer exists", Why: m.Image.ValueString() + " was not found", Next: "It is removed from the state; an apply recreates it."}))
		resp.State.RemoveResource(ctx)
	case is.Retired:
		resp.Diagnostics.Append(diags.Warning(problem.Error{What: "The image was destroyed elsewhere", Why: m.Image.ValueString() + " is deleted once nothing uses it",
			Next: "It is removed from the state; an apply builds a new one."}))
		resp.State.RemoveResource(ctx)
	case is.SpecName != m.Name.ValueString():
		resp.Diagnostics.Append(diags.Error(problem.Error{What: "Another image has the same name", Why: m.Image.ValueString() + " was not created by holdfast_image, or has lost its labels",
			Next: "Delete that image, or remove this resource from the state: terraform state rm."}))
	default:
		m.show(ctx, *is, &resp.Diagnostics)
		m.Leftover = types.StringNull()
		if leftover != "" {
			m.Leftover = types.StringValue(leftover)
		}
		resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	}
}

// Update implements resource.Resource. Only the family, the labels and used_in_projects affect the existing image.
func (r *Resource) Update(ctx context.Context, req resource.UpdateRequest, resp *resource.UpdateResponse) {
	var m model
	resp.Diagnostics.Append(req.Plan.Get(ctx, &m)...)
	recipe, ok := m.imageSpec(ctx, &resp.Diagnostics)
	var leftover types.String
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, path.Root("leftover_machine"), &leftover)...)
	timeout, ds := m.Timeouts.Update(ctx, changeTimeout)
	resp.Diagnostics.Append(ds...)
	if !ok || resp.Diagnostics.HasError() {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	b, err := r.builder(&m)
	if err == nil && !leftover.IsNull() {
		err = b.Discard(ctx, recipe.Name, machines.Zone(m.Zone.ValueString()), leftover.ValueString(), r.progress(ctx, &m))
	}
	var is gcemodel.Image
	if err == nil {
		is, err = b.Change(ctx, recipe, m.ImageName.ValueString(), r.progress(ctx, &m))
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The image could not be updated", err, "Apply again.")))
		return
	}
	planned := m.Location // null if a state of 0.6.0 was not refreshed
	m.show(ctx, is, &resp.Diagnostics)
	if !planned.IsUnknown() {
		m.Location = planned
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
	_, err = b.Collect(ctx, recipe.Name, r.progress(ctx, &m))
	warnOfRemainingImages(err, &resp.Diagnostics)
}

// Delete implements resource.Resource. An image that may be in use outlives the resource.
func (r *Resource) Delete(ctx context.Context, req resource.DeleteRequest, resp *resource.DeleteResponse) {
	var m model
	resp.Diagnostics.Append(req.State.Get(ctx, &m)...)
	private, ds := req.Private.GetKey(ctx, heldKey)
	resp.Diagnostics.Append(ds...)
	timeout, ds := m.Timeouts.Delete(ctx, changeTimeout)
	resp.Diagnostics.Append(ds...)
	if resp.Diagnostics.HasError() {
		return
	}
	var h held
	if err := json.Unmarshal(private, &h); err != nil && !m.ImageName.IsNull() {
		resp.Diagnostics.AddError("The image cannot be deleted", "The state has no owner ID for it, which is a bug in the provider: please report it. The image was not modified.")
		return
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	b, err := r.builder(&m)
	name, image, progress := m.Name.ValueString(), m.ImageName.ValueString(), r.progress(ctx, &m)
	if err == nil && !m.Leftover.IsNull() {
		err = b.Discard(ctx, name, machines.Zone(m.Zone.ValueString()), m.Leftover.ValueString(), progress)
	}
	if err == nil && image != "" {
		err = b.Retire(ctx, name, image, h.Hold, progress)
	}
	if err != nil {
		resp.Diagnostics.Append(diags.Error(problem.From("The image could not be deleted", err, "Destroy it again.")))
		return
	}
	kept, err := b.Collect(ctx, name, progress)
	warnOfKeptImage(image, kept, &resp.Diagnostics)
	warnOfRemainingImages(err, &resp.Diagnostics)
}

// ImportState implements resource.ResourceWithImportState: PROJECT/IMAGE.
func (r *Resource) ImportState(ctx context.Context, req resource.ImportStateRequest, resp *resource.ImportStateResponse) {
	project, name, ok := parseID(req.ID)
	if !ok {
		resp.Diagnostics.AddError("Invalid image ID", fmt.Sprintf("%q is not PROJECT/IMAGE.\n\nWrite acme-prod/base-0123456789: gcloud compute images list shows the names.", req.ID))
		return
	}
	refuse := func(p diag.Diagnostic) { resp.Diagnostics.Append(p) }
	m := model{Project: types.StringValue(project), Name: types.StringValue(name)}
	b, err := r.builder(&m)
	var is *gcemodel.Image
	if err == nil {
		is, err = b.Find(ctx, name)
	}
	switch {
	case err != nil:
		refuse(diags.Error(problem.From("The image could not be read", err, "")))
		return
	case is == nil:
		refuse(diags.Error(problem.Error{What: "The image does not exist", Why: req.ID + " was not found", Next: "Run gcloud compute images list to see the existing images."}))
		return
	case is.SpecName == "" || is.OwnerID == "":
		refuse(diags.Error(problem.Error{What: "The image was not created by holdfast_image", Why: req.ID + " lacks the required labels", Next: "Use it directly in gce.image of holdfast_cluster, which needs no resource."}))
		return
	case is.Retired:
		refuse(diags.Error(problem.Error{What: "The image was replaced or destroyed", Why: req.ID + " is deleted once nothing uses it",
			Next: "Import a newer image. To keep this one, first run:\n\n  " + shell.Line("gcloud", "compute", "images", "remove-labels", name, "--project", project, "--labels", gcemodel.LabelState)}))
		return
	}
	m.show(ctx, *is, &resp.Diagnostics)
	for name, v := range map[string]types.String{"project": m.Project, "name": m.Name, "id": m.ID, "image_name": m.ImageName, "image": m.Image, "made_from": m.MadeFrom, "binary_sha256": m.Binary} {
		resp.Diagnostics.Append(resp.State.SetAttribute(ctx, path.Root(name), v)...)
	}
	resp.Diagnostics.Append(resp.Private.SetKey(ctx, heldKey, held{Hold: is.OwnerID}.encode())...)
}

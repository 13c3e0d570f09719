// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package image

import (
	"context"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	gcemodel "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	stepschema "github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
)

type model struct {
	Project   types.String `tfsdk:"project"`
	Name      types.String `tfsdk:"name"`
	Source    types.String `tfsdk:"source_image"`
	DiskGB    types.Int64  `tfsdk:"disk_gb"`
	Provision types.List   `tfsdk:"provision"`
	Sums      types.Map    `tfsdk:"provision_sha256"`
	Secrets   types.Map    `tfsdk:"provision_secrets"`
	Triggers  types.Map    `tfsdk:"triggers"`

	Location types.String `tfsdk:"storage_location"`
	Family   types.String `tfsdk:"family"`
	Labels   types.Map    `tfsdk:"labels"`
	UsedIn   types.Set    `tfsdk:"used_in_projects"`

	Zone        types.String `tfsdk:"zone"`
	MachineType types.String `tfsdk:"machine_type"`
	Network     types.String `tfsdk:"network"`
	Subnetwork  types.String `tfsdk:"subnetwork"`
	BootDisk    types.String `tfsdk:"boot_disk_type"`
	Tags        types.List   `tfsdk:"tags"`
	External    types.Bool   `tfsdk:"external_address"`
	SSHVia      types.String `tfsdk:"ssh_via"`
	User        types.String `tfsdk:"user"`
	OSLogin     types.Bool   `tfsdk:"os_login"`
	KMSKey      types.String `tfsdk:"kms_key"`
	Account     types.String `tfsdk:"service_account"`
	Scopes      types.List   `tfsdk:"scopes"`
	KeepFailed  types.Bool   `tfsdk:"keep_failed_machine"`
	LogFile     types.String `tfsdk:"log_file"`

	ID        types.String   `tfsdk:"id"`
	ImageName types.String   `tfsdk:"image_name"`
	Image     types.String   `tfsdk:"image"`
	MadeFrom  types.String   `tfsdk:"made_from"`
	Binary    types.String   `tfsdk:"binary_sha256"`
	Leftover  types.String   `tfsdk:"leftover_machine"`
	Timeouts  timeouts.Value `tfsdk:"timeouts"`
}

// known reports whether all values are fully known, including nested ones.
func known(ctx context.Context, values ...attr.Value) bool {
	for _, v := range values {
		raw, err := v.ToTerraformValue(ctx)
		if err != nil || !raw.IsFullyKnown() {
			return false
		}
	}
	return true
}

// imageSpec returns the specification of the image, or false if part of it is not known yet.
func (m *model) imageSpec(ctx context.Context, ds *diag.Diagnostics) (gcemodel.ImageSpec, bool) {
	if !known(ctx, m.Name, m.Source, m.DiskGB, m.Provision, m.Sums, m.Triggers) {
		return gcemodel.ImageSpec{}, false
	}
	r := gcemodel.ImageSpec{Name: m.Name.ValueString(), Source: m.Source.ValueString(), SizeGB: m.DiskGB.ValueInt64(), Steps: m.steps(ctx, ds),
		Triggers: stringMap(ctx, m.Triggers, ds), Family: m.Family.ValueString(), Labels: stringMap(ctx, m.Labels, ds),
		Location: m.Location.ValueString(), UsedIn: m.otherProjects()}
	return r, !ds.HasError()
}

// otherProjects returns the known elements of used_in_projects, except the image's own project.
func (m *model) otherProjects() (all []string) {
	for _, v := range m.UsedIn.Elements() {
		if project, ok := v.(types.String); ok && project.ValueString() != "" && !project.Equal(m.Project) {
			all = append(all, project.ValueString())
		}
	}
	return all
}

// steps decodes the provisioning steps, which must be known.
func (m *model) steps(ctx context.Context, ds *diag.Diagnostics) (all []agentapi.Step) {
	for _, o := range m.objects(ctx, ds) {
		all = append(all, o.Spec())
	}
	return stepschema.WithSums(all, m.Sums)
}

// objects returns the steps as they are configured.
func (m *model) objects(ctx context.Context, ds *diag.Diagnostics) (all []steps.Object) {
	if !m.Provision.IsNull() {
		ds.Append(m.Provision.ElementsAs(ctx, &all, false)...)
	}
	return all
}

// stringMap decodes a map of strings. It returns nil if the map is null or not fully known.
func stringMap(ctx context.Context, m types.Map, ds *diag.Diagnostics) (out map[string]string) {
	if !m.IsNull() && known(ctx, m) {
		ds.Append(m.ElementsAs(ctx, &out, false)...)
	}
	return out
}

// buildMachine returns the settings of the build machine, or false if one of them is not known yet.
func (m *model) buildMachine(ctx context.Context, ds *diag.Diagnostics) (gce.BuildMachine, bool) {
	if !known(ctx, m.Zone, m.MachineType, m.Network, m.Subnetwork, m.BootDisk, m.Tags, m.External, m.SSHVia, m.User, m.OSLogin, m.KMSKey, m.Account, m.Scopes) {
		return gce.BuildMachine{}, false
	}
	o := gce.BuildMachine{Zone: machines.Zone(m.Zone.ValueString()), MachineType: machines.MachineType(m.MachineType.ValueString()), Network: m.Network.ValueString(), Subnetwork: m.Subnetwork.ValueString(),
		DiskType: machines.DiskType(m.BootDisk.ValueString()), External: m.External.ValueBool(), User: m.User.ValueString(), OSLogin: m.OSLogin.ValueBool(), KMSKey: m.KMSKey.ValueString()}
	o.SSHVia = machines.Via(m.SSHVia.ValueString())
	o.ServiceAccount, o.KeepFailed = machines.Account(m.Account.ValueString()), m.KeepFailed.ValueBool()
	if !m.Scopes.IsNull() {
		ds.Append(m.Scopes.ElementsAs(ctx, &o.Scopes, false)...)
		o.Scopes = machines.Scopes(o.Scopes)
	}
	if !m.Tags.IsNull() {
		ds.Append(m.Tags.ElementsAs(ctx, &o.Tags, false)...)
	}
	return o, !ds.HasError()
}

// show copies an existing image's attributes into m.
func (m *model) show(ctx context.Context, i gcemodel.Image, ds *diag.Diagnostics) {
	m.ImageName, m.Image = types.StringValue(i.Name), types.StringValue("projects/"+m.Project.ValueString()+"/global/images/"+i.Name)
	m.ID = types.StringValue(m.Project.ValueString() + "/" + i.Name)
	m.MadeFrom, m.Binary = types.StringValue(i.Source), types.StringValue(i.Binary)
	m.Name, m.Location = types.StringValue(i.SpecName), types.StringValue(i.Location)
	if i.Family != "" || !m.Family.IsNull() {
		m.Family = types.StringValue(i.Family)
	}
	if len(i.Labels) > 0 || !m.Labels.IsNull() {
		labels, more := types.MapValueFrom(ctx, types.StringType, i.Labels)
		ds.Append(more...)
		m.Labels = labels
	}
}

// withoutImage makes m the state of a failed build that has kept its machine.
func (m *model) withoutImage(machine string) {
	m.Leftover = types.StringValue(machine)
	none := types.StringNull()
	m.ID, m.ImageName, m.Image, m.MadeFrom, m.Binary = none, none, none, none, none
	if m.Location.IsUnknown() {
		m.Location = none
	}
}

// parseID parses PROJECT/IMAGE.
func parseID(id string) (project, image string, ok bool) {
	project, image, ok = strings.Cut(id, "/")
	return project, image, ok && project != "" && image != "" && !strings.Contains(image, "/")
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package image

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/setvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
)

const (
	defaultSource  = "projects/debian-cloud/global/images/family/debian-12"
	defaultMachine = "e2-medium"
	defaultUser    = "ops"
	minDiskGB      = 10
	maxDiskGB      = 2048
)

// Schema implements resource.Resource.
func (r *Resource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	optional := func(s string, v ...validator.String) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: s, Validators: v}
	}
	computed := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Computed: true, MarkdownDescription: s, PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()}}
	}
	withDefault := func(value, s string, v ...validator.String) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(value), MarkdownDescription: s + " Default `" + value + "`.", Validators: v}
	}
	texts := func(s string) schema.MapAttribute {
		return schema.MapAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: s}
	}
	attributes := map[string]schema.Attribute{
		"project": schema.StringAttribute{Required: true, MarkdownDescription: "Project of the image. A change builds a new image.",
			Validators: []validator.String{validate.Text(config.Project)}, PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplace()}},
		"name": schema.StringAttribute{Required: true, MarkdownDescription: "Prefix of the image's name, up to 52 characters; the suffix identifies the content. It must be unique among the " +
			"`holdfast_image` resources of a project, because it identifies leftover build machines and earlier builds.",
			Validators: []validator.String{validate.Text(config.CloudName("name of an image"))}},
		"source_image": withDefault(defaultSource, "Base image or image family, spelled as for `gce.image` of `holdfast_cluster`: Linux with systemd, Google's guest agent and UEFI boot. A change builds a new "+
			"image. A newer image in the family does not: see `triggers`.", validate.Text(config.NotEmpty)),
		"disk_gb": schema.Int64Attribute{Optional: true, MarkdownDescription: "Size of the image in GB. Default: that of the source. A change builds a new image.",
			Validators: []validator.Int64{int64validator.Between(minDiskGB, maxDiskGB)}},
		"provision": steps.Attribute("Steps that run on the build machine as root, in order, after the agent and engine are installed. Any change builds a new " +
			"image. Steps are stored in plan and state, so put secrets in `provision_secrets`."),
		steps.SumsName: steps.SumsAttribute(),
		"provision_secrets": schema.MapAttribute{ElementType: types.StringType, Optional: true, Sensitive: true, WriteOnly: true,
			MarkdownDescription: "Secrets for the steps, by name, referenced in `secret_env` and `secret_vars`. They never appear in plan, state or " +
				"process list, but a secret that a step writes to a file is in the image. Values may be ephemeral. Changing only a secret " +
				"does not build a new image: see `triggers`."},
		"triggers": texts("Arbitrary strings that rebuild the image when they change. Use them for changes that Terraform cannot detect: a newer " +
			"image in the source family, a changed secret, or a new `holdfast` binary."),

		"storage_location": schema.StringAttribute{Optional: true, Computed: true, Validators: []validator.String{validate.Text(config.StorageLocation)},
			MarkdownDescription: "Region or multi-region (`asia`, `eu`, `us`) that stores the image. Default: the multi-region nearest to `zone`. Another location builds a new image.",
			PlanModifiers:       []planmodifier.String{stringplanmodifier.UseStateForUnknown(), stringplanmodifier.RequiresReplaceIfConfigured()}},
		"used_in_projects": schema.SetAttribute{ElementType: types.StringType, Optional: true, Validators: []validator.Set{setvalidator.ValueStringsAre(validate.Text(config.Project))},
			MarkdownDescription: "Other projects whose machines or instance templates use the image. They are searched before it is deleted, and one that cannot be read keeps it. " +
				"A cluster or pool adds its project automatically if it has `compute.images.setLabels` on the image. An image keeps every project that it has had."},
		"family": optional("Family of the image. It can be changed in place.", validate.Text(config.CloudName("family"))),
		"labels": texts("Additional labels of the image. Its own labels start with `holdfast-`. They can be changed in place."),

		"zone":         schema.StringAttribute{Required: true, MarkdownDescription: "Zone of the build machine. Changes to this or any other attribute of the build machine apply to the next build.", Validators: []validator.String{validate.Text(config.Zone)}},
		"machine_type": withDefault(defaultMachine, "Machine type of the build machine.", validate.Text(config.MachineType)),
		"network": optional("Name or path of the build machine's network. Terraform must be able to reach port 22 there. Optional if there is a "+
			"`subnetwork`.", validate.Text(config.NotEmpty)),
		"subnetwork":       optional("Subnetwork of the build machine: its name in the zone's region, or its path. Default: the network's own.", validate.Text(config.NotEmpty)),
		"boot_disk_type":   optional("Type of the build machine's disk. Default: `pd-balanced`, or `hyperdisk-balanced` if the machine type requires it.", validate.Text(config.DiskKind)),
		"tags":             schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Network tags of the build machine, such as one for which a firewall rule opens port 22.", Validators: []validator.List{listvalidator.ValueStringsAre(validate.Text(config.CloudName("tag")))}},
		"external_address": schema.BoolAttribute{Optional: true, Computed: true, Default: booldefault.StaticBool(false), MarkdownDescription: "Assign the build machine an external address, for the steps' internet access. `ssh_via = \"external\"` implies it. Default `false`."},
		"ssh_via":          optional("How Terraform reaches the build machine over SSH: `iap`, `external`, `jump` or `internal`, as with `gce.ssh_via` of `holdfast_cluster`. A firewall rule of your own must admit that way to port 22.", validate.Text(config.SSHVia)),
		"user":             withDefault(defaultUser, "User to log in to the build machine as, which the guest agent creates with the provider's key.", validate.Text(config.UserName)),
		"kms_key":          optional("Cloud KMS key that encrypts the build machine's disk and the image, like `gce.kms_key` of `holdfast_cluster`. A change applies to the next build.", validate.Text(config.KMSKey)),
		"os_login":         schema.BoolAttribute{Optional: true, MarkdownDescription: "Log in to the build machine by OS Login, as `gce.os_login` of `holdfast_cluster` does."},
		"service_account":  optional("Email address of the build machine's service account, or `default`. Steps use it through the metadata server, for example to fetch private artifacts. Default: none.", validate.Text(config.ServiceAccount)),
		"scopes": schema.ListAttribute{ElementType: types.StringType, Optional: true, Validators: []validator.List{listvalidator.ValueStringsAre(validate.Text(config.Scope))},
			MarkdownDescription: "Scopes of the tokens of `service_account`, as URLs or gcloud's aliases. Default: `cloud-platform` only, which leaves permissions to IAM."},
		"keep_failed_machine": schema.BoolAttribute{Optional: true, MarkdownDescription: "Keep the build machine running if a step fails or times out, and print how to log in. " +
			"The next apply or destroy deletes it. Default `false`."},
		"log_file": optional("File to which each build writes its progress and the output of its steps, without secrets. Default: `holdfast/PROJECT/NAME.log` in Terraform's "+
			"data directory, `.terraform`. With `TF_LOG_PROVIDER=INFO`, Terraform's log has the same lines.", validate.Text(config.NotEmpty)),

		"id":               computed("`PROJECT/IMAGE`."),
		"image_name":       computed("Name of the image, derived from its content. Further builds of the same content end with `-2`, `-3` and so on."),
		"image":            computed("Path of the image, for `gce.image` of `holdfast_cluster`. Known once the image exists."),
		"made_from":        computed("The source image; for a family, the newest image at build time."),
		"binary_sha256":    computed("SHA-256 of the `holdfast` binary in the image. If a cluster's provider has a different binary, it installs that one instead."),
		"leftover_machine": schema.StringAttribute{Computed: true, MarkdownDescription: "Name of the machine that a failed or killed build has left, until an apply deletes it."},
		"timeouts":         timeouts.Attributes(ctx, timeouts.Opts{Create: true, Update: true, Delete: true}),
	}
	resp.Schema = schema.Schema{
		MarkdownDescription: "A Compute Engine image for a cluster's machines, with the agent, the engine and their dependencies. It is built over SSH " +
			"on a temporary machine, and its host keys and machine ID are removed. Machines that use it need no internet access and " +
			"no package installation steps.\n\nA change of its content, or `terraform apply -replace`, builds a new image. " +
			"The machines of a cluster that uses it are then replaced one at a time, and keep their disks. If an apply is " +
			"killed, the next one deletes the leftover build machine.\n\nA replaced or destroyed image is not deleted while a machine, a disk or an " +
			"instance template [may need it](https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/docs/reference/gce-resources.md#custom-images), " +
			"whichever state manages them. It is deprecated, and deleted once nothing needs it.",
		Attributes: attributes,
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"errors"
	"net/netip"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
)

const osLogin = "Log in by OS Login, where the organisation requires that. `user` is then the name that OS Login gives to the owner of the provider's key, such as `sa_1234567890` or `jane_example_com`. " +
	"The owner needs that key in the OS Login profile (`gcloud compute os-login ssh-keys add`) and the role `roles/compute.osAdminLogin`. By default, machines have OS Login off."

// gceAttribute is gce: what all machines have in common.
func gceAttribute() schema.Attribute {
	optional := func(s string, v ...validator.String) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: s, Validators: v}
	}
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "The cluster runs on Compute Engine. An apply makes machines, disks and the firewall between them, and restores what somebody changed. " +
			"The network has to exist, and so does a way to the internet, such as Cloud NAT, if provisioning steps need it. Credentials are in the provider's `gce`. Exactly one of `local`, `ssh` and `gce`.",
		Attributes: map[string]schema.Attribute{
			"project": schema.StringAttribute{Required: true, MarkdownDescription: "Project of machines, disks and firewall rules. The cluster's `name` has to be unique in it.",
				Validators: []validator.String{validate.Project()}},
			"zones": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Zones over which nodes without a `zone` of their own are spread, voters first: three for a cluster that survives the loss of one. " +
					"A new node goes where the fewest voters are, and stays there: a change of the list moves none. The plan says where.",
				Validators: []validator.List{listvalidator.SizeAtLeast(1), listvalidator.NoNullValues(), listvalidator.UniqueValues(), listvalidator.ValueStringsAre(validate.Zone())}},
			"network":      optional("Name or path of the network. Optional if every node has a `subnetwork`."),
			"machine_type": optional("Machine type of nodes that name none, such as `n2-standard-4`. A change stops the machines, one at a time, or replaces them where Google does not change the type in place; disks and addresses are kept.", validate.CloudName("machine type")),
			"image": schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(config.Image),
				MarkdownDescription: "Path of the image, or of its family, for nodes that name none: Linux with systemd and Google's guest agent, which boots by UEFI. " +
					"Another path replaces the machines, one at a time, and keeps their disks. A newer image of a family replaces nothing. Default `" + config.Image + "`."},
			"boot_disk_type":  optional("Type of the boot disks. Default: `pd-balanced`, or `hyperdisk-balanced` if the machine type takes no other. A change replaces the machines, one at a time, and keeps their data disks."),
			"boot_disk_gb":    schema.Int64Attribute{Optional: true, MarkdownDescription: "Minimum size of the boot disks in GB. Default: that of the image. A smaller disk is grown, and its file system follows at the next boot.", Validators: []validator.Int64{int64validator.Between(10, 2048)}},
			"service_account": optional("Email address of the machines' service account. Default: none, as Holdfast needs none. A change stops the machines, one at a time."),
			"scopes": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Scopes of the service account's tokens. Default: `cloud-platform` alone, which leaves permissions to IAM. A change stops the machines, one at a time."},
			"labels": schema.MapAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Labels of machines and disks, beside the cluster's own, which begin with `holdfast-`."},
			"tags":   schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Network tags of the machines, beside the cluster's own.", Validators: []validator.List{listvalidator.ValueStringsAre(validate.CloudName("tag"))}},
			"external_addresses": boolAttribute(false, "Give every machine an external address, which Terraform logs in to. Otherwise it has to reach the internal ones: from within the network, through a VPN, or through the provider's `ssh.jump`. "+
				"It cannot be changed while the machines exist."),
			"user": schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(config.User),
				MarkdownDescription: "User to log in as, which the guest agent creates. Default `" + config.User + "`.", Validators: []validator.String{validate.User()}},
			"os_login":   schema.BoolAttribute{Optional: true, MarkdownDescription: osLogin},
			"public_key": optional("Public key that may log in, a line of `authorized_keys`. By default, a machine gets the public half of the provider's private key when it is made, and keeps it.", validate.NotEmpty()),
			"ssh_ranges": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "IPv4 ranges that may reach port 22 of the machines: `[\"203.0.113.7/32\"]`. By default, no firewall rule is made for SSH.",
				Validators:          []validator.List{listvalidator.SizeAtLeast(1), listvalidator.ValueStringsAre(addressRange())}},
			"firewall_by_service_account": boolAttribute(false, "Identify the machines in firewall rules by their service account instead of a network tag. Every machine with that account then counts as a node."),
		},
	}
}

// cloudNodeAttributes are those of a node on Compute Engine.
func cloudNodeAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"zone": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: zone of machine and disks. It cannot be changed. Default: one of `gce.zones`.",
			Validators: []validator.String{validate.Zone()}},
		"subnetwork":   schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: name of a subnetwork in the zone's region, or its path. Default: the network's own.", Validators: []validator.String{validate.NotEmpty()}},
		"machine_type": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: machine type. Default: `gce.machine_type`.", Validators: []validator.String{validate.CloudName("machine type")}},
		"data_disk_type": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: `local-ssd` for a node whose stores are on local SSDs, of 375 GB each, if its machine type takes them. Default: the type in `stores`. " +
			"A local SSD is blank after its machine was stopped or replaced; the node then joins the cluster anew by itself, and copies the data from the others. Fewer than half of the voters may have them. A change replaces the machine, for one node in an apply.",
			Validators: []validator.String{oneOf(machines.LocalSSD)}},
		"image": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: path of the image. Default: `gce.image`.", Validators: []validator.String{validate.NotEmpty()}},
	}
}

// cloudDiskAttributes are those of a disk that is made.
func cloudDiskAttributes() map[string]schema.Attribute {
	positive := []validator.Int64{int64validator.AtLeast(1)}
	return map[string]schema.Attribute{
		"type": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: type of the disk: `pd-ssd`, `pd-balanced`, `hyperdisk-balanced` … It cannot be changed. Default `" + config.DiskType + "`.", Validators: []validator.String{validate.CloudName("type of a disk")}},
		"iops": schema.Int64Attribute{Optional: true, MarkdownDescription: "With `gce`: provisioned IOPS, for types that have them. It can be changed in place. Default: that of the type.", Validators: positive},
		"throughput": schema.Int64Attribute{Optional: true, MarkdownDescription: "With `gce`: provisioned throughput in MiB/s, for types that have it. It can be changed in place. Default: that of the type.",
			Validators: positive},
	}
}

var errRange = errors.New("not a range of addresses, from its first one on")

func addressRange() validate.Text {
	return validate.Is("range", "Write it with its length: 203.0.113.0/24, or 203.0.113.7/32 for one address.", func(value string) error {
		if p, err := netip.ParsePrefix(value); err != nil || p != p.Masked() {
			return errRange
		}
		return nil
	})
}

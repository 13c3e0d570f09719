// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
)

// sshAttribute is ssh: what all machines have in common.
func sshAttribute() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "The cluster runs on machines that exist already, one per node, over SSH: `nodes.NAME.address`. They run Linux with systemd; the user is root or may use sudo without a password. " +
			"Keys and known hosts are in the provider's `ssh`. Exactly one of `local`, `ssh` and `gce`.",
		Attributes: map[string]schema.Attribute{
			"user": schema.StringAttribute{Optional: true, MarkdownDescription: "User to log in as, for nodes that name none.", Validators: []validator.String{validate.User()}},
			"port": portAttribute(22, "Port of the SSH servers."),
		},
	}
}

// machineAttributes are those of a node over SSH.
func machineAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"address": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "Name or IP address of the machine, where Terraform logs in. With `ssh`, every node has one. " +
				"It can be changed in place: each machine has on record which node it is, and a machine that is not this node is refused.",
			Validators: []validator.String{address()},
		},
		"cluster_address": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "IP address that the node listens on, for the other nodes and for clients. Default: `address`, if that is an IP address. With `gce`: a fixed internal address; by default, the node keeps the one that it gets. " +
				"With `ssh` it can be changed for one node in an apply, which restarts the engine of that node. With `gce` it cannot be changed yet.",
			Validators: []validator.String{clusterAddress()},
		},
		"port": schema.Int64Attribute{Optional: true, MarkdownDescription: "Port of this machine's SSH server. Default: `ssh.port`.",
			Validators: []validator.Int64{int64validator.Between(1, 65535)}},
		"user": schema.StringAttribute{Optional: true, MarkdownDescription: "User on this machine. Default: `ssh.user`.", Validators: []validator.String{validate.User()}},
		"host_keys": schema.ListAttribute{
			ElementType: types.StringType, Optional: true,
			MarkdownDescription: "The machine's host key: a line of `known_hosts` or of `ssh_host_*_key.pub`, or a fingerprint `SHA256:…`. With several, the machine may show any of them. " +
				"Default: what the provider's `known_hosts_file` says.",
			Validators: []validator.List{listvalidator.SizeAtLeast(1), listvalidator.ValueStringsAre(hostKey())},
		},
		"stores": schema.ListNestedAttribute{
			Optional:            true,
			MarkdownDescription: "Which disks of this machine hold the stores, in the order of the cluster's `stores`. Overrides the cluster's `stores`.",
			NestedObject:        schema.NestedAttributeObject{Attributes: deviceAttributes()},
		},
		"side_disk": schema.SingleNestedAttribute{
			Optional:            true,
			MarkdownDescription: "Which disk of this machine is the side disk. Overrides the cluster's `side_disk`.",
			Attributes:          deviceAttributes(),
		},
	}
}

// deviceAttributes say which device of a machine a disk is.
func deviceAttributes() map[string]schema.Attribute {
	text := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: s, Validators: []validator.String{validate.NotEmpty()}}
	}
	return map[string]schema.Attribute{
		"match": schema.SingleNestedAttribute{
			Optional: true,
			MarkdownDescription: "With `ssh`: which device it is. Everything given has to match, and only one device may. Default: the only blank disk that is large enough and that no other `match` names. " +
				"A disk that holds the store already is recognized, whatever its name is now. `holdfast devices` on the machine lists its disks.",
			Attributes: map[string]schema.Attribute{
				"name":       text("The kernel's name: `nvme1n1`, `sdb`. It may change with a restart, so prefer one of the others."),
				"serial":     text("Serial number."),
				"wwn":        text("World wide name."),
				"by_id":      text("Name of the disk's link in `/dev/disk/by-id`."),
				"size_bytes": schema.Int64Attribute{Optional: true, MarkdownDescription: "Exact size in bytes.", Validators: []validator.Int64{int64validator.AtLeast(1)}},
			},
		},
		"wipe": schema.SingleNestedAttribute{
			Optional: true,
			MarkdownDescription: "With `ssh`: the file system on the device that may be destroyed, as `blkid` names it. Without it, only a blank disk is formatted. " +
				"Remove it once the cluster exists.",
			Attributes: map[string]schema.Attribute{
				"type": schema.StringAttribute{Required: true, MarkdownDescription: "Type of that file system: `ext4`, `xfs` …", Validators: []validator.String{validate.NotEmpty()}},
				"uuid": schema.StringAttribute{Required: true, MarkdownDescription: "UUID of that file system.", Validators: []validator.String{validate.NotEmpty()}},
			},
		},
	}
}

// tlsAttribute is tls: how certificates are made.
func tlsAttribute() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "The cluster's certificates. Unless `ca_certificates` is set, the nodes issue them: the CA key is only on the servers' boot and data disks, and a node's own key never leaves it. " +
			"Nodes with other addresses than loopback always have certificates, also without this block. With `local` there are none.",
		Attributes: map[string]schema.Attribute{
			"hosts": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "More names and addresses for the certificate of every node, such as those of a load balancer. It always has the node's name, its `cluster_address` and loopback.",
				Validators:          []validator.List{listvalidator.ValueStringsAre(tlsHost())}},
			"certificate_rotation": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Arbitrary string. When it changes, every node gets a new key and certificate, or those in `tls_certificates`. Engines reload them without a restart."},
			"ca_certificates": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Certificates of your own CA, in PEM. Requires `tls_certificates`. Setting or changing it causes no restart, but it cannot be removed again. See [TLS and certificates](../guides/tls.md#in-terraform)."},
			"ca_rotation": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Any word. When it changes, the cluster gets a new CA, and every node a certificate of it, while the cluster serves. Clients need the new `ca.crt` and new certificates afterwards; to give them theirs first, use `holdfast tls rotate -ca -hold`."},
		},
	}
}

// provisionAttribute is provision: what is done on machines before disks and engines.
func provisionAttribute() schema.Attribute {
	return steps.OnNodes("With `ssh` and `gce`: steps that run on the machines as root, in this order, before disks and engines. Each machine records them: " +
		"a step runs again when it was edited, and when somebody changed the file that it wrote. Steps have to be idempotent. Plan and state contain them, so put secrets into `provision_secrets`.")
}

// secretsAttributes are provision_secrets and its version.
func secretsAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"provision_secrets": schema.MapAttribute{
			ElementType: types.StringType, Optional: true, Sensitive: true, WriteOnly: true,
			MarkdownDescription: "Secrets of the provisioning steps by name; steps refer to them in `secret_env` and `secret_vars`. They are in no plan and no state, are sent to the agents with every apply, and are stored on no machine. " +
				"Values may be ephemeral. Needs Terraform 1.11 or OpenTofu 1.11. Terraform cannot see that a secret changed: change `provision_secrets_version` with it.",
		},
		"provision_secrets_version": schema.StringAttribute{
			Optional:            true,
			MarkdownDescription: "Any word or number. Change it when only secrets changed, so that there is something to apply. Steps whose secrets differ run again.",
		},
	}
}

// sizeOf is size_gb of a disk.
func sizeOf(value int64, text string, v validator.Int64) schema.Int64Attribute {
	return schema.Int64Attribute{
		Optional: true, Computed: true, Default: int64default.StaticInt64(value),
		MarkdownDescription: text, Validators: []validator.Int64{v},
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
)

// sshAttribute returns the schema of "ssh", the settings that all machines share.
func sshAttribute() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Run the cluster on existing machines over SSH, one per node (`nodes.NAME.address`). They must run Linux with systemd, " +
			"and the user must be root or have passwordless sudo. Configure keys and known hosts in the provider's `ssh`. Set exactly " +
			"one of `local`, `ssh` and `gce`.",
		Attributes: map[string]schema.Attribute{
			"user": schema.StringAttribute{Optional: true, MarkdownDescription: "Default SSH user of the nodes."},
			"port": portAttribute(22, "Port of the SSH servers."),
		},
	}
}

// machineAttributes returns the node attributes for SSH.
func machineAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"address": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "Host name or IP address that Terraform connects to. Required with `ssh`. It can be changed in place: each machine " +
				"records its node identity, and a machine that is not this node is rejected.",
		},
		"cluster_address": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "IP address that the node listens on, for other nodes and clients. Default: `address`, if that is an IP address. With " +
				"`ssh`, a change restarts that engine. While the cluster serves, only one running server can move per apply. With `gce`, it is a static internal address " +
				"that cannot be changed yet; by default, the node keeps the address that it is assigned.",
		},
		"port": schema.Int64Attribute{Optional: true, MarkdownDescription: "Port of this machine's SSH server. Default: `ssh.port`."},
		"user": schema.StringAttribute{Optional: true, MarkdownDescription: "User on this machine. Default: `ssh.user`."},
		"host_keys": schema.ListAttribute{
			ElementType: types.StringType, Optional: true,
			MarkdownDescription: "The machine's host keys, each a line of `known_hosts` or `ssh_host_*_key.pub`, or a `SHA256:…` fingerprint. The machine " +
				"may present any of them. Default: the keys in the provider's `known_hosts_file`. With `gce`, keys are read through Google's API and pinned; " +
				"set this only to replace the pinned keys of an existing machine.",
		},
		"instance_id": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "With `ssh`: the ID of the machine at its own provider, such as `aws_instance.NAME.id` or " +
				"`azurerm_linux_virtual_machine.NAME.virtual_machine_id`. When it changes, the same apply sets the node up again from its disks. " +
				"`record_host_keys` records the host key under this ID. See [Replace machines](../guides/machines.md#replace-machines).",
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

// deviceAttributes returns the attributes that select a machine's block device for a disk.
func deviceAttributes() map[string]schema.Attribute {
	text := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: s}
	}
	return map[string]schema.Attribute{
		"match": schema.SingleNestedAttribute{
			Optional: true,
			MarkdownDescription: "With `ssh`: selects the device. Exactly one device must match all specified attributes. Default: the only blank disk " +
				"that is large enough and that no other `match` selects. A disk that already holds the store is recognized even if its " +
				"name changed. Run `holdfast devices` on the machine to list its disks.",
			Attributes: map[string]schema.Attribute{
				"name":          text("Kernel device name, such as `nvme1n1` or `sdb`. It can change on reboot, so prefer another attribute."),
				"serial":        text("Serial number."),
				"wwn":           text("World wide name."),
				"by_id":         text("Name of the disk's link in `/dev/disk/by-id`."),
				"link":          text("Path of any link to the device, such as `/dev/disk/azure/scsi1/lun0`, or `/dev/sdf` on Amazon Linux."),
				"ebs_volume_id": text("ID of an Amazon EBS volume on a Nitro instance: `aws_ebs_volume.NAME.id`."),
				"azure_lun":     schema.Int64Attribute{Optional: true, MarkdownDescription: "LUN of an Azure data disk, on SCSI or NVMe."},
				"size_bytes":    schema.Int64Attribute{Optional: true, MarkdownDescription: "Exact size in bytes."},
			},
		},
		"allow_ephemeral": schema.BoolAttribute{
			Optional: true,
			MarkdownDescription: "With `ssh`: allows formatting a disk that is erased when the machine stops: an EC2 instance store volume, an Azure " +
				"temporary or local NVMe disk, or a Compute Engine local SSD. The cluster loses its data if a majority of these disks is erased.",
		},
		"wipe": schema.SingleNestedAttribute{
			Optional: true,
			MarkdownDescription: "With `ssh`: the file system on the device that may be destroyed, as reported by `blkid`. Without it, only a blank disk " +
				"is formatted. Remove it once the cluster exists.",
			Attributes: map[string]schema.Attribute{
				"type": schema.StringAttribute{Required: true, MarkdownDescription: "Type of that file system: `ext4`, `xfs` …"},
				"uuid": schema.StringAttribute{Required: true, MarkdownDescription: "UUID of that file system."},
			},
		},
	}
}

// tlsAttribute returns the schema of "tls", which controls how certificates are issued.
func tlsAttribute() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "TLS configuration. Unless `ca_certificates` is set, the nodes issue the certificates: the CA key exists only on the " +
			"servers' boot and data disks, and a node's key never leaves it. Nodes with non-loopback addresses always use TLS, even " +
			"without this block. A `local` cluster uses TLS only with it: `tls = {}`.",
		Attributes: map[string]schema.Attribute{
			"hosts": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Additional names and addresses for every node certificate. The node's name, its " +
					"`cluster_address` and loopback are always included."},
			"certificate_rotation": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Arbitrary string. When it changes, every node gets a new key and certificate, or those in `tls_certificates`. Engines reload them without a restart."},
			"ca_certificates": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Certificates of your own CA, in PEM. Requires `tls_certificates`. Setting or changing it causes no restart, but it cannot be removed again. See [Use your own CA](../guides/own-ca.md#in-terraform)."},
			"ca_rotation": schema.StringAttribute{Optional: true,
				MarkdownDescription: "Arbitrary string. A change rotates the CA and reissues every node certificate without downtime. Clients then need the " +
					"new `ca.crt` and new certificates; to distribute those first, use `holdfast tls rotate -ca -hold`."},
		},
	}
}

// provisionAttribute returns the schema of "provision", the steps that run before disks and engines are set up.
func provisionAttribute() schema.Attribute {
	return steps.OnNodes("With `ssh` and `gce`: steps that run on the machines as root, in order, before disks and engines are set up. Each " +
		"machine records them, and a step runs again if it was edited or the file that it wrote was modified. Steps must be " +
		"idempotent. They are stored in plan and state, so put secrets in `provision_secrets`.")
}

// secretsAttributes returns the schemas of "provision_secrets" and its version.
func secretsAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"provision_secrets": schema.MapAttribute{
			ElementType: types.StringType, Optional: true, Sensitive: true, WriteOnly: true,
			MarkdownDescription: "Secrets for the provisioning steps, by name, referenced in `secret_env` and `secret_vars`. They are sent to the agents " +
				"on every apply, are never stored in plan, state or on a machine, and may be ephemeral. Requires Terraform 1.11 or " +
				"OpenTofu 1.11. Terraform cannot detect a change, so also change `provision_secrets_version`.",
		},
		"provision_secrets_version": schema.StringAttribute{
			Optional:            true,
			MarkdownDescription: "Arbitrary string or number. Change it to trigger an apply when only secrets changed. Steps whose secrets changed run again.",
		},
	}
}

// sizeOf returns the schema of a disk's "size_gb".
func sizeOf(value int64, text string) schema.Int64Attribute {
	return schema.Int64Attribute{
		Optional: true, Computed: true, Default: int64default.StaticInt64(value),
		MarkdownDescription: text,
	}
}

func tlsCertificatesAttribute() schema.Attribute {
	pem := func(description string) schema.Attribute {
		return schema.StringAttribute{Required: true, WriteOnly: true, MarkdownDescription: description}
	}
	return schema.MapNestedAttribute{Optional: true, Sensitive: true, WriteOnly: true,
		MarkdownDescription: "Certificate and key of each node, by name, issued by a CA in `tls.ca_certificates`. They are in no plan or state, and may be ephemeral. " +
			"Every apply that changes the cluster installs them; to install only them, change `tls.certificate_rotation`. Requires Terraform 1.11 or OpenTofu 1.11.",
		NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
			"certificate": pem("The certificate followed by its intermediates, in PEM. It needs the DNS name `server.<datacenter>.<domain>`, or `client.<datacenter>.<domain>` for a client node."),
			"private_key": pem("Its unencrypted private key, in PEM."),
		}}}
}

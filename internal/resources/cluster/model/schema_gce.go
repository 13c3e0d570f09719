// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
)

const osLogin = "Use OS Login, for organizations that require it. `user` is then the OS Login name of the owner of the provider's key, " +
	"such as `sa_1234567890` or `jane_example_com`. The owner needs that key in the OS Login profile (`gcloud compute " +
	"os-login ssh-keys add`) and the role `roles/compute.osAdminLogin`. Disabled by default. If the project enables OS Login, " +
	"a new cluster must set this attribute."

const sshVia = "How Terraform reaches the machines over SSH: `iap`, through a tunnel of Identity-Aware Proxy, which needs `gcloud` and the role " +
	"`roles/iap.tunnelResourceAccessor`; `external`, at external addresses; `jump`, through the provider's `ssh.jump`; or `internal`, from " +
	"within the network. By default, it connects to an external address if the machine has one and otherwise to the internal address, " +
	"through the provider's `ssh.jump` and `ssh.proxy_command`."

// gceAttribute returns the schema of "gce", the settings that all machines share.
func gceAttribute() schema.Attribute {
	optional := func(s string) schema.StringAttribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: s}
	}
	return schema.SingleNestedAttribute{
		Optional: true,
		MarkdownDescription: "Run the cluster on Compute Engine. An apply creates machines, disks and firewall rules, and repairs drift. The network " +
			"must exist, with internet access (such as Cloud NAT) if provisioning steps need it. Configure credentials in the " +
			"provider's `gce`. Set exactly one of `local`, `ssh` and `gce`.",
		Attributes: map[string]schema.Attribute{
			"project": schema.StringAttribute{Required: true, MarkdownDescription: "Project of machines, disks and firewall rules. The cluster's `name` must be unique in it."},
			"zones": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Zones across which nodes without a `zone` are spread, voters first. Use three to survive the loss of one. A new node is " +
					"placed in the zone with the fewest voters, as shown in the plan. Changing the list does not move existing nodes."},
			"network": optional("Name, path or self link of the network; for Shared VPC, `projects/HOST/global/networks/NAME`. Optional if every node has a `subnetwork`."),
			"machine_type": optional("Default machine type of the nodes, such as `n2-standard-4`. A change stops the machines one at a time, or replaces them " +
				"if Google cannot change the type in place; disks and addresses are kept."),
			"image": schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(config.Image),
				MarkdownDescription: "The nodes' default image or image family, as a path, a self link, or a shorthand such as `debian-cloud/debian-12`: Linux with systemd, Google's guest agent and UEFI boot. A change " +
					"replaces the machines one at a time and keeps their disks. A newer image in the family does not replace them. Default `" + config.Image + "`."},
			"boot_disk_type": optional("Type of the boot disks. Default: `pd-balanced`, or `hyperdisk-balanced` if the machine type requires it. A change " +
				"replaces the machines, one at a time, and keeps their data disks."),
			"boot_disk_gb": schema.Int64Attribute{Optional: true, MarkdownDescription: "Minimum size of the boot disks in GB. Default: that of the image. A smaller disk is resized, and its file system is " +
				"extended at the next boot."},
			"kms_key": optional("Cloud KMS key that encrypts new boot, data and side disks: `projects/PROJECT/locations/LOCATION/keyRings/RING/cryptoKeys/KEY`. It must be " +
				"global, multi-regional or in the nodes' region, and Compute Engine's service agent needs `roles/cloudkms.cryptoKeyEncrypterDecrypter` on it. " +
				"Existing disks keep their keys. Default: keys that Google manages."),
			"service_account": optional("Email address of the machines' service account, or `default` for the project's default account. Default: none, as Holdfast needs none. A change stops the machines, one at a time."),
			"scopes": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Scopes of the tokens of `service_account`, as URLs or gcloud's aliases. Default: `cloud-platform` only, which leaves permissions to IAM. A change stops " +
					"the machines, one at a time."},
			"labels": schema.MapAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Additional labels of machines and disks. The cluster's own labels start with `holdfast-`. Labels of other tools are left alone."},
			"tags":   schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: "Additional network tags of the machines."},
			"metadata": schema.MapAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Additional metadata of the machines, which is updated in place. Entries of other tools are left alone. The keys that " +
					"control logins and guest attributes, and those that start with `holdfast-`, are refused."},
			"resource_manager_tags": schema.MapAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Up to 25 resource manager tags that the machines are created with: `{ \"tagKeys/123\" = \"tagValues/456\" }`. " +
					"A change replaces the machines, one at a time, and keeps their data disks."},
			"ssh_via": optional(sshVia + " With `iap`, a firewall rule admits IAP; the other ways need `ssh_ranges`. A change stops no machine, and a " +
				"machine keeps its previous way until the new one has been tested with it."),
			"external_addresses": boolAttribute(false, "Assign each machine an external address, as `ssh_via = \"external\"` does. A change stops no machine."),
			"user": schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(config.User),
				MarkdownDescription: "User to log in as, which the guest agent creates. Default `" + config.User + "`."},
			"manage_firewall": schema.BoolAttribute{Optional: true, MarkdownDescription: "Create and repair the cluster's firewall rules, in the host project with Shared VPC. With `false`, " +
				"the first plan lists the rules that a network administrator must create, and existing rules are left as they are. Enabled by default."},
			"os_login": schema.BoolAttribute{Optional: true, MarkdownDescription: osLogin},
			"block_project_ssh_keys": schema.BoolAttribute{Optional: true, MarkdownDescription: "Ignore the SSH keys in the project's metadata, which otherwise have root access " +
				"to the machines. A change restarts no machine. Enabled by default in a new cluster."},
			"public_key": optional("Public keys authorized to log in, one per line, as `file()` reads them from a `.pub` or `authorized_keys` file. By default, a machine is created with the public key of " +
				"the provider's private key, and keeps it."),
			"ssh_ranges": schema.ListAttribute{ElementType: types.StringType, Optional: true,
				MarkdownDescription: "IPv4 ranges that may reach port 22 of the machines: `[\"203.0.113.7/32\"]`. Without them or `ssh_via = \"iap\"`, no firewall rule is created for SSH."},
			"client_ranges":               sourceRanges("clients, which may reach the HTTPS port and `load_balancer.health_port`"),
			"client_tags":                 sourceTags("client_ranges"),
			"dns_ranges":                  sourceRanges("resolvers that may reach `ports.dns` over UDP and TCP. Also set `addresses.dns` and `allow_plaintext`"),
			"dns_tags":                    sourceTags("dns_ranges"),
			"datacenter_ranges":           sourceRanges("the servers of other datacenters, which may reach the HTTPS port"),
			"datacenter_tags":             sourceTags("datacenter_ranges"),
			"instance_groups":             instanceGroups(),
			"firewall_by_service_account": boolAttribute(false, "Identify the machines in firewall rules by their service account instead of a network tag. Every machine with that account then counts as a node."),
		},
	}
}

// cloudNodeAttributes returns the node attributes for Compute Engine.
func cloudNodeAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"zone":         schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: zone of machine and disks. It cannot be changed. Default: one of `gce.zones`."},
		"subnetwork":   schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: name of a subnetwork in the zone's region, or its path. Default: the network's own."},
		"machine_type": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: machine type. Default: `gce.machine_type`."},
		"data_disk_type": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: `local-ssd` puts the node's stores on local SSDs of 375 GB each, if the machine type supports them. Default: " +
			"the type in `stores`. Stopping or replacing the machine erases a local SSD; the node then rejoins automatically and " +
			"replicates the data from the others. Fewer than half of the voters may use local SSDs. A change replaces the machine, " +
			"and is limited to one node per apply."},
		"image": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: image or image family. Default: `gce.image`."},
		"recreate_trigger": schema.StringAttribute{Optional: true,
			MarkdownDescription: "With `gce`: an arbitrary string. A new value replaces the node's machine and boot disk once, with the newest image of " +
				"its family. Persistent data disks, the side disk and the internal address are kept. Removing it replaces nothing."},
	}
}

// cloudDiskAttributes returns the disk attributes for Compute Engine.
func cloudDiskAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"type": schema.StringAttribute{Optional: true, MarkdownDescription: "With `gce`: type of the disk: `pd-ssd`, `pd-balanced`, `hyperdisk-balanced` … A change applies only to new disks. " +
			"The default is `pd-balanced`, and `ssd` selects `pd-ssd`; both select `hyperdisk-balanced` for a node whose machine series takes only Hyperdisks."},
		"iops":       schema.Int64Attribute{Optional: true, MarkdownDescription: "With `gce`: provisioned IOPS, for types that have them. It can be changed in place. Default: that of the type."},
		"throughput": schema.Int64Attribute{Optional: true, MarkdownDescription: "With `gce`: provisioned throughput in MiB/s, for types that have it. It can be changed in place. Default: that of the type."},
	}
}

func stringList(description string) schema.Attribute {
	return schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: description}
}

func sourceRanges(who string) schema.Attribute {
	return stringList("IPv4 ranges of " + who + ". Without ranges or tags, no firewall rule is created for them.")
}

func sourceTags(ranges string) schema.Attribute {
	return stringList("Network tags of machines that are admitted like `" + ranges + "`. Not with `firewall_by_service_account`.")
}

func instanceGroups() schema.Attribute {
	return stringList("Self links of existing unmanaged instance groups, at most one per zone. Each server is added to the group of its zone as soon as its " +
		"machine is created or replaced, so a load balancer keeps its backends during an apply. Do not set the `instances` of those groups. " +
		"A plan warns of a server whose zone has no group. Removing a group from the list does not remove its members.")
}

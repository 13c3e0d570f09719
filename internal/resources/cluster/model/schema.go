// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/listdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Schema returns the schema of holdfast_cluster. The rules for its values are in package config, which [Validate] applies.
func Schema(ctx context.Context) schema.Schema {
	s := schema.Schema{
		MarkdownDescription: "A replicated, strongly consistent key-value cluster: its nodes with their disks, host agents, engines and settings.\n\n" +
			"Every plan checks each node for drift. If a node has drifted, `effective` shows both values, and the next apply restores " +
			"the node.",
		Attributes: map[string]schema.Attribute{
			"name": schema.StringAttribute{
				Required: true,
				MarkdownDescription: "Name of the cluster: up to 63 letters, digits and dashes, starting and ending with a letter or digit. It is recorded in " +
					"every store, and cannot be changed after creation.",
			},
			"local": schema.SingleNestedAttribute{
				Optional: true,
				MarkdownDescription: "Run the cluster on this machine. Each node is an agent and an engine process with its own address in 127.0.0.0/8. As " +
					"root, its disks are loop devices backed by sparse files; otherwise they are directories. Set exactly one of `local`, " +
					"`ssh` and `gce`.",
				Attributes: map[string]schema.Attribute{
					"directory": schema.StringAttribute{
						Required: true,
						MarkdownDescription: "Absolute path of the directory for all files of one cluster, such as `abspath(\".holdfast\")`. It is created if necessary, " +
							"and removed on destroy unless it contains other files. It cannot be changed after creation.",
					},
				},
			},
			"ssh": sshAttribute(),
			"gce": gceAttribute(),
			"nodes": schema.MapNestedAttribute{
				Required: true,
				MarkdownDescription: "The nodes, keyed by name (a lowercase DNS label). Use an odd number of voters: an even number does not increase failure " +
					"tolerance. One apply can add and remove nodes: the new servers join before the old ones leave.",
				NestedObject: schema.NestedAttributeObject{Attributes: nodeAttributes()},
			},
			"ports": object("Ports of every node, Consul's by default. Only `dns` can be changed after creation.", map[string]schema.Attribute{
				"server": portAttribute(8300, "Port of the server RPC: raft and forwarding between nodes."),
				"http":   portAttribute(8500, "Port of the HTTP API. With TLS, it listens on loopback by default."),
				"https":  portAttribute(8501, "Port of the HTTPS API, if TLS is enabled."),
				"dns": schema.Int64Attribute{Optional: true,
					MarkdownDescription: "Port on which every node serves DNS at `addresses.dns`, such as `8600`. At least `1024`. By default, DNS is disabled. A change restarts the engines one at a time."},
			}),
			"moved_to_pool": schema.ListAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Client nodes that keep running when they are removed from `nodes`, because a [pool](client_pool.md#move-nodes-into-a-pool) " +
					"takes them over. It can be removed after that apply.",
			},
			"http_hosts": schema.ListAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Host names that clients may use for the plain HTTP API, such as that of a proxy or tunnel. IP addresses, `localhost` and " +
					"the loopback names in a node's `/etc/hosts` are always allowed, as is every name in the certificate over TLS. Other " +
					"names are rejected to prevent DNS rebinding. `*` allows every name. A change causes a rolling restart.",
			},
			"stores": schema.ListNestedAttribute{
				Optional: true, Computed: true,
				MarkdownDescription: "The stores of each node. Each is a directory on its own data disk and holds one partition; the first holds the partition " +
					"`default`. Default: one store.",
				NestedObject: schema.NestedAttributeObject{Attributes: storeAttributes()},
				Default:      listdefault.StaticValue(oneStore()),
			},
			"side_disk": object("The small disk that takes the log's writes while the data disk stalls. It is created and mounted in every "+
				"failover mode.", sideAttributes()),
			"raft_logstore": logStoreAttribute(),
			"wal_failover": schema.SingleNestedAttribute{
				Optional: true, Computed: true,
				MarkdownDescription: "Failover of the raft log: while its disk stalls, the log writes to another disk, and fails back when its own is healthy again.",
				Attributes: map[string]schema.Attribute{"mode": schema.StringAttribute{
					Optional: true, Computed: true,
					MarkdownDescription: "`side-disk`: fail over to the side disk; the default with one store. `among-stores`: each store's log fails over to the " +
						"next store; the default with two or more. `disabled`: writes wait for the disk. " +
						"A change causes a rolling restart, and first drains the previous failover directory. To toggle failover without a " +
						"restart, see `settings`.",
				}},
			},
			"settings": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Cluster settings by name. They are replicated and change without a restart. The map is authoritative: a setting changed " +
					"outside Terraform shows as drift, and the next apply restores it. An omitted setting has its default, except that " +
					"ACL settings and those of the history keep their values. Once set, an ACL setting cannot be removed from the map. " +
					"[Settings](https://github.com/holdfastdb/terraform-provider-holdfast/blob/main/docs/reference/settings.md#all-settings) has their names, values and defaults.",
			},
			"backup": backupAttribute(),
			"log": object("Logging configuration of the engines.", map[string]schema.Attribute{
				"level": schema.StringAttribute{
					Optional: true, Computed: true, Default: stringdefault.StaticString("info"),
					MarkdownDescription: "`trace`, `debug`, `info`, `warn` or `error`. Takes effect without a restart. Default `info`.",
				},
				"buffering": bufferingAttribute(),
			}),
			"server": object("Whether a node leaves the cluster when it receives a stop signal, as in Consul.", map[string]schema.Attribute{
				"leave_on_terminate":      boolAttribute(false, "Leave the cluster on SIGTERM. Otherwise the node remains a member."),
				"skip_leave_on_interrupt": boolAttribute(true, "Do not leave the cluster on SIGINT."),
				"rejoin_after_leave":      boolAttribute(true, "Rejoin the cluster at startup after leaving it."),
			}),
			"gossip_key":       gossipKeyAttribute(),
			"dns_token":        dnsTokenAttribute(),
			"tls":              tlsAttribute(),
			"tls_certificates": tlsCertificatesAttribute(),
			"provision":        provisionAttribute(),
			"deletion_protection": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(true),
				MarkdownDescription: "While `true` (the default), a plan or apply that would destroy the cluster fails. It is stored in the cluster and " +
					"applies to every Terraform state. To destroy the cluster and all its data, set `false`, apply, then destroy.",
			},
			"binary": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "Path of the `holdfast` binary for agents and engines. Default: the provider's `binary`, then `HOLDFAST_BINARY`, the " +
					"provider's directory and `PATH`. If it differs from the installed binary, the plan shows an upgrade, which restarts the " +
					"agents and then the engines one at a time. An engine that does not become healthy is rolled back, and the apply stops. " +
					"With `local`, the binary is replaced by the next apply that changes something else.",
			},
			"binary_version": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "[Pins the version](../guides/upgrades.md#pin-the-version) that the nodes run, such as `0.6.0`, so that a new provider " +
					"alone restarts nothing. New machines get a verified copy of the servers' binary. To upgrade, set it to the provider's version. " +
					"By default, the cluster follows the provider.",
			},
			"restore_from": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "The data of a new cluster: a backup destination (`gs://`, `s3://` or `file://`), from which a server restores the newest " +
					"intact backup, or the path of a snapshot where Terraform runs. The cluster accepts no clients until the restore is " +
					"complete, and the next apply resumes an interrupted one. Existing keys are never replaced. See [disaster " +
					"recovery](../guides/disaster-recovery.md).",
			},
			"restore_identity": restoreIdentityAttribute(),
			"restore_keep_acls": schema.BoolAttribute{
				Optional:            true,
				MarkdownDescription: "Ignore the ACL tokens, policies and roles in `restore_from`, so that the source cluster's tokens do not work in this one. By default they are restored. In both cases, the cluster adopts the ACL settings of the snapshot that `settings` does not state.",
			},
			"reboot_trigger": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "With `ssh` or `gce`: an arbitrary string, such as a date. A new value reboots every existing machine once, servers one at a time and client nodes in batches, " +
					"after the apply's provisioning steps. Removing it reboots nothing. With `gce`, local SSDs keep their data, unless the machine does not respond and must be stopped and started instead.",
			},
			"rollout": schema.SingleNestedAttribute{
				Optional:            true,
				MarkdownDescription: "How a change is rolled out to the servers. See [Pipelines](../guides/pipeline.md#control-the-rollout).",
				Attributes: map[string]schema.Attribute{
					"keep_level": boolAttribute(false, "Keep writing only formats that the previous release can read, so that you can roll back. Otherwise an apply enables new "+
						"formats once all engines support them. Data in older formats is always upgraded."),
					"allow_restarts": schema.BoolAttribute{
						Optional: true,
						MarkdownDescription: "Set to `false` to refuse any plan that restarts a server's engine, or stops or replaces its machine. Client nodes and " +
							"provisioning steps are not affected. Default `true`.",
					},
					"min_healthy_time": schema.StringAttribute{
						Optional: true,
						MarkdownDescription: "How long each server must stay healthy, with no failed log verification, after an apply has started, restarted or provisioned it, " +
							"such as `5m`. Otherwise the apply fails before the next server. By default, the next follows as soon as it is healthy.",
					},
				},
			},
			"timeouts": timeouts.Attributes(ctx, timeouts.Opts{
				Create: true, CreateDescription: "Timeout for creating the cluster, until it has a leader. Default `10m`, or `30m` with `ssh` and `gce`.",
				Update: true, UpdateDescription: "Timeout for updating the cluster, including restarts. Default `30m`, plus the waits for `rollout.min_healthy_time`.",
				Delete: true, DeleteDescription: "Timeout for destroying the cluster. Default `10m`, or `2h` with `ssh`, whose machines erase their disks.",
			}),
		},
	}
	maps.Copy(s.Attributes, clusterOptionAttributes())
	maps.Copy(s.Attributes, secretsAttributes())
	maps.Copy(s.Attributes, computedAttributes())
	return s
}

func nodeAttributes() map[string]schema.Attribute {
	all := map[string]schema.Attribute{
		"server": schema.BoolAttribute{
			Optional: true,
			MarkdownDescription: "Whether the node is a server. `false` creates a client node, which serves the HTTP API by forwarding requests to the " +
				"servers. It has no data, vote or disks, and its failure does not affect the cluster. Default `true`. To change it, " +
				"remove the node and add it again in a separate apply.",
		},
		"voter": schema.BoolAttribute{
			Optional: true, Computed: true, Default: booldefault.StaticBool(true), PlanModifiers: []planmodifier.Bool{clientNeverVotes{}},
			MarkdownDescription: "Whether the server votes. A non-voter replicates the log but does not count toward the quorum. Default `true`. A change restarts nothing.",
		},
		"raft_logstore": logStoreOverride(),
		"locality": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "Location of the server, such as `region=us-east4,zone=us-east4-a`. If all voters have one, the status warns when the loss of one location would stop the cluster. " +
				"A change restarts the engine. With `gce`, it defaults to the zone; a running engine adopts that default at its next restart, and is not restarted for it.",
		},
		"reboot_trigger": schema.StringAttribute{
			Optional:            true,
			MarkdownDescription: "Like the cluster's `reboot_trigger`, for this node only. A new value of either reboots the machine.",
		},
		"replace_store": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "ID of a corrupt store on this node that may be replaced with an empty one. The plan reports the ID if the store prevents " +
				"the engine from starting. With `ssh`, any new value also lets a new machine with blank disks take the node's place. The store is renamed, and the server rejoins and replicates the data from the others. This is " +
				"limited to one server per apply, and requires the others to be a quorum with all data. The new store has a different " +
				"ID, so the attribute has no further effect and can be removed.",
		},
	}
	maps.Copy(all, machineAttributes())
	maps.Copy(all, cloudNodeAttributes())
	return all
}

func sideAttributes() map[string]schema.Attribute {
	all := deviceAttributes()
	maps.Copy(all, cloudDiskAttributes())
	all["size_gb"] = sizeOf(spec.MinSideDiskGB, "Size in GiB, at least 25. With `local`, the file is sparse and cannot be resized. With `ssh`, this is the minimum size "+
		"of the disk. With `gce`, a smaller disk grows to this size, and a larger one is kept; IOPS and throughput must be at least a "+
		"tenth of the data disk's. Default `25`.")
	return all
}

func storeAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"disk": object("The data disk of the store.", dataDiskAttributes()),
		"filesystem": schema.StringAttribute{
			Optional: true, Computed: true, Default: stringdefault.StaticString(spec.Ext4),
			MarkdownDescription: "`ext4` (the default) or `xfs`. It cannot be changed after creation.",
		},
		"attrs": schema.ListAttribute{
			ElementType: types.StringType, Optional: true,
			MarkdownDescription: "Labels that describe the store, such as `ssd`. A change causes a rolling restart.",
		},
	}
}

func dataDiskAttributes() map[string]schema.Attribute {
	all := deviceAttributes()
	maps.Copy(all, cloudDiskAttributes())
	all["size_gb"] = sizeOf(10, "Size in GiB. With `local`, the file is sparse and cannot be resized. With `ssh`, this is the minimum size of the disk; "+
		"if the disk grows, the file system is extended. With `gce`, a smaller disk grows to this size online, and a larger one is kept. "+
		"Default `10`.")
	return all
}

// clientNeverVotes plans voter = false for a client node, overriding the attribute's default of true.
type clientNeverVotes struct{}

func (clientNeverVotes) Description(context.Context) string               { return "A client never votes." }
func (v clientNeverVotes) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (clientNeverVotes) PlanModifyBool(ctx context.Context, req planmodifier.BoolRequest, resp *planmodifier.BoolResponse) {
	if !req.ConfigValue.IsNull() {
		return
	}
	var server types.Bool
	resp.Diagnostics.Append(req.Config.GetAttribute(ctx, req.Path.ParentPath().AtName("server"), &server)...)
	switch {
	case server.IsUnknown():
		resp.PlanValue = types.BoolUnknown()
	case !server.IsNull() && !server.ValueBool():
		resp.PlanValue = types.BoolValue(false)
	}
}

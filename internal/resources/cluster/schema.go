// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"maps"

	"github.com/hashicorp/terraform-plugin-framework-timeouts/resource/timeouts"
	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/booldefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/listdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
)

// Schema implements resource.Resource.
func (r *Resource) Schema(ctx context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	resp.Schema = clusterSchema(ctx)
}

func clusterSchema(ctx context.Context) schema.Schema {
	s := schema.Schema{
		MarkdownDescription: "A replicated, strongly consistent key-value cluster: its nodes with their disks, host agents, engines and settings.\n\n" +
			"Every plan observes each node. If somebody changed one, `effective` shows both values, and the next apply restores the node.",
		Attributes: map[string]schema.Attribute{
			"name": schema.StringAttribute{
				Required: true,
				MarkdownDescription: "Name of the cluster: letters, digits and dashes, 63 at most, with a letter or digit at both ends. " +
					"Every store carries it. It cannot be changed while the cluster exists.",
				Validators: []validator.String{clusterName()},
			},
			"local": schema.SingleNestedAttribute{
				Optional: true,
				MarkdownDescription: "The cluster runs on this machine: each node has an address of its own in 127.0.0.0/8 and is a pair of processes, agent and engine. " +
					"As root, each node has disks of its own, which are loop devices over sparse files; otherwise, they are directories. Exactly one of `local`, `ssh` and `gce`.",
				Attributes: map[string]schema.Attribute{
					"directory": schema.StringAttribute{
						Required: true,
						MarkdownDescription: "Absolute path of the directory that holds everything of the cluster; `abspath(\".holdfast\")` makes a relative one absolute. " +
							"It is made if it does not exist, and a destroy removes it, unless it has other files. One directory holds one cluster. It cannot be changed while the cluster exists.",
						Validators: []validator.String{absolutePath()},
					},
				},
			},
			"ssh": sshAttribute(),
			"gce": gceAttribute(),
			"nodes": schema.MapNestedAttribute{
				Required: true,
				MarkdownDescription: "The nodes, keyed by name (a DNS label in lower case). " +
					"An odd number of voters is best: an even one survives no more failures than one fewer. Nodes can be added to an existing cluster and removed, in an apply each.",
				Validators:   []validator.Map{mapvalidator.KeysAre(nodeName())},
				NestedObject: schema.NestedAttributeObject{Attributes: nodeAttributes()},
			},
			"ports": object("Ports of every node, Consul's by default. Except for `dns`, they cannot be changed while the cluster exists.", map[string]schema.Attribute{
				"server": portAttribute(8300, "Port of the server RPC: raft and forwarding between nodes."),
				"http":   portAttribute(8500, "Port of the HTTP API. Where there are certificates it is on each node's loopback alone."),
				"https":  portAttribute(8501, "Port of the HTTP API over TLS, where there are certificates."),
				"dns": schema.Int64Attribute{Optional: true, Validators: []validator.Int64{int64validator.Between(1, 65535)},
					MarkdownDescription: "Port on which every node serves DNS on loopback, such as `8600`. At least `1024`. By default, DNS is disabled. A change restarts the engines one at a time."},
			}),
			"http_hosts": schema.ListAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Host names that clients may use for the plain HTTP API, such as that of a proxy or a tunnel. IP addresses, `localhost` and the loopback names in a node's `/etc/hosts` always work, " +
					"and over TLS every name of the certificate. Other names are refused, which keeps out pages of other sites that point a name of their own at the API (DNS rebinding). `*` allows every name. A change restarts the engines one at a time.",
				Validators: []validator.List{listvalidator.SizeAtLeast(1), listvalidator.ValueStringsAre(httpHost())},
			},
			"stores": schema.ListNestedAttribute{
				Optional: true, Computed: true,
				MarkdownDescription: "The stores of each node. Each is a directory on a data disk of its own and holds one partition; the first holds the partition `default`. Default: one store.",
				Validators:          []validator.List{listvalidator.SizeAtLeast(1)},
				NestedObject:        schema.NestedAttributeObject{Attributes: storeAttributes()},
				Default:             listdefault.StaticValue(oneStore()),
			},
			"side_disk":     object("The small disk that the log writes to while the data disk hangs, with `wal_failover.mode = \"side-disk\"`. It is made and mounted in every mode.", sideAttributes()),
			"raft_logstore": logStoreAttribute(),
			"wal_failover": object("What a raft log does while its disk hangs: it writes to another disk, and returns to its own once that is healthy.", map[string]schema.Attribute{
				"mode": schema.StringAttribute{
					Optional: true, Computed: true, Default: stringdefault.StaticString(spec.Disabled),
					MarkdownDescription: "`side-disk`: the log writes to the side disk; for nodes with one store. `among-stores`: the log of each store writes to the next store; for nodes with two or more. `disabled`, the default: writes wait for the disk. " +
						"A change restarts the engines one at a time; what a log wrote to its previous side is drained first. " +
						"To turn failover off and on without a restart, see `settings`.",
					Validators: []validator.String{oneOf(agentapi.Modes...)},
				},
			}),
			"settings": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: "Cluster settings by name, replicated and changed while the cluster runs. This map is the whole list: the next plan shows a setting that somebody else changed, and the next apply restores it. " +
					"A setting that is not in the map has its default; those of ACLs stay as they are, and are not left out again. " + settingsList() + " A threshold above `storage.max_sync_duration` turns failover off without a restart; a lower one turns it on again.",
				Validators: []validator.Map{settingsValidator{}},
			},
			"backup": backupAttribute(),
			"log": object("The engines' log.", map[string]schema.Attribute{
				"level": schema.StringAttribute{
					Optional: true, Computed: true, Default: stringdefault.StaticString("info"),
					MarkdownDescription: "`trace`, `debug`, `info`, `warn` or `error`. Takes effect without a restart. Default `info`.",
					Validators:          []validator.String{oneOf(agentapi.LogLevels...)},
				},
				"buffering": bufferingAttribute(),
			}),
			"server": object("Consul's rules for whether a node leaves the cluster when it is told to stop.", map[string]schema.Attribute{
				"leave_on_terminate":      boolAttribute(false, "Leave the cluster on SIGTERM; otherwise the node stays a member and comes back."),
				"skip_leave_on_interrupt": boolAttribute(true, "Do not leave the cluster on SIGINT."),
				"rejoin_after_leave":      boolAttribute(true, "Join again at the start after a leave."),
			}),
			"gossip_key":       gossipKeyAttribute(),
			"tls":              tlsAttribute(),
			"tls_certificates": tlsCertificatesAttribute(),
			"provision":        provisionAttribute(),
			"deletion_protection": schema.BoolAttribute{
				Optional: true, Computed: true, Default: booldefault.StaticBool(true),
				MarkdownDescription: "While `true`, the default, a plan or apply that would destroy the cluster is an error. It is stored with the cluster and holds for every Terraform state. To destroy the cluster with all its data, set `false`, apply, then destroy.",
			},
			"binary": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "Path of the `holdfast` binary for agents and engines. Default: the provider's `binary`, `HOLDFAST_BINARY`, one beside the provider, one on `PATH`. " +
					"If it is another one than that on the machines, the next plan says so, and the apply restarts the agents, and then the engines one at a time. " +
					"An engine that does not come up well gets its previous program again, and the apply ends there. With `local`, the program is replaced by the next apply that changes something else.",
			},
			"restore_from": schema.StringAttribute{
				Optional: true,
				MarkdownDescription: "The data of a new cluster: a backup destination (`gs://`, `s3://` or `file://`), from which a server restores the newest intact backup, or the path of a snapshot where Terraform runs. " +
					"The cluster accepts no clients until the restore is complete, and the next apply resumes an interrupted one. Existing keys are never replaced. See [disaster recovery](../guides/backup.md#disaster-recovery).",
				Validators: []validator.String{stringvalidator.LengthAtLeast(1)},
			},
			"restore_identity": restoreIdentityAttribute(),
			"restore_keep_acls": schema.BoolAttribute{
				Optional:            true,
				MarkdownDescription: "Ignore the ACL tokens, policies and roles in `restore_from`, so that the source cluster's tokens do not work in this one. By default they are restored. In both cases, only `settings` enables ACLs.",
			},
			"rollout": schema.SingleNestedAttribute{
				Optional:            true,
				MarkdownDescription: "How a new version comes onto the nodes.",
				Attributes: map[string]schema.Attribute{
					"keep_level": boolAttribute(false, "Do not write formats that the previous version cannot read, so that you can go back to it. Otherwise an apply allows them once all engines know them."),
				},
			},
			"timeouts": timeouts.Attributes(ctx, timeouts.Opts{
				Create: true, CreateDescription: "How long creating the cluster may take, until it has a leader. Default `10m`, with `ssh` and `gce` `30m`.",
				Update: true, UpdateDescription: "How long changing the cluster may take, including restarts. Default `30m`.",
				Delete: true, DeleteDescription: "How long destroying the cluster may take. Default `10m`.",
			}),
		},
	}
	maps.Copy(s.Attributes, optionAttributes())
	maps.Copy(s.Attributes, secretsAttributes())
	maps.Copy(s.Attributes, computedAttributes())
	return s
}

func nodeAttributes() map[string]schema.Attribute {
	all := map[string]schema.Attribute{
		"server": schema.BoolAttribute{
			Optional: true,
			MarkdownDescription: "Whether the node is a server. `false` makes it a client: it has the HTTP API and passes requests on to the servers, holds no data, has no vote, and gets no disks. " +
				"The cluster can do without it at any time. Default `true`. To change it, remove the node, and add it anew in another apply.",
		},
		"voter": schema.BoolAttribute{
			Optional: true, Computed: true, Default: booldefault.StaticBool(true), PlanModifiers: []planmodifier.Bool{clientsVote{}},
			MarkdownDescription: "Whether the server votes. A non-voter replicates the log but does not count toward the quorum. Default `true`. A change restarts nothing.",
		},
		"raft_logstore": logStoreOverride(),
		"locality": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "Location of the server, such as `region=us-east4,zone=us-east4-a`. If all voters have one, the status warns when the loss of one location would stop the cluster. " +
				"A change restarts the engine. With `gce`, it defaults to the zone; a running engine adopts that default at its next restart, and is not restarted for it.",
			Validators: []validator.String{validate.NotEmpty()},
		},
		"replace_store": schema.StringAttribute{
			Optional: true,
			MarkdownDescription: "ID of a damaged store of this node that may be replaced by an empty one. A plan names it, if the engine does not start for it. " +
				"The store is put aside, and the server joins the cluster anew and copies the data from the others: one server in an apply, and only while the others are a majority with all data. " +
				"The new store has another ID, so this does nothing more once it is done, and can be removed.",
			Validators: []validator.String{validate.NotEmpty()},
		},
	}
	maps.Copy(all, machineAttributes())
	maps.Copy(all, cloudNodeAttributes())
	return all
}

func sideAttributes() map[string]schema.Attribute {
	all := deviceAttributes()
	maps.Copy(all, cloudDiskAttributes())
	all["size_gb"] = sizeOf(spec.MinSideDiskGB, "Size in GiB, at least 25. With `local`, the file is sparse, and the size cannot be changed while the cluster exists. "+
		"With `ssh`, it is the minimum size of the disk. With `gce`, the disk has this size and can be made larger; its IOPS and throughput have to be at least a tenth of the data disk's. Default `25`.", sideDiskSize{})
	return all
}

func storeAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"disk": object("The data disk below the store.", dataDiskAttributes()),
		"filesystem": schema.StringAttribute{
			Optional: true, Computed: true, Default: stringdefault.StaticString(spec.Ext4),
			MarkdownDescription: "`ext4` (the default) or `xfs`. It cannot be changed while the cluster exists.",
			Validators:          []validator.String{oneOf(spec.Ext4, spec.XFS)},
		},
		"attrs": schema.ListAttribute{
			ElementType: types.StringType, Optional: true,
			MarkdownDescription: "Words that describe the store, `ssd` for example. A change restarts the engines one at a time.",
			Validators:          []validator.List{listvalidator.ValueStringsAre(word())},
		},
	}
}

func dataDiskAttributes() map[string]schema.Attribute {
	all := deviceAttributes()
	maps.Copy(all, cloudDiskAttributes())
	all["size_gb"] = sizeOf(10, "Size in GiB. With `local`, the file is sparse, and the size cannot be changed while the cluster exists. "+
		"With `ssh`, it is the minimum size of the disk; if the disk was made larger, the file system grows with it. With `gce`, the disk has this size and can be made larger while it is in use. Default `10`.", int64validator.Between(1, 64<<10))
	return all
}

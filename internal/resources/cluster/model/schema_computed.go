// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/cluster/instances"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
)

func computedAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"id": schema.StringAttribute{
			Computed:            true,
			MarkdownDescription: "UUID of the cluster, generated at creation. An engine never opens a store of another cluster.",
		},
		"location": schema.StringAttribute{
			Computed: true,
			MarkdownDescription: "Location of the cluster, as one string: `local:/srv/orders`, `gce:acme-prod/orders`, " +
				"`ssh:a=ops@10.0.0.1,b=ops@10.0.0.2`. Use it as the `location` of data sources and keys, and as the ID of `terraform " +
				"import`. With `ssh`, it lists the servers, and keeps any client nodes that it already lists.",
		},
		"endpoints": schema.MapAttribute{
			ElementType: types.StringType, Computed: true,
			MarkdownDescription: "URL of each node's HTTP API, by name: `http://127.0.x.y:8500`, or `https://10.0.0.1:8501` with TLS, which requires a " +
				"client certificate. Any node serves any request, and elections do not change the URLs.",
		},
		steps.SumsName:   steps.SumsAttribute(),
		"instances":      instancesAttribute(),
		"network_tag":    schema.StringAttribute{Computed: true, MarkdownDescription: "With `gce`: the network tag of all machines, for firewall rules and routes."},
		"ca_certificate": caCertificateAttribute(),
		"ready_nodes": schema.ListAttribute{
			ElementType: types.StringType, Computed: true,
			MarkdownDescription: "Sorted names of the nodes whose agent responds, and whose engine runs, is a full member and knows the leader. If an apply can make a missing node ready, the plan shows a change. Otherwise, as after a network partition or a quarantine, it shows a warning.",
		},
		"pending": schema.ListAttribute{
			ElementType: types.StringType, Computed: true,
			MarkdownDescription: "Cluster-wide drift that an apply would repair, such as `create firewall rule holdfast-orders-nodes`. Empty if there is " +
				"no drift.",
		},
		"planned_operations": schema.ListAttribute{
			ElementType: types.StringType, Computed: true,
			MarkdownDescription: "A summary of the planned apply, including cloud steps, upgrades and restarts. Each step has one line with its nodes, and the worst is first: `nodes d, e: join the cluster, copy its data, and vote`. Irreversible steps end with `(cannot be undone)`. They and the deletions of machines have a line per node. " +
				"The apply stops a server only for a step in this list. Engines restart one at a time, the leader last. The next refresh empties the list. A policy can read it from `terraform show -json`.",
		},
		"effective": schema.MapNestedAttribute{
			Computed: true,
			MarkdownDescription: "The state of each node as observed by its agent. The plan shows each difference as observed → configured. For values " +
				"that change at runtime (leader, counters, free space), use the data sources `holdfast_cluster_status` and " +
				"`holdfast_stores`.",
			NestedObject: schema.NestedAttributeObject{Attributes: effectiveAttributes()},
		},
	}
}

func effectiveAttributes() map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"agent": schema.StringAttribute{Computed: true,
			MarkdownDescription: "`running`, or `unreachable` if no agent responded; the node's other values are then the last ones observed."},
		"agent_version": schema.StringAttribute{Computed: true, MarkdownDescription: "Version of the host agent."},
		"engine": schema.StringAttribute{Computed: true,
			MarkdownDescription: "`running`, `starting`, `unresponsive` (an apply restarts it), `stopped` (by an operator), `failed` (exited, and being " +
				"restarted), `held` (killed, but blocked in the kernel by a disk) or `none`."},
		"raft_logstore": effectiveLogStore(),
		"wal_failover": schema.SingleNestedAttribute{Computed: true, MarkdownDescription: "Failover configuration of the node's logs. For the current failover state, see `holdfast_stores`.",
			Attributes: map[string]schema.Attribute{
				"mode": schema.StringAttribute{Computed: true, MarkdownDescription: "The mode that the engine runs with."},
				"sides": schema.ListAttribute{ElementType: types.StringType, Computed: true,
					MarkdownDescription: "Directories that the node's logs fail over to: that of the side disk, or those of the stores. Empty without failover."},
			}},
		"stores": schema.ListNestedAttribute{Computed: true, MarkdownDescription: "The node's stores.",
			NestedObject: schema.NestedAttributeObject{Attributes: directoryAttributes("the store")}},
		"side_disk": schema.SingleNestedAttribute{Computed: true, MarkdownDescription: "The node's side disk.",
			Attributes: directoryAttributes("the side")},
		"spec_differences": schema.ListAttribute{ElementType: types.StringType, Computed: true,
			MarkdownDescription: "Other attributes of the node's spec that differ from the configuration, such as `log.level: debug → info`. Empty if " +
				"there is no drift."},
		"pending": schema.ListAttribute{ElementType: types.StringType, Computed: true,
			MarkdownDescription: "Drift on the machine that an apply would repair: `disks: grow the ext4 of /dev/sdb from 10G to 12G`, `gce: start machine " +
				"orders-b`, `local: its side disk is lost: creating a blank one`, or a changed unit, file or mount. Empty if there is no " +
				"drift."},
		"restart_required": schema.ListAttribute{ElementType: types.StringType, Computed: true,
			MarkdownDescription: "Attributes that require an engine restart, with the running and the desired value: `domain: example (from /etc/holdfast/engine.json) → consul`."},
		"overridden": schema.ListNestedAttribute{Computed: true,
			MarkdownDescription: "Attributes that a systemd drop-in or the environment overrides. An apply does not repair them, and a [drift check](../guides/drift.md#what-counts-as-drift) fails. Null if there are none.",
			NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
				"attribute": schema.StringAttribute{Computed: true, MarkdownDescription: "Path of the attribute."},
				"actual":    schema.StringAttribute{Computed: true, MarkdownDescription: "Value that the engine runs with."},
				"wanted":    schema.StringAttribute{Computed: true, MarkdownDescription: "Value in the node's spec."},
				"file":      schema.StringAttribute{Computed: true, MarkdownDescription: "File on the machine that sets the value, or the environment that has its variable."},
			}}},
	}
}

func directoryAttributes(of string) map[string]schema.Attribute {
	return map[string]schema.Attribute{
		"path": schema.StringAttribute{Computed: true, MarkdownDescription: "Directory of " + of + ". For its device and size, see `holdfast_stores`."},
	}
}

// instancesAttribute is not a nested attribute, because Terraform's mocks leave a nested map empty.
func instancesAttribute() schema.MapAttribute {
	return schema.MapAttribute{ElementType: instances.Type, Computed: true,
		MarkdownDescription: "With `gce`: the `name`, `zone` and `self_link` of each node's instance, by node. Replacing a machine does not change these values."}
}

func caCertificateAttribute() schema.Attribute {
	return schema.StringAttribute{Computed: true,
		MarkdownDescription: "The CA certificates that API clients must trust, in PEM: the cluster's own CA, both CAs during a rotation, or `tls.ca_certificates`. " +
			"Null without TLS."}
}

// EffectiveType returns the type of the "effective" attribute.
var EffectiveType = sync.OnceValue(func() types.MapType {
	return computedAttributes()["effective"].GetType().(types.MapType) //nolint:forcetypeassert // computedAttributes declares a map
})

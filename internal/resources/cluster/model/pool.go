// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// PoolSchema returns the schema of holdfast_client_pool. Most of it is the part of Schema that applies to a client node.
func PoolSchema(ctx context.Context) schema.Schema {
	cluster := Schema(ctx).Attributes
	all := pick(cluster, "http_hosts log server gossip_key dns_token tls_certificates provision provision_sha256 provision_secrets provision_secrets_version")
	declared := optionAttributes()
	for f := range reflect.TypeFor[options.Options]().Fields() {
		if name := f.Tag.Get("tfsdk"); f.Tag.Get("on") != "servers" && name != "datacenter" {
			all[name] = declared[name]
		}
	}
	part := func(name, attributes, description string) {
		whole, _ := cluster[name].(schema.SingleNestedAttribute) // each is an object
		all[name] = schema.SingleNestedAttribute{Optional: true, MarkdownDescription: description, Attributes: pick(whole.Attributes, attributes)}
	}
	all["domain"] = inheritedOption(all["domain"], "Domain of the names that `ports.dns` serves. Default: the cluster's. A change restarts the engines.")
	all["alt_domain"] = inheritedOption(all["alt_domain"], "Second domain with the same names. Default: the cluster's, unless the pool sets `domain`. A change restarts the engines.")
	part("ports", "dns", "The ports that can differ from the cluster's.")
	part("tls", "hosts certificate_rotation ca_certificates", "Settings of the nodes' certificates. The pool uses TLS whenever its cluster does.")
	part("ssh", "user port", "Settings of existing machines. Required if the cluster has `ssh`.")
	part("gce", "project zones network machine_type image boot_disk_type boot_disk_gb kms_key service_account scopes labels tags metadata "+
		"resource_manager_tags ssh_via external_addresses user os_login block_project_ssh_keys public_key manage_firewall",
		"Settings of the machines on Compute Engine. By default, they are in the cluster's project, zones and network.")
	maps.Copy(all["gce"].(schema.SingleNestedAttribute).Attributes, inheritedAttributes()) //nolint:forcetypeassert // part has just set it
	maps.Copy(all, poolAttributes())
	return schema.Schema{
		MarkdownDescription: "Client nodes of a cluster that change in batches, and fail without affecting the cluster's resource or its keys.",
		Attributes:          all,
	}
}

// inheritedOption returns an option of the type string with another description.
func inheritedOption(declared schema.Attribute, description string) schema.Attribute {
	option, _ := declared.(schema.StringAttribute)
	option.MarkdownDescription = description
	return option
}

// inheritedAttributes returns the attributes of "gce" that have a default in a pool.
func inheritedAttributes() map[string]schema.Attribute {
	optional := func(description string) schema.Attribute {
		return schema.StringAttribute{Optional: true, MarkdownDescription: description}
	}
	return map[string]schema.Attribute{
		"project": optional("The cluster's project, which is also the default."),
		"network": optional("The cluster's network. Without it, the pool also inherits the servers' subnetworks. " +
			"Unless a node sets `subnetwork`, it then inherits `manage_firewall` too, and an `ssh_via` other than `external`."),
		"labels": schema.MapAttribute{ElementType: types.StringType, Optional: true,
			MarkdownDescription: "Labels of machines and disks, in addition to the cluster's `gce.labels`. For a key that both have, the pool's value applies. A change restarts nothing."},
		"zones":        stringList("Zones across which nodes without a `zone` are spread. Changing the list does not move existing nodes. Default: those of the servers."),
		"machine_type": optional("Default machine type of the nodes. A change stops the machines. Default `" + config.PoolMachineType + "`."),
	}
}

// poolAttributes returns the attributes that a cluster lacks, or in which they have another meaning.
func poolAttributes() map[string]schema.Attribute {
	replaces := []planmodifier.String{stringplanmodifier.RequiresReplace()}
	node := pick(nodeAttributes(), "address cluster_address port user host_keys instance_id zone subnetwork machine_type image reboot_trigger recreate_trigger")
	machines := instancesAttribute()
	machines.MarkdownDescription += " An element is null while its node has no machine."
	return map[string]schema.Attribute{
		"name": schema.StringAttribute{Required: true, PlanModifiers: replaces,
			MarkdownDescription: "Name of the pool, unique in its cluster. Its nodes have `NAME@CLUSTER_ID` as the node metadata `" + platform.PoolKey + "`. A change replaces the pool and its nodes."},
		"location": schema.StringAttribute{Required: true, Validators: []validator.String{env.LocationValidator()},
			MarkdownDescription: "Location of the cluster: `holdfast_cluster.NAME.location`."},
		"cluster_id": schema.StringAttribute{Required: true, PlanModifiers: replaces, Validators: []validator.String{env.IDValidator()},
			MarkdownDescription: "UUID of the cluster: `holdfast_cluster.NAME.id`. A change replaces the pool and its nodes."},
		"nodes": schema.MapNestedAttribute{Required: true, NestedObject: schema.NestedAttributeObject{Attributes: node},
			MarkdownDescription: "The client nodes, keyed by name: a lowercase DNS label that is unique in the cluster."},
		"batch_size": schema.Int64Attribute{Optional: true, Computed: true, Default: int64default.StaticInt64(config.PoolBatchSize),
			MarkdownDescription: fmt.Sprintf("How many serving nodes an apply restarts, reboots, replaces or provisions concurrently. Default `%d`.", config.PoolBatchSize)},
		"max_failures": schema.Int64Attribute{Optional: true, Computed: true, Default: int64default.StaticInt64(0),
			MarkdownDescription: "How many nodes may fail with only a warning. With more failures, the apply disturbs no further node, and fails. Default `0`."},
		"node_timeout": schema.StringAttribute{Optional: true, Computed: true, Default: stringdefault.StaticString(config.PoolNodeTimeout),
			MarkdownDescription: "How long the work on one node may take before the node counts as failed. Default `" + config.PoolNodeTimeout + "`."},
		"reboot_trigger": schema.StringAttribute{Optional: true,
			MarkdownDescription: "With `ssh` or `gce`: an arbitrary string. A new value reboots every existing machine once, after its provisioning steps."},
		"claim_time": schema.StringAttribute{Computed: true, PlanModifiers: []planmodifier.String{stringplanmodifier.UseStateForUnknown()},
			MarkdownDescription: "When this resource created, adopted or imported the pool. It neither changes nor deletes a pool that another resource has claimed later."},
		"unready_nodes": schema.ListAttribute{ElementType: types.StringType, Computed: true,
			MarkdownDescription: "Names of the nodes whose engine does not run or reaches no leader, sorted. It is null after a failed creation."},
		"node_addresses": schema.MapAttribute{ElementType: types.StringType, Computed: true,
			MarkdownDescription: "IP address of each node, by name, for DNS records and firewall rules. It is null while the node has no machine."},
		"instances": machines,
		"planned_operations": schema.ListAttribute{ElementType: types.StringType, Computed: true,
			MarkdownDescription: "The steps of the planned apply, each with its nodes."},
	}
}

// pick returns the attributes whose names are listed, separated by spaces.
func pick(from map[string]schema.Attribute, names string) map[string]schema.Attribute {
	all := map[string]schema.Attribute{}
	for name := range strings.FieldsSeq(names) {
		all[name] = from[name]
	}
	return all
}

// PoolOf decodes the configuration, plan or state of a pool. Unknown values get their defaults.
func PoolOf(raw tftypes.Value) config.Pool {
	p := config.NewPool()
	decodeKnown(raw, &p)
	return p
}

// PlannedPool decodes the plan of a pool, and takes the write-only values from its configuration. The other values of
// that configuration must not be applied, because Terraform disregards ignore_changes when it evaluates them for an apply.
func PlannedPool(ctx context.Context, planned, given tftypes.Value) config.Pool {
	attributes := PoolSchema(ctx).Attributes
	filled, _ := tftypes.Transform(planned, func(at *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) { // no type changes
		name, _ := at.LastStep().(tftypes.AttributeName)
		if len(at.Steps()) != 1 || !attributes[string(name)].IsWriteOnly() {
			return v, nil
		}
		found, _, err := tftypes.WalkAttributePath(given, at)
		secret, _ := found.(tftypes.Value)
		return secret, err
	})
	return PoolOf(filled)
}

// KnownPool returns the state of a pool with the known changes of its identity and its machines. It omits new nodes whose
// login is unknown, so that no placeholder is used to reach a machine.
func KnownPool(given, state tftypes.Value) config.Pool {
	filled, _ := tftypes.Transform(given, func(at *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) { // no type changes
		if v.IsKnown() {
			return v, nil
		}
		found, _, err := tftypes.WalkAttributePath(state, at)
		if previous, ok := found.(tftypes.Value); ok && err == nil {
			return previous, nil
		}
		return v, nil
	})
	c := config.NewPool()
	unknown := spec.Unknown(decodeKnown(filled, &c).Unknown)
	p := PoolOf(state)
	p.Name = c.Name
	p.ClusterID = c.ClusterID
	p.ClusterLocation = c.ClusterLocation
	p.SSH = c.SSH
	p.GCE = c.GCE
	maps.DeleteFunc(c.Nodes, func(name string, _ config.Node) bool {
		_, had := p.Nodes[name]
		return !had && c.GCE == nil && unknown.Any("ssh", "gce", "nodes."+name)
	})
	p.Nodes = c.Nodes
	return p
}

// StayingNodes reports for each node of a pool's state whether the configuration certainly leaves it at its address.
func StayingNodes(given, state tftypes.Value) map[string]bool {
	is, was := config.NewPool(), PoolOf(state)
	unknown := spec.Unknown(decodeKnown(given, &is).Unknown)
	place := func(p config.Pool, name string) []any {
		n := p.Nodes[name]
		return []any{p.ClusterID, p.Name, cmp.Or(p.GCE, &config.GCE{}).Network, n.Address, n.ClusterAddress, n.Zone, n.Subnetwork}
	}
	stay := map[string]bool{}
	for name := range was.Nodes {
		node := "nodes." + name + "."
		open := unknown.Any("gce.network", node+"address", node+"cluster_address", node+"zone", node+"subnetwork")
		stay[name] = !open && reflect.DeepEqual(place(is, name), place(was, name))
	}
	return stay
}

// ValidatePool is Validate for a pool.
func ValidatePool(c tfsdk.Config) diag.Diagnostics {
	p := config.NewPool()
	source := decodeKnown(c.Raw, &p)
	errs, warnings := config.ValidatePool(p, source)
	return diagnose(errs, warnings)
}

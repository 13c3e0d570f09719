// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework-validators/listvalidator"
	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/validate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// The attributes that connect a cluster on Compute Engine to load balancers and clients.

func stringList(description string, each validator.String) schema.Attribute {
	return schema.ListAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: description,
		Validators: []validator.List{listvalidator.NoNullValues(), listvalidator.ValueStringsAre(each)}}
}

func sourceRanges(who string) schema.Attribute {
	return stringList("IPv4 ranges of "+who+". Without ranges or tags, no firewall rule is created for them.", addressRange())
}

func sourceTags(ranges string) schema.Attribute {
	return stringList("Network tags of machines that are admitted like `"+ranges+"`. Not with `firewall_by_service_account`.", validate.CloudName("tag"))
}

func instanceGroups() schema.Attribute {
	return stringList("Self links of existing unmanaged instance groups, at most one per zone. Each server is added to the group of its zone as soon as its "+
		"machine is created or replaced, so a load balancer keeps its backends during an apply. Do not set the `instances` of those groups. "+
		"Removing a group from the list does not remove its members.", validate.NotEmpty())
}

func instancesAttribute() schema.MapNestedAttribute {
	return schema.MapNestedAttribute{Computed: true, MarkdownDescription: "With `gce`: the machine of each node, by name. Replacing a machine does not change these values.",
		NestedObject: schema.NestedAttributeObject{Attributes: map[string]schema.Attribute{
			"name":      schema.StringAttribute{Computed: true, MarkdownDescription: "Name of the instance."},
			"zone":      schema.StringAttribute{Computed: true, MarkdownDescription: "Zone of the instance."},
			"self_link": schema.StringAttribute{Computed: true, MarkdownDescription: "URL of the instance."},
		}}}
}

var instanceType = types.ObjectType{AttrTypes: map[string]attr.Type{"name": types.StringType, "zone": types.StringType, "self_link": types.StringType}}

// instancesOf returns the elements of the attribute instances.
func instancesOf(d spec.Cluster, machines map[string]platform.Machine) map[string]attr.Value {
	all := map[string]attr.Value{}
	for _, node := range d.Names() {
		if zone := machines[node].Zone; zone != "" {
			name, link := gce.InstanceLink(d.Location.Project, zone, d.Name, node)
			all[node] = types.ObjectValueMust(instanceType.AttrTypes,
				map[string]attr.Value{"name": types.StringValue(name), "zone": types.StringValue(zone), "self_link": types.StringValue(link)})
		}
	}
	return all
}

// setInstances sets instances and network_tag. If no machine was observed, the known elements are kept.
func (m *model) setInstances(observed map[string]attr.Value) {
	if len(observed) == 0 {
		observed = map[string]attr.Value{}
		for node, v := range m.Instances.Elements() {
			if !v.IsUnknown() {
				observed[node] = v
			}
		}
	}
	m.setCloud(types.MapValueMust(instanceType, observed))
}

// planInstances keeps the instance of each node that has one, and marks the others as unknown. If was is nil, all are
// unknown.
func (m *model) planInstances(was *model) {
	if was == nil || m.Nodes.IsUnknown() {
		m.setCloud(types.MapUnknown(instanceType))
		return
	}
	before, after := was.Instances.Elements(), map[string]attr.Value{}
	for node := range m.Nodes.Elements() {
		after[node] = types.ObjectUnknown(instanceType.AttrTypes)
		if v, ok := before[node]; ok {
			after[node] = v
		}
	}
	m.setCloud(types.MapValueMust(instanceType, after))
}

func (m *model) setCloud(instances types.Map) {
	switch {
	case m.GCE.IsNull():
		m.Instances, m.NetworkTag = types.MapNull(instanceType), types.StringNull()
	case m.GCE.IsUnknown() || m.Name.IsUnknown():
		m.Instances, m.NetworkTag = types.MapUnknown(instanceType), types.StringUnknown()
	default:
		m.Instances, m.NetworkTag = instances, types.StringValue(gce.NetworkTag(m.Name.ValueString()))
	}
}

// loginNotices returns the part of cloudNotices that also applies to a plan without changes.
func (r *Resource) loginNotices(ctx context.Context, want spec.Cluster, id string, made map[string]bool) []problem.Error {
	p, err := r.open(want)
	if at, ok := p.(*gce.Platform); err == nil && ok {
		return at.LoginNotices(ctx, want.Platform(id, "", made))
	}
	return nil
}

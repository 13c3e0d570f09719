// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package instances provides the places of nodes that clusters and pools export.
package instances

import (
	"context"
	"maps"
	"slices"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Type is the type of an element of the attribute instances.
var Type = types.ObjectType{AttrTypes: map[string]attr.Type{"name": types.StringType, "zone": types.StringType, "self_link": types.StringType}}

// WithReserved returns the machines, and the places that are reserved for the missing ones. Their endpoints and instances then stay
// known, so that Terraform does not replace what depends on them. After an error, it returns only the machines.
func WithReserved(ctx context.Context, p platform.Platform, id string, d spec.Cluster, machines map[string]platform.Machine) (map[string]platform.Machine, error) {
	missing := slices.ContainsFunc(d.Names(), func(name string) bool { return machines[name].Address == "" })
	at, onCloud := p.(*gce.Platform)
	if !onCloud || !missing {
		return machines, nil
	}
	all, err := at.Reserved(ctx, id)
	if err != nil {
		return machines, err
	}
	maps.Copy(all, machines)
	return all, nil
}

// Of returns the elements of the attribute instances.
func Of(d spec.Cluster, machines map[string]platform.Machine) map[string]attr.Value {
	all := map[string]attr.Value{}
	for _, node := range d.Names() {
		if zone := machines[node].Zone; zone != "" {
			name, link := gce.InstanceLink(d.Location.Project, zone, d.Name, node)
			all[node] = types.ObjectValueMust(Type.AttrTypes,
				map[string]attr.Value{"name": types.StringValue(name), "zone": types.StringValue(zone), "self_link": types.StringValue(link)})
		}
	}
	return all
}

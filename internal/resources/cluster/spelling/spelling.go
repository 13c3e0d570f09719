// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package spelling keeps a plan from showing a change for another spelling of the same value on Compute Engine.
package spelling

import (
	"context"
	"path"
	"slices"
	"strings"

	tfpath "github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
)

// Keep plans the state's value for each Compute Engine attribute whose configured value is only another spelling of
// it, so that Terraform shows no change.
//
// Each decision depends only on the state and on that attribute. Terraform plans again during the apply, when more values are
// known, and requires the same result for those that were known before.
func Keep(ctx context.Context, req *resource.ModifyPlanRequest, resp *resource.ModifyPlanResponse) {
	var project, network types.String
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, tfpath.Root("gce").AtName("project"), &project)...)
	resp.Diagnostics.Append(req.State.GetAttribute(ctx, tfpath.Root("gce").AtName("network"), &network)...)
	if project.IsNull() || req.Plan.Raw.IsNull() {
		return
	}
	s := spellings{project: project.ValueString(), network: network.ValueString()}
	plan, err := tftypes.Transform(req.Plan.Raw, func(at *tftypes.AttributePath, planned tftypes.Value) (tftypes.Value, error) {
		found, _, _ := tftypes.WalkAttributePath(req.State.Raw, at) // a new node has no state
		prior, ok := found.(tftypes.Value)
		if !ok {
			return planned, nil
		}
		was, wasSet := stringsOf(prior)
		now, nowSet := stringsOf(planned)
		if wasSet && nowSet && s.same(attributeName(at), was, now) {
			return prior, nil
		}
		return planned, nil
	})
	if err == nil { // the function above returns no error
		req.Plan.Raw, resp.Plan.Raw = plan, plan
	}
}

// attributeName returns a path such as nodes.*.image, with * for every key and index.
func attributeName(at *tftypes.AttributePath) string {
	var names []string
	for _, step := range at.Steps() {
		name, ok := step.(tftypes.AttributeName)
		if !ok {
			name = "*"
		}
		names = append(names, string(name))
	}
	return strings.Join(names, ".")
}

// stringsOf returns a string as a list of one, or the elements of a list of strings. ok is false for other types, and for null
// and unknown values.
func stringsOf(v tftypes.Value) (all []string, ok bool) {
	if v.IsNull() || !v.IsFullyKnown() {
		return nil, false
	}
	elements := []tftypes.Value{v}
	if !v.Type().Is(tftypes.String) && v.As(&elements) != nil {
		return nil, false
	}
	for _, e := range elements {
		var s string
		if e.As(&s) != nil {
			return nil, false
		}
		all = append(all, s)
	}
	return all, true
}

// spellings compares values for a cluster with the given project and network.
type spellings struct{ project, network string }

// same reports whether an attribute's new value means the same as its old one.
func (s spellings) same(attribute string, was, now []string) bool {
	by := func(canonical func(string) string) bool {
		return slices.EqualFunc(was, now, func(a, b string) bool { return canonical(a) == canonical(b) })
	}
	switch attribute {
	case "gce.zones", "nodes.*.zone":
		return by(machines.Zone)
	case "gce.machine_type", "nodes.*.machine_type":
		return by(machines.MachineType)
	case "gce.boot_disk_type", "stores.*.disk.type", "side_disk.type":
		return by(machines.DiskType)
	case "gce.network":
		return by(s.networkPath)
	case "gce.instance_groups":
		return by(func(link string) string { return machines.Reference(link, s.project) })
	case "gce.scopes":
		return slices.Equal(machines.Scopes(was), machines.Scopes(now))
	case "gce.public_key":
		return slices.Equal(machines.PublicKeys(was[0]), machines.PublicKeys(now[0]))
	case "gce.service_account": // only the API knows which address is that of "default"
		return by(machines.Account)
	case "gce.image", "nodes.*.image":
		return machines.SameImage(was[0], now[0], s.project)
	case "nodes.*.subnetwork":
		a, b := machines.Reference(was[0], s.project), machines.Reference(now[0], s.project)
		return a == b || s.namesSubnetwork(a, b) || s.namesSubnetwork(b, a)
	}
	return false
}

func (s spellings) networkPath(network string) string {
	if !strings.Contains(network, "/") {
		network = "global/networks/" + network
	}
	return machines.Path(network, s.project)
}

// namesSubnetwork reports whether name is the short form of a path. The region is not compared, because it must be that of
// the node, which cannot move.
func (s spellings) namesSubnetwork(name, subnetwork string) bool {
	project, _, _ := strings.Cut(s.networkPath(s.network), "/global/")
	return name == path.Base(subnetwork) && strings.HasPrefix(subnetwork, project+"/regions/")
}

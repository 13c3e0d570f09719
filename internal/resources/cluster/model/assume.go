// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/defaults"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/steps"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Assume converts a plan to a spec.Cluster even if parts of it are unknown, and returns the sorted paths of those parts.
// Each of them gets its value from the prior state, or a placeholder if the state has no such attribute. The parameter old
// is the configuration of that state.
func Assume(ctx context.Context, planned tfsdk.Plan, prior tfsdk.State, old spec.Cluster, ds *diag.Diagnostics) (spec.Cluster, spec.Unknown) {
	var unknown spec.Unknown
	filled, err := tftypes.Transform(planned.Raw, func(at *tftypes.AttributePath, v tftypes.Value) (tftypes.Value, error) {
		if v.IsKnown() {
			return withoutUnknownElements(v), nil
		}
		a, err := planned.Schema.AttributeAtTerraformPath(ctx, tftypes.NewAttributePathWithSteps(at.Steps()[:1]))
		isSum := at.Steps()[0] == tftypes.AttributeName(steps.SumsName) // it is unknown only together with a part of its step
		if err != nil || (!a.IsOptional() && !a.IsRequired() && !isSum) {
			return v, err
		}
		if !isSum {
			unknown = append(unknown, dotted(at))
		}
		found, _, err := tftypes.WalkAttributePath(prior.Raw, at)
		if previous, ok := found.(tftypes.Value); ok && err == nil {
			return previous, nil
		}
		return placeholder(ctx, planned, at, v.Type())
	})
	if err != nil {
		ds.Append(refused("The configuration cannot be read", err))
		return spec.Cluster{}, nil
	}
	slices.Sort(unknown)

	var m Cluster
	planned.Raw = filled
	ds.Append(planned.Get(ctx, &m)...)
	want, ok := m.Desired(ctx, ds)
	if !ok && !ds.HasError() { // another platform replaces the cluster's, and the state has no value for it
		ds.AddError("This cannot be changed on an existing cluster", "A cluster cannot move between local, ssh and gce. Revert the change.")
	}
	if old.TLS == nil && m.TLS.IsNull() && unknown.Any("nodes.*.address", "nodes.*.cluster_address") {
		// Every address but a loopback address implies TLS, and so would a placeholder.
		want.TLS = nil
		want.Ports.HTTPS = old.Ports.HTTPS
	}
	return want, unknown
}

// placeholder returns the value that an attribute has if it is omitted, or the zero value if it is required. An element of
// a collection of scalars stays unknown, because no value is valid in all of them.
func placeholder(ctx context.Context, planned tfsdk.Plan, at *tftypes.AttributePath, of tftypes.Type) (tftypes.Value, error) {
	_, isAttribute := at.LastStep().(tftypes.AttributeName)
	if isAttribute {
		a, err := planned.Schema.AttributeAtTerraformPath(ctx, at)
		if err != nil {
			return tftypes.Value{}, err
		}
		if value := defaultValue(ctx, a); value != nil {
			return value.ToTerraformValue(ctx)
		}
		if !a.IsRequired() {
			return tftypes.NewValue(of, nil), nil
		}
	}
	object, isObject := of.(tftypes.Object)
	switch {
	case isObject:
		members := map[string]tftypes.Value{}
		for name, kind := range object.AttributeTypes {
			member, err := placeholder(ctx, planned, at.WithAttributeName(name), kind)
			if err != nil {
				return tftypes.Value{}, err
			}
			members[name] = member
		}
		return tftypes.NewValue(of, members), nil
	case !isAttribute:
		return tftypes.NewValue(of, tftypes.UnknownValue), nil
	case of.Is(tftypes.String):
		return tftypes.NewValue(of, ""), nil
	case of.Is(tftypes.Number):
		return tftypes.NewValue(of, 0), nil
	case of.Is(tftypes.Bool):
		return tftypes.NewValue(of, false), nil
	}
	return tftypes.NewValue(of, nil), nil
}

// defaultValue returns the default of an attribute, or nil.
func defaultValue(ctx context.Context, attribute schema.Attribute) attr.Value {
	if a, ok := attribute.(interface{ StringDefaultValue() defaults.String }); ok && a.StringDefaultValue() != nil {
		var resp defaults.StringResponse
		a.StringDefaultValue().DefaultString(ctx, defaults.StringRequest{}, &resp)
		return resp.PlanValue
	}
	if a, ok := attribute.(interface{ Int64DefaultValue() defaults.Int64 }); ok && a.Int64DefaultValue() != nil {
		var resp defaults.Int64Response
		a.Int64DefaultValue().DefaultInt64(ctx, defaults.Int64Request{}, &resp)
		return resp.PlanValue
	}
	if a, ok := attribute.(interface{ BoolDefaultValue() defaults.Bool }); ok && a.BoolDefaultValue() != nil {
		var resp defaults.BoolResponse
		a.BoolDefaultValue().DefaultBool(ctx, defaults.BoolRequest{}, &resp)
		return resp.PlanValue
	}
	if a, ok := attribute.(interface{ ObjectDefaultValue() defaults.Object }); ok && a.ObjectDefaultValue() != nil {
		var resp defaults.ObjectResponse
		a.ObjectDefaultValue().DefaultObject(ctx, defaults.ObjectRequest{}, &resp)
		return resp.PlanValue
	}
	return nil // a null collection reads as an empty one
}

// withoutUnknownElements removes the elements of a list or map for which there was no placeholder.
func withoutUnknownElements(v tftypes.Value) tftypes.Value {
	var list []tftypes.Value
	var members map[string]tftypes.Value
	switch {
	case v.IsFullyKnown():
	case v.As(&list) == nil:
		return tftypes.NewValue(v.Type(), slices.DeleteFunc(slices.Clone(list), func(e tftypes.Value) bool { return !e.IsKnown() }))
	case v.Type().Is(tftypes.Map{}) && v.As(&members) == nil:
		members = maps.Clone(members)
		maps.DeleteFunc(members, func(_ string, e tftypes.Value) bool { return !e.IsKnown() })
		return tftypes.NewValue(v.Type(), members)
	}
	return v
}

// dotted formats a path as in spec.Unknown.
func dotted(at *tftypes.AttributePath) (path string) {
	for _, step := range at.Steps() {
		switch step := step.(type) {
		case tftypes.AttributeName:
			path = textfile.Join(path, string(step))
		case tftypes.ElementKeyString:
			path = textfile.Join(path, string(step))
		case tftypes.ElementKeyInt:
			path += "." + strconv.FormatInt(int64(step), 10)
		}
	}
	return path
}

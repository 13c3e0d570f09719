// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package env

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework-validators/objectvalidator"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// LocalObject is the value of the "local" attribute.
type LocalObject struct {
	Directory string `tfsdk:"directory"`
}

// Descriptions of the attributes that locate a cluster.
const (
	LocalText     = "The cluster on this machine: `holdfast_cluster.NAME.local`."
	DirectoryText = "Absolute path of the cluster's directory."
	LocationText  = "Location of the cluster, local or over SSH: `holdfast_cluster.NAME.location`. An alternative to `local`."
	TargetText    = "Location of the cluster: `holdfast_cluster.NAME.location`. Conflicts with `endpoints`."
	IDText        = "UUID that the cluster must have: `holdfast_cluster.NAME.id`. The reference makes Terraform create the cluster first, and any other cluster is rejected."
	EndpointsText = "URLs of the nodes' HTTP APIs, keyed by any name: `holdfast_cluster.NAME.endpoints`. Requests use the certificate and token of the provider's `api`, " +
		"and need no SSH. If a node does not respond, the next one is tried. Without `endpoints` and `location`, the provider's `location` or `api.endpoints` are used."
)

// LocalAttribute returns the schema of a data source's "local" attribute.
func LocalAttribute() schema.Attribute {
	return schema.SingleNestedAttribute{
		Optional: true, MarkdownDescription: LocalText + " Conflicts with `location`.",
		Attributes: map[string]schema.Attribute{
			"directory": schema.StringAttribute{Required: true, MarkdownDescription: DirectoryText},
		},
		Validators: []validator.Object{objectvalidator.ExactlyOneOf(path.MatchRoot("local"), path.MatchRoot("location"))},
	}
}

// LocationAttribute returns the schema of a data source's "location" attribute.
func LocationAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true, MarkdownDescription: LocationText, Validators: []validator.String{LocationValidator()}}
}

// ClusterIDAttribute returns the schema of a data source's "cluster_id" attribute.
func ClusterIDAttribute() schema.Attribute {
	return schema.StringAttribute{Optional: true, MarkdownDescription: IDText, Validators: []validator.String{IDValidator()}}
}

// LocationOf returns the location that a configuration specifies in its "local" or "location" attribute.
func LocationOf(local *LocalObject, location types.String) (spec.Location, error) {
	if local != nil {
		return spec.Location{Directory: local.Directory}, nil
	}
	l, err := spec.ParseLocation(location.ValueString())
	if err != nil {
		return spec.Location{}, &problem.Error{Field: "location", What: "Invalid location", Why: err.Error()}
	}
	return l, nil
}

// ReachConfigured is like Reach, but takes the "local" and "location" attributes of a configuration.
func (e *Env) ReachConfigured(ctx context.Context, local *LocalObject, location types.String, id string) (*Cluster, error) {
	return e.reachConfigured(ctx, local, location, id, platform.Platform.Observe)
}

// ReachServers is like ReachConfigured, for a caller that needs no client node.
func (e *Env) ReachServers(ctx context.Context, local *LocalObject, location types.String, id string) (*Cluster, error) {
	return e.reachConfigured(ctx, local, location, id, serversOf)
}

// serversOf is the machineLister of a caller that needs no client node. Its parameters are those of a method expression.
func serversOf(p platform.Platform, ctx context.Context) (map[string]platform.Machine, error) {
	if at, ok := p.(*gce.Platform); ok { // the only platform that logs in to machines that its location does not list
		return at.ObserveServers(ctx)
	}
	return p.Observe(ctx)
}

func (e *Env) reachConfigured(ctx context.Context, local *LocalObject, location types.String, id string, list machineLister) (*Cluster, error) {
	l, err := LocationOf(local, location)
	if err != nil {
		return nil, err
	}
	return e.reach(ctx, l, id, locatingAttribute(local), list)
}

// locatingAttribute returns the attribute that errors about a location refer to.
func locatingAttribute(local *LocalObject) string {
	if local != nil {
		return "local.directory"
	}
	return "location"
}

// LocationValidator returns a validator that rejects strings that spec.ParseLocation cannot parse.
func LocationValidator() validator.String { return locationValidator{} }

type locationValidator struct{}

func (locationValidator) Description(context.Context) string         { return spec.LocationForm }
func (locationValidator) MarkdownDescription(context.Context) string { return spec.LocationForm }

func (locationValidator) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	if _, err := spec.ParseLocation(req.ConfigValue.ValueString()); err != nil {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid location", err.Error())
	}
}

// IDValidator returns a validator that requires a cluster ID to be a UUID. An empty ID counts as unset.
func IDValidator() validator.String { return idValidator{} }

type idValidator struct{}

func (idValidator) Description(context.Context) string         { return "UUID of a cluster" }
func (idValidator) MarkdownDescription(context.Context) string { return "UUID of a cluster" }

func (idValidator) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if id := req.ConfigValue.ValueString(); id != "" && !uuids.Valid(id) {
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid cluster ID", fmt.Sprintf("%s = %q: this is not a UUID.\n\nWrite holdfast_cluster.NAME.id, or omit it.", req.Path, id))
	}
}

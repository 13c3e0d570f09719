// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package kvdata implements the data sources holdfast_kv and holdfast_kv_prefix, which read keys consistently.
package kvdata

import (
	"context"
	"encoding/base64"
	"time"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const (
	requestTimeout = 30 * time.Second
	maxKey         = 512 // the engine's limit

	storedText = " Values are stored in state as plain text."
)

// Where holds the attributes that select a cluster and a partition.
type Where struct {
	Location  types.String `tfsdk:"location"`
	ClusterID types.String `tfsdk:"cluster_id"`
	Endpoints types.Map    `tfsdk:"endpoints"`
	Partition types.String `tfsdk:"partition"`
}

// attributes adds the attributes of Where to a data source's own.
func attributes(own map[string]schema.Attribute) map[string]schema.Attribute {
	own["location"] = schema.StringAttribute{Optional: true, MarkdownDescription: env.TargetText,
		Validators: []validator.String{env.LocationValidator(), stringvalidator.ConflictsWith(path.MatchRoot("endpoints"))}}
	own["cluster_id"] = schema.StringAttribute{Optional: true, MarkdownDescription: env.IDText + " With `location` only.",
		Validators: []validator.String{env.IDValidator(), stringvalidator.AlsoRequires(path.MatchRoot("location"))}}
	own["endpoints"] = schema.MapAttribute{ElementType: types.StringType, Optional: true, MarkdownDescription: env.EndpointsText,
		Validators: []validator.Map{mapvalidator.SizeAtLeast(1)}}
	own["partition"] = schema.StringAttribute{Optional: true, MarkdownDescription: "The partition to read. Default `default`."}
	return own
}

func keyAttribute(description string) schema.Attribute {
	return schema.StringAttribute{Required: true, MarkdownDescription: description, Validators: []validator.String{stringvalidator.LengthBetween(1, maxKey)}}
}

// source is what both data sources share.
type source struct{ env *env.Env }

// Configure implements datasource.DataSourceWithConfigure.
func (s *source) Configure(_ context.Context, req datasource.ConfigureRequest, resp *datasource.ConfigureResponse) {
	s.env = env.Of(req.ProviderData, &resp.Diagnostics)
}

// read calls fn with a client of the cluster, and reports fn's error. The parameter what is the title of that diagnostic.
func (s *source) read(ctx context.Context, w Where, what string, ds *diag.Diagnostics, fn func(context.Context, *api.Client, api.Read) error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	target := env.Target{Location: w.Location, ClusterID: w.ClusterID, Endpoints: w.Endpoints}
	if s.env.HidesValues(target) {
		ds.Append(diags.Error(problem.Error{Field: "location", What: what, Why: "with read_only, the agents do not return the values of keys",
			Next: "Replace location with endpoints, and give the provider a token that may read these keys."}))
		return
	}
	c, err := s.env.Client(ctx, target)
	if err == nil {
		c.AuthorizeAll()
		err = fn(ctx, c, api.Read{Consistency: api.Consistent, Partition: w.Partition.ValueString()})
	}
	switch {
	case err == nil:
	case target.Direct() && !s.env.ReadOnly:
		ds.Append(diags.Error(problem.From(what, s.env.Explain(target, err), "")))
	default:
		ds.Append(s.env.FailedRead(what, s.env.Explain(target, err)))
	}
}

// encode returns a value both as text and in base64. The text is null unless the value is valid UTF-8.
func encode(value []byte) (text, encoded types.String) {
	if utf8.Valid(value) {
		text = types.StringValue(string(value))
	}
	return text, types.StringValue(base64.StdEncoding.EncodeToString(value))
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvdata

import (
	"context"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
)

// Prefix is the data source holdfast_kv_prefix.
type Prefix struct{ source }

var _ datasource.DataSourceWithConfigure = (*Prefix)(nil)

// NewPrefix returns the data source holdfast_kv_prefix.
func NewPrefix() datasource.DataSource { return &Prefix{} }

type prefixModel struct {
	Where
	Prefix       types.String            `tfsdk:"prefix"`
	Values       map[string]types.String `tfsdk:"values"`
	ValuesBase64 map[string]types.String `tfsdk:"values_base64"`
}

// Metadata implements datasource.DataSource.
func (d *Prefix) Metadata(_ context.Context, req datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_kv_prefix"
}

// Schema implements datasource.DataSource.
func (d *Prefix) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Reads all keys with a prefix atomically: up to 10,000 keys and 16 MiB. The token must be allowed to read all of them." + storedText,
		Attributes: attributes(map[string]schema.Attribute{
			"prefix": keyAttribute("The prefix, such as `orders/`."),
			"values": schema.MapAttribute{ElementType: types.StringType, Computed: true,
				MarkdownDescription: "The values as text, by key without the prefix. A value that is not valid UTF-8 is null."},
			"values_base64": schema.MapAttribute{ElementType: types.StringType, Computed: true, MarkdownDescription: "The same values in base64."},
		}),
	}
}

// Read implements datasource.DataSource.
func (d *Prefix) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var m prefixModel
	if resp.Diagnostics.Append(req.Config.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	var pairs []api.KVPair
	d.read(ctx, m.Where, "The keys could not be read", &resp.Diagnostics, func(ctx context.Context, c *api.Client, how api.Read) (err error) {
		pairs, err = keys.List(ctx, c, m.Prefix.ValueString(), how)
		return err
	})
	if resp.Diagnostics.HasError() {
		return
	}
	m.Values, m.ValuesBase64 = map[string]types.String{}, map[string]types.String{}
	for _, pair := range pairs {
		name := strings.TrimPrefix(pair.Key, m.Prefix.ValueString())
		m.Values[name], m.ValuesBase64[name] = encode(pair.Value)
	}
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

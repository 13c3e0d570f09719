// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvdata

import (
	"context"
	"errors"
	"fmt"
	"math/big"

	"github.com/hashicorp/terraform-plugin-framework/datasource"
	"github.com/hashicorp/terraform-plugin-framework/datasource/schema"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Key is the data source holdfast_kv.
type Key struct{ source }

var _ datasource.DataSourceWithConfigure = (*Key)(nil)

// NewKey returns the data source holdfast_kv.
func NewKey() datasource.DataSource { return &Key{} }

type keyModel struct {
	Where
	Key         types.String `tfsdk:"key"`
	Default     types.String `tfsdk:"default"`
	Value       types.String `tfsdk:"value"`
	ValueBase64 types.String `tfsdk:"value_base64"`
	Flags       types.Number `tfsdk:"flags"` // other clients use all 64 bits
	ModifyIndex types.Int64  `tfsdk:"modify_index"`
}

// Metadata implements datasource.DataSource.
func (d *Key) Metadata(_ context.Context, req datasource.MetadataRequest, resp *datasource.MetadataResponse) {
	resp.TypeName = req.ProviderTypeName + "_kv"
}

// Schema implements datasource.DataSource.
func (d *Key) Schema(_ context.Context, _ datasource.SchemaRequest, resp *datasource.SchemaResponse) {
	resp.Schema = schema.Schema{
		MarkdownDescription: "Reads one key." + storedText,
		Attributes: attributes(map[string]schema.Attribute{
			"key":          keyAttribute("The key to read."),
			"default":      schema.StringAttribute{Optional: true, MarkdownDescription: "The value to use if the key does not exist. Without it, a missing key is an error."},
			"value":        schema.StringAttribute{Computed: true, MarkdownDescription: "The value as text; null if it is not valid UTF-8."},
			"value_base64": schema.StringAttribute{Computed: true, MarkdownDescription: "The value in base64."},
			"flags":        schema.NumberAttribute{Computed: true, MarkdownDescription: "The number stored with the value."},
			"modify_index": schema.Int64Attribute{Computed: true, MarkdownDescription: "The partition's index at the key's last change; `0` if the key does not exist."},
		}),
	}
}

// Read implements datasource.DataSource.
func (d *Key) Read(ctx context.Context, req datasource.ReadRequest, resp *datasource.ReadResponse) {
	var m keyModel
	if resp.Diagnostics.Append(req.Config.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	var pair api.KVPair
	d.read(ctx, m.Where, "The key could not be read", &resp.Diagnostics, func(ctx context.Context, c *api.Client, how api.Read) (err error) {
		if pair, _, err = c.Get(ctx, m.Key.ValueString(), how); !errors.Is(err, api.ErrNotFound) {
			return err
		}
		if m.Default.IsNull() {
			return &problem.Error{Field: "key", What: "The key does not exist", Why: fmt.Sprintf("the cluster has no key %s", m.Key),
				Next: "Create the key first, or set default."}
		}
		pair.Value = []byte(m.Default.ValueString())
		return nil
	})
	if resp.Diagnostics.HasError() {
		return
	}
	m.Value, m.ValueBase64 = encode(pair.Value)
	m.Flags, m.ModifyIndex = types.NumberValue(new(big.Float).SetUint64(pair.Flags)), types.Int64Value(int64(pair.ModifyIndex))
	resp.Diagnostics.Append(resp.State.Set(ctx, &m)...)
}

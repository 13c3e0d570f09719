// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"context"
	"fmt"

	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/kvdata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

const (
	maxKey = 512 // the engine's limit
	// maxValue fits into a transaction in base64.
	maxValue         = 256 << 10
	defaultPartition = "default"
)

// A prefix ends with a slash, because "app" would also own the keys below "apple/".
var prefixPattern = lazyregexp.New(`^[^/].*/$`)

const prefixRule = "must end with a slash, and must not start with one"

type model struct {
	kvdata.Where
	Prefix      types.String `tfsdk:"prefix"`
	Values      types.Map    `tfsdk:"values"`
	ModifyIndex types.Int64  `tfsdk:"modify_index"`
}

func (m *model) target() env.Target {
	return env.Target{Location: m.Location, ClusterID: m.ClusterID, Endpoints: m.Endpoints}
}

// values returns the values by whole key. Unknown ones are empty.
func (m *model) values() map[string]string {
	all := map[string]string{}
	for name, element := range m.Values.Elements() {
		value, _ := element.(types.String)
		all[m.Prefix.ValueString()+decodeName(name)] = value.ValueString()
	}
	return all
}

// Schema implements resource.Resource.
func (r *Resource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	const otherCluster = "Another cluster has keys of its own."
	replace := []planmodifier.String{stringplanmodifier.RequiresReplace()}
	bothSet := func(_ context.Context, req planmodifier.StringRequest, resp *stringplanmodifier.RequiresReplaceIfFuncResponse) {
		resp.RequiresReplace = !req.StateValue.IsNull() && !req.ConfigValue.IsNull()
	}
	resp.Schema = schema.Schema{
		MarkdownDescription: "All keys with a prefix. **A key that another client adds there appears in the plan, by name only, and the apply deletes it,** unless it belongs to a lock or a semaphore. " +
			"No other resource may manage a key below the prefix. Creating the resource fails unless all existing keys are declared with the values that they have: " +
			"see [Moving keys and ACL objects](../index.md#moving-keys-and-acl-objects).\n\n" +
			"Only changed keys are written, in transactions of up to 128 keys and 512 KiB of JSON. A larger change is not atomic. " +
			"If a key changes between plan and apply, the apply fails instead of overwriting or deleting it. " +
			"The replacement of a tainted resource does not notice that for binary values and undeclared keys.",
		Attributes: map[string]schema.Attribute{
			"location": schema.StringAttribute{
				Optional: true, MarkdownDescription: env.TargetText,
				Validators: []validator.String{env.LocationValidator(), stringvalidator.ConflictsWith(path.MatchRoot("endpoints"))},
			},
			"cluster_id": schema.StringAttribute{
				Optional: true, Computed: true, MarkdownDescription: env.IDText + " With `location` only.",
				PlanModifiers: []planmodifier.String{stringplanmodifier.RequiresReplaceIf(bothSet, otherCluster, otherCluster)},
				Validators:    []validator.String{env.IDValidator(), stringvalidator.AlsoRequires(path.MatchRoot("location"))},
			},
			"endpoints": schema.MapAttribute{
				ElementType: types.StringType, Optional: true, MarkdownDescription: env.EndpointsText, Validators: []validator.Map{mapvalidator.SizeAtLeast(1)},
			},
			"partition": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString(defaultPartition), PlanModifiers: replace,
				MarkdownDescription: "The partition that holds the keys. Default `default`. A change deletes them in one and writes them in the other.",
			},
			"prefix": schema.StringAttribute{
				Required: true, PlanModifiers: replace, Validators: []validator.String{stringvalidator.RegexMatches(prefixPattern.Compiled(), prefixRule)},
				MarkdownDescription: "The prefix, which ends with a slash: `orders/config/`. A change deletes the old keys and writes the new ones.",
			},
			"values": schema.MapAttribute{
				ElementType: types.StringType, Required: true, Validators: []validator.Map{mapvalidator.NoNullValues()},
				MarkdownDescription: "The values as text, by key without the prefix: up to 1,000 keys, 256 KiB each and 16 MiB together. They are stored in state as plain text.",
			},
			"modify_index": schema.Int64Attribute{
				Computed: true, MarkdownDescription: "The highest modify index of the keys when this resource was last created or updated.",
			},
		},
	}
}

// ValidateConfig implements resource.ResourceWithValidateConfig.
func (r *Resource) ValidateConfig(ctx context.Context, req resource.ValidateConfigRequest, resp *resource.ValidateConfigResponse) {
	var m model
	if resp.Diagnostics.Append(req.Config.Get(ctx, &m)...); resp.Diagnostics.HasError() {
		return
	}
	for key, value := range m.values() {
		switch value { // as in generated configuration
		case undeclaredValue, changedValue:
			resp.Diagnostics.AddAttributeError(path.Root("values"), "A value is missing",
				fmt.Sprintf("%q has the text that plans show in place of a value.\n\nSet its value, or omit it to delete the key.", key))
		case binaryValue:
			resp.Diagnostics.AddAttributeError(path.Root("values"), "A value is not text",
				fmt.Sprintf("%q has data that Terraform cannot represent.\n\nReplace the value, or use holdfast_kv with value_base64 instead of this resource.", key))
		}
	}
	if why := oversized(m.values()); why != "" {
		resp.Diagnostics.AddAttributeError(path.Root("values"), "The prefix has too much data", why)
	}
}

// oversized returns which limit some values exceed, and the remedy, or the empty string.
func oversized(values map[string]string) string {
	total := 0
	for key, value := range values {
		if len(key) > maxKey {
			return fmt.Sprintf("The key %.40q… has %d bytes, and the limit is %d.\n\nUse a shorter key.", key, len(key), maxKey)
		}
		if len(value) > maxValue {
			return fmt.Sprintf("The value of %q has %d bytes, and the limit is %d.\n\nUse a holdfast_kv outside the prefix.", key, len(value), maxValue)
		}
		total += len(value)
	}
	if len(values) > keys.MaxKeys || total > keys.MaxBytes {
		return fmt.Sprintf("It has %d keys and %d bytes, and the limits are %d and %d.\n\nUse several prefixes.", len(values), total, keys.MaxKeys, keys.MaxBytes)
	}
	return ""
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework-validators/int64validator"
	"github.com/hashicorp/terraform-plugin-framework-validators/mapvalidator"
	"github.com/hashicorp/terraform-plugin-framework-validators/stringvalidator"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/int64default"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/planmodifier"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringdefault"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema/stringplanmodifier"
	"github.com/hashicorp/terraform-plugin-framework/schema/validator"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// Limits of the engine. A test checks that they equal the engine's own constants.
const (
	maxKey   = 512
	maxValue = 512 << 10
)

// Schema implements resource.Resource.
func (r *Resource) Schema(_ context.Context, _ resource.SchemaRequest, resp *resource.SchemaResponse) {
	replace := []planmodifier.String{stringplanmodifier.RequiresReplace()}
	// Setting or omitting an attribute does not change the cluster. Only a different value replaces the key.
	replaceKnown := []planmodifier.String{stringplanmodifier.RequiresReplaceIf(func(_ context.Context, req planmodifier.StringRequest, resp *stringplanmodifier.RequiresReplaceIfFuncResponse) {
		resp.RequiresReplace = !req.StateValue.IsNull() && !req.ConfigValue.IsNull()
	}, "Another cluster has a key of its own.", "Another cluster has a key of its own.")}
	needsVersion := stringvalidator.AlsoRequires(path.MatchRoot("value_wo_version"))
	resp.Schema = schema.Schema{
		MarkdownDescription: "A key in a cluster. Every write uses check-and-set: if the key changes between plan and apply, the apply fails instead " +
			"of overwriting it. An existing key is adopted if it has the configured value and flags: see [Moving keys and ACL objects](../index.md#moving-keys-and-acl-objects).",
		Attributes: map[string]schema.Attribute{
			"local": schema.SingleNestedAttribute{
				Optional: true, Computed: true,
				MarkdownDescription: env.LocalText + " Its nodes are reached in the same way as by the cluster resource. Set at most one of `local`, `location` and `endpoints`.",
				Attributes: map[string]schema.Attribute{
					"directory": schema.StringAttribute{Required: true, MarkdownDescription: env.DirectoryText, PlanModifiers: replaceKnown},
				},
			},
			"location": schema.StringAttribute{
				Optional: true, Computed: true, MarkdownDescription: env.LocationText + " It can be changed in place, for example when machine addresses change.",
				Validators: []validator.String{env.LocationValidator()},
			},
			"cluster_id": schema.StringAttribute{
				Optional: true, Computed: true, MarkdownDescription: env.IDText + " With `local` or `location` only. A change recreates the key.", PlanModifiers: replaceKnown,
				Validators: []validator.String{env.IDValidator(), stringvalidator.ConflictsWith(path.MatchRoot("endpoints"))},
			},
			"endpoints": schema.MapAttribute{
				ElementType: types.StringType, Optional: true,
				MarkdownDescription: env.EndpointsText,
				Validators:          []validator.Map{mapvalidator.SizeAtLeast(1)},
			},
			"key": schema.StringAttribute{
				Required: true, MarkdownDescription: "The key, up to 512 bytes, without a leading slash. A change deletes the old key and writes the new one.", PlanModifiers: replace,
				Validators: []validator.String{byteLength{"key", 1, maxKey, "Use a shorter key."}},
			},
			"value": schema.StringAttribute{
				Optional: true, MarkdownDescription: "The value as text, up to 512 KiB. Set exactly one of `value`, `value_base64`, `value_wo` and `value_base64_wo`. It is stored in state as plain text.",
				Validators: []validator.String{
					exactlyOneOf{"value", "value_base64", "value_wo", "value_base64_wo"},
					byteLength{"value", 0, maxValue, "Store less under one key."},
				},
			},
			"value_base64": schema.StringAttribute{
				Optional: true, MarkdownDescription: "The value in base64, for binary data; up to 512 KiB after decoding.",
				Validators: []validator.String{base64Value{}},
			},
			// The attribute is not marked Sensitive. A write-only value is never shown anyway, and with the mark, a plan
			// with -refresh=false would update the keys in older states.
			"value_wo": schema.StringAttribute{
				Optional: true, WriteOnly: true,
				MarkdownDescription: "Like `value`, but never stored in state or plan, and it may be ephemeral. Requires `value_wo_version`, and Terraform 1.11 or OpenTofu 1.11.",
				Validators:          []validator.String{needsVersion, byteLength{"value", 0, maxValue, "Store less under one key."}},
			},
			"value_base64_wo": schema.StringAttribute{
				Optional: true, WriteOnly: true, MarkdownDescription: "Like `value_wo`, in base64.",
				Validators: []validator.String{needsVersion, base64Value{}},
			},
			"value_wo_version": schema.Int64Attribute{
				Optional: true,
				MarkdownDescription: "A positive number; change it to write a new write-only value. If another client writes the key, a refresh sets it to `0`, " +
					"so that the next apply writes the configured value again.",
				Validators: []validator.Int64{int64validator.AtLeast(1), int64validator.ConflictsWith(path.MatchRoot("value"), path.MatchRoot("value_base64"))},
			},
			"flags": schema.Int64Attribute{
				Optional: true, Computed: true, Default: int64default.StaticInt64(0),
				MarkdownDescription: "An arbitrary number stored with the value. Default `0`.",
				Validators:          []validator.Int64{int64validator.AtLeast(0)},
			},
			"partition": schema.StringAttribute{
				Optional: true, Computed: true, Default: stringdefault.StaticString("default"),
				MarkdownDescription: "The partition that holds the key. Default `default`. A change deletes the key in one and writes it in the other.", PlanModifiers: replace,
			},
			"modify_index": schema.Int64Attribute{
				Computed: true, MarkdownDescription: "The partition's index at the key's last change, used for check-and-set by the next write.",
			},
		},
	}
}

// exactlyOneOf is stringvalidator.ExactlyOneOf for top-level attributes. That one searches the whole schema for each of them.
type exactlyOneOf []string

func (v exactlyOneOf) Description(context.Context) string {
	return "one (and only one) of [" + strings.Join(v, ",") + "] is required"
}
func (v exactlyOneOf) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (v exactlyOneOf) ValidateString(ctx context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	config := readObject(ctx, req.Config, &resp.Diagnostics)
	set := 0
	for _, name := range v {
		switch value := attribute[types.String](config, name); {
		case value.IsUnknown(): // Terraform validates again once it is known
			return
		case !value.IsNull():
			set++
		}
	}
	const summary = "Invalid Attribute Combination"
	switch {
	case set == 0:
		resp.Diagnostics.AddAttributeError(req.Path, summary, "No attribute specified when "+v.Description(ctx))
	case set > 1:
		resp.Diagnostics.AddAttributeError(req.Path, summary, fmt.Sprintf("%d attributes specified when %s", set, v.Description(ctx)))
	}
}

// byteLength validates the length of a string in bytes, as the engine counts it.
type byteLength struct {
	what     string
	min, max int
	next     string // the remedy for a string that is too long
}

func (v byteLength) Description(context.Context) string {
	return fmt.Sprintf("%d to %d bytes", v.min, v.max)
}
func (v byteLength) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (v byteLength) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	switch n := len(req.ConfigValue.ValueString()); {
	case n < v.min:
		resp.Diagnostics.AddAttributeError(req.Path, "The "+v.what+" is empty", fmt.Sprintf("%s has no bytes.\n\nUse at least %d.", req.Path, v.min))
	case n > v.max:
		resp.Diagnostics.AddAttributeError(req.Path, "The "+v.what+" is too long", fmt.Sprintf("%s has %d bytes, the limit is %d.\n\n%s", req.Path, n, v.max, v.next))
	}
}

// base64Value checks a value in base64.
type base64Value struct{}

func (base64Value) Description(context.Context) string {
	return fmt.Sprintf("base64 of at most %d bytes", maxValue)
}
func (v base64Value) MarkdownDescription(ctx context.Context) string { return v.Description(ctx) }

func (base64Value) ValidateString(_ context.Context, req validator.StringRequest, resp *validator.StringResponse) {
	if req.ConfigValue.IsNull() || req.ConfigValue.IsUnknown() {
		return
	}
	b, err := base64.StdEncoding.DecodeString(req.ConfigValue.ValueString())
	switch {
	case err != nil:
		resp.Diagnostics.AddAttributeError(req.Path, "Invalid value", fmt.Sprintf("%s is not base64: %v.\n\nUse base64encode(), or value for text.", req.Path, err))
	case len(b) > maxValue:
		resp.Diagnostics.AddAttributeError(req.Path, "The value is too long", fmt.Sprintf("%s has %d bytes, the limit is %d.\n\nStore less under one key.", req.Path, len(b), maxValue))
	}
}

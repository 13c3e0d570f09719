// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"encoding/json"
	"reflect"
	"sync"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/resource/schema"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

var optionsType = sync.OnceValue(func() types.ObjectType {
	return schema.SingleNestedAttribute{Attributes: optionAttributes()}.GetType().(types.ObjectType) //nolint:forcetypeassert // it is an object
})

// options returns the options that are fully known, and reports whether all options are known.
func (v optionValues) options(ctx context.Context, ds *diag.Diagnostics) (o options.Options, known bool) {
	values := map[string]attr.Value{}
	known = true
	for name, t := range optionsType().AttrTypes {
		values[name], _ = t.ValueFromTerraform(ctx, tftypes.NewValue(t.TerraformType(ctx), nil)) // null is valid for every type
	}
	for name, value := range v.attributes() {
		switch {
		case value.IsNull():
		case FullyKnown(ctx, value):
			values[name] = value
		default:
			known = false
		}
	}
	object, d := types.ObjectValue(optionsType().AttrTypes, values)
	if ds.Append(d...); d.HasError() {
		return o, false
	}
	ds.Append(object.As(ctx, &o, basetypes.ObjectAsOptions{UnhandledNullAsEmpty: true})...)
	return o, known
}

func (v optionValues) attributes() map[string]attr.Value {
	all := map[string]attr.Value{}
	for field, value := range reflect.ValueOf(v).Fields() {
		all[field.Tag.Get("tfsdk")], _ = reflect.TypeAssert[attr.Value](value) // every field is an attr.Value
	}
	return all
}

// ImportOptions sets the attributes of the options that the state has. Those that are not set are null.
func ImportOptions(ctx context.Context, o options.Options, state *tfsdk.State) (ds diag.Diagnostics) {
	var raw tftypes.Value
	var value attr.Value
	text, err := json.Marshal(o)
	if err == nil {
		raw, err = tftypes.ValueFromJSONWithOpts(text, optionsType().TerraformType(ctx), tftypes.ValueFromJSONOpts{})
	}
	if err == nil {
		value, err = optionsType().ValueFromTerraform(ctx, raw)
	}
	if err != nil {
		ds.AddError("The engine options cannot be imported", err.Error())
		return ds
	}
	object, _ := value.(types.Object) // the value has an object type
	for name, v := range object.Attributes() {
		if _, has := state.Schema.GetAttributes()[name]; has {
			ds.Append(state.SetAttribute(ctx, path.Root(name), v)...)
		}
	}
	return ds
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// An object has the attributes of a configuration, a plan or a state, which may be unknown.
//
// A configuration can have thousands of keys, so the resource converts each object once, and as a whole. The framework
// compiles a regular expression for each field of a struct that it converts, and copies the schema for each path.
type object struct {
	types  map[string]attr.Type
	values map[string]attr.Value // empty if the object is null
}

// A source is a configuration, a plan or a state, and a sink is one of the last two.
type (
	source interface {
		Get(ctx context.Context, target any) diag.Diagnostics
	}
	sink interface {
		Set(ctx context.Context, value any) diag.Diagnostics
	}
)

func readObject(ctx context.Context, from source, ds *diag.Diagnostics) object {
	var whole types.Object
	ds.Append(from.Get(ctx, &whole)...)
	return object{types: whole.AttributeTypes(ctx), values: whole.Attributes()}
}

func (o object) write(ctx context.Context, to sink, ds *diag.Diagnostics) {
	whole, failed := types.ObjectValue(o.types, o.values)
	ds.Append(failed...)
	if !failed.HasError() {
		ds.Append(to.Set(ctx, whole)...)
	}
}

// attribute returns an attribute that the schema declares with the type T. It is null if the object is.
func attribute[T attr.Value](o object, name string) T {
	value, _ := o.values[name].(T)
	return value
}

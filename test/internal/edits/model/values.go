// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/big"
	"slices"
	"strconv"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// valueOf converts maps, slices and primitives to a value of the given type. Omitted attributes are null.
func valueOf(kind tftypes.Type, v any) tftypes.Value {
	switch v := v.(type) {
	case tftypes.Value:
		return v
	case []any:
		step, _ := kind.(tftypes.List)
		all := []tftypes.Value{}
		for _, element := range v {
			all = append(all, valueOf(step.ElementType, element))
		}
		return tftypes.NewValue(kind, all)
	case map[string]any:
		all := map[string]tftypes.Value{}
		object, _ := kind.(tftypes.Object)
		for name, of := range object.AttributeTypes {
			all[name] = valueOf(of, v[name])
		}
		for key, element := range v {
			if m, isMap := kind.(tftypes.Map); isMap {
				all[key] = valueOf(m.ElementType, element)
			} else if object.AttributeTypes[key] == nil {
				panic("the schema has no attribute " + key)
			}
		}
		return tftypes.NewValue(kind, all)
	}
	return tftypes.NewValue(kind, v)
}

// parts returns the attributes or elements of a value, those of a list by index. It returns nil for any other value.
func parts(v tftypes.Value) (all map[string]tftypes.Value) {
	if v.IsNull() || !v.IsKnown() {
		return nil
	}
	switch v.Type().(type) {
	case tftypes.Object, tftypes.Map:
		_ = v.As(&all) // the type fits
	case tftypes.List, tftypes.Set:
		var list []tftypes.Value
		_ = v.As(&list) // likewise
		all = map[string]tftypes.Value{}
		for i, element := range list {
			all[strconv.Itoa(i)] = element
		}
	}
	return all
}

// propose is Terraform's ProposedNew: the configuration, with the prior values of the computed attributes that it omits.
func propose(attributes []*tfprotov6.SchemaAttribute, prior, config tftypes.Value) tftypes.Value {
	was := parts(prior)
	all := maps.Clone(parts(config))
	if was == nil || all == nil {
		return config
	}
	if _, isObject := config.Type().(tftypes.Object); !isObject {
		for key, element := range all {
			all[key] = propose(attributes, was[key], element)
		}
		if _, isMap := config.Type().(tftypes.Map); isMap {
			return tftypes.NewValue(config.Type(), all)
		}
		return tftypes.NewValue(config.Type(), inOrder(all))
	}
	for _, a := range attributes {
		switch {
		case a.Computed && all[a.Name].IsNull():
			all[a.Name] = was[a.Name]
		case a.NestedType != nil:
			all[a.Name] = propose(a.NestedType.Attributes, was[a.Name], all[a.Name])
		}
	}
	return tftypes.NewValue(config.Type(), all)
}

// inOrder returns the parts of a list.
func inOrder(all map[string]tftypes.Value) []tftypes.Value {
	list := make([]tftypes.Value, len(all))
	for i := range list {
		list[i] = all[strconv.Itoa(i)]
	}
	return list
}

// differences describes where got differs from want, except for the parts of want that are open.
func differences(path string, want, got tftypes.Value, open func(tftypes.Value) bool) (all []string) {
	wanted := parts(want)
	have := parts(got)
	keys := slices.Sorted(maps.Keys(wanted))
	switch {
	case open(want), want.IsNull() && got.IsNull():
	case wanted != nil && have != nil && slices.Equal(keys, slices.Sorted(maps.Keys(have))):
		for _, key := range keys {
			all = append(all, differences(path+"."+key, wanted[key], have[key], open)...)
		}
	case !want.Equal(got):
		all = append(all, fmt.Sprintf("%s: %.300s → %.300s", path, fmt.Sprint(plain(want)), fmt.Sprint(plain(got))))
	}
	return all
}

func isUnknown(v tftypes.Value) bool { return !v.IsKnown() }

func nothing(tftypes.Value) bool { return false }

// plain is the inverse of valueOf.
func plain(v tftypes.Value) any {
	switch {
	case !v.IsKnown():
		return "(unknown)"
	case v.IsNull():
		return nil
	case v.Type().Is(tftypes.String):
		return *as[string](v)
	case v.Type().Is(tftypes.Bool):
		return *as[bool](v)
	case v.Type().Is(tftypes.Number):
		return json.Number(as[big.Float](v).Text('f', -1))
	case v.Type().Is(tftypes.List{}), v.Type().Is(tftypes.Set{}):
		list := []any{}
		for _, element := range inOrder(parts(v)) {
			list = append(list, plain(element))
		}
		return list
	}
	object := map[string]any{}
	for key, part := range parts(v) {
		object[key] = plain(part)
	}
	return object
}

func as[T any](v tftypes.Value) *T {
	converted := new(T)
	_ = v.As(converted) // the caller has checked the type
	return converted
}

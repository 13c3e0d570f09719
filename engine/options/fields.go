// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package options

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"sync"
)

// eachOption calls visit for every field of the struct v, including the fields of nested structs. The parameter at is
// the attribute path of v.
func eachOption(at string, v reflect.Value, visit func(at string, tag reflect.StructTag, v reflect.Value)) {
	for field, value := range v.Fields() {
		name := strings.TrimPrefix(at+"."+field.Tag.Get("tfsdk"), ".")
		visit(name, field.Tag, value)
		switch {
		case value.Kind() == reflect.Struct:
			eachOption(name, value, visit)
		case value.Kind() == reflect.Slice && value.Type().Elem().Kind() == reflect.Struct:
			for i := range value.Len() {
				eachOption(name+"."+strconv.Itoa(i), value.Index(i), visit)
			}
		}
	}
}

// without returns a copy of o in which the options that match are unset.
func (o Options) without(match func(tag reflect.StructTag, v reflect.Value) bool) Options {
	o.OtherDatacenters, o.LogSinks = slices.Clone(o.OtherDatacenters), slices.Clone(o.LogSinks)
	eachOption("", reflect.ValueOf(&o).Elem(), func(_ string, tag reflect.StructTag, v reflect.Value) {
		if !v.IsZero() && match(tag, v) {
			v.SetZero()
		}
	})
	return o
}

// Canonical unsets the options that have their default, so that declaring a default changes nothing.
func (o Options) Canonical() Options {
	return o.without(func(tag reflect.StructTag, v reflect.Value) bool {
		if v.Kind() == reflect.Slice || v.Kind() == reflect.Map {
			return v.Len() == 0
		}
		return fmt.Sprint(reflect.Indirect(v)) == tag.Get("default")
	})
}

// ForClient returns the options that apply to a client node.
func (o Options) ForClient() Options {
	return o.without(func(tag reflect.StructTag, _ reflect.Value) bool { return tag.Get("on") == "servers" })
}

// Default returns the default of the option with the given path, or "" if it has none.
func Default(attribute string) string { return optionDefaults()[attribute] }

var optionDefaults = sync.OnceValue(func() map[string]string {
	all := map[string]string{}
	eachOption("", reflect.ValueOf(Options{}), func(at string, tag reflect.StructTag, _ reflect.Value) { all[at] = tag.Get("default") })
	return all
})

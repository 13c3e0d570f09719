// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package omitted warns of nested keys whose absence weakens security. Terraform discards a misspelled key of a nested
// object before the provider sees it, so a misspelling cannot be told from an omission. The warning therefore stays until
// the configuration states what it wants.
package omitted

import (
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// Warnings returns at most one warning for each of Keys. prior is null for a new resource. Unknown values cause none.
func Warnings(planned, prior tftypes.Value) (ds diag.Diagnostics) {
	for _, k := range Keys {
		steps := strings.Split(k.Path, ".")
		parent, name := steps[:len(steps)-1], steps[len(steps)-1]
		before := find(prior, "", parent)
		var places []string
		for _, f := range find(planned, "", parent) {
			if k.onChange && slices.ContainsFunc(before, func(b locatedObject) bool { return b.value.Equal(f.value) }) {
				continue
			}
			o := objectOf(f.value)
			if o.omits(name) && (k.matters == nil || k.matters(o)) {
				places = append(places, f.at)
			}
		}
		if len(places) > 0 {
			ds.AddAttributeWarning(path.Root(steps[0]), k.what, fmt.Sprintf(
				"%s is not set in %s, so %s.\n\nIf you did set it, check its spelling: Terraform discards unknown keys of a nested object. "+
					"If this is intended, set %s there.", name, strings.Join(places, ", "), k.effect, k.explicit))
		}
	}
	return ds
}

// A locatedObject is an object and its path.
type locatedObject struct {
	at    string
	value tftypes.Value
}

// find returns the known objects that steps lead to from v, which is at the given path.
func find(v tftypes.Value, at string, steps []string) (all []locatedObject) {
	var elements []tftypes.Value
	switch {
	case v.IsNull(), !v.IsKnown():
		return nil
	case v.As(&elements) == nil:
		for i, element := range elements {
			all = append(all, find(element, fmt.Sprintf("%s[%d]", at, i), steps)...)
		}
		return all
	case len(steps) == 0:
		return []locatedObject{{at, v}}
	}
	return find(objectOf(v)[steps[0]], strings.TrimPrefix(at+"."+steps[0], "."), steps[1:])
}

// An object has the attributes of a known object, including those that are null.
type object map[string]tftypes.Value

func objectOf(v tftypes.Value) object {
	var attributes map[string]tftypes.Value
	_ = v.As(&attributes) // a null or unknown value has no attributes
	return attributes
}

// omits reports whether the object could have the key, and does not.
func (o object) omits(name string) bool {
	v, exists := o[name]
	return exists && v.IsNull()
}

func (o object) has(name string) bool { return !o[name].IsNull() }

func (o object) mayBeTrue(name string) bool {
	return o.has(name) && !o[name].Equal(tftypes.NewValue(tftypes.Bool, false))
}

func (o object) text(name string) (s string) {
	_ = o[name].As(&s) // empty if it is unknown
	return s
}

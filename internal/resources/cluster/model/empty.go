// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/types"
)

// meaningfulWhenEmpty are the attributes whose presence alone has an effect.
var meaningfulWhenEmpty = []string{"ssh", "tls"}

// warnOfEmptyObjects warns of each object in the configuration that sets nothing. Terraform discards unknown keys of a nested
// attribute before the provider sees them, so an empty object is the only trace of a misspelled key.
func warnOfEmptyObjects(at path.Path, value attr.Value, ds *diag.Diagnostics) {
	if value.IsNull() || value.IsUnknown() {
		return
	}
	switch v := value.(type) {
	case types.Object:
		attributes := v.Attributes()
		empty := !slices.ContainsFunc(slices.Collect(maps.Values(attributes)), func(a attr.Value) bool { return !a.IsNull() })
		if empty && !slices.Contains(meaningfulWhenEmpty, at.String()) {
			ds.AddAttributeWarning(at, "Empty object has no effect", fmt.Sprintf(
				"%s sets none of its attributes. Terraform ignores unknown keys in a nested object, so check for a misspelled one.\n\nSet one of %s, or remove the object.",
				at, strings.Join(slices.Sorted(maps.Keys(attributes)), ", ")))
		}
		warnOfAttributes(at, v, ds)
	case types.Map:
		for key, element := range v.Elements() {
			warnOfAttributes(at.AtMapKey(key), element, ds) // nodes = { a = {} } is a node with defaults
		}
	case types.List:
		elements := v.Elements()
		for i, element := range elements {
			if len(elements) == 1 {
				warnOfEmptyObjects(at.AtListIndex(i), element, ds)
			} else {
				warnOfAttributes(at.AtListIndex(i), element, ds) // stores = [{}, {}] is two stores with defaults
			}
		}
	}
}

// warnOfAttributes is warnOfEmptyObjects for the attributes of an object that may itself be empty.
func warnOfAttributes(at path.Path, value attr.Value, ds *diag.Diagnostics) {
	if o, ok := value.(types.Object); ok {
		for name, a := range o.Attributes() {
			warnOfEmptyObjects(at.AtName(name), a, ds)
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"context"
	"fmt"
	"maps"
	"math/big"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/path"
	"github.com/hashicorp/terraform-plugin-framework/tfsdk"
	"github.com/hashicorp/terraform-plugin-framework/types"
	"github.com/hashicorp/terraform-plugin-go/tftypes"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// Validate checks a configuration with config.Validate, and warns of empty objects. Unknown values cause no diagnostics.
func Validate(ctx context.Context, c tfsdk.Config) (ds diag.Diagnostics) {
	d := config.Document{Cluster: config.New()}
	source := decodeKnown(c.Raw, &d)
	errs, warnings := config.Validate(d, source)
	return diagnose(ctx, c, errs, warnings)
}

// decodeKnown decodes the known values of a configuration, plan or state into a struct of package config.
func decodeKnown[T any](raw tftypes.Value, into *T) config.Source {
	source := config.Source{Set: map[string]bool{}}
	decoder := textfile.Decoder{Tag: "tfsdk", Scalar: func(v textfile.Value, to reflect.Value) bool {
		to.Set(reflect.ValueOf(v.Is).Convert(to.Type()))
		return true
	}}
	decoder.Fill(treeOf("", raw, &source), into) // the only mismatches are attributes that the struct does not need
	return source
}

// diagnose converts the problems of a configuration, and adds the warnings of empty objects.
func diagnose(ctx context.Context, c tfsdk.Config, errs, warnings []problem.Error) (ds diag.Diagnostics) {
	for _, p := range errs {
		ds.Append(diags.Error(p))
	}
	for _, p := range warnings {
		ds.Append(diags.Warning(p))
	}
	var whole types.Object
	ds.Append(c.Get(ctx, &whole)...)
	warnOfAttributes(path.Empty(), whole, &ds)
	return ds
}

// treeOf converts a value to a tree in which unknown values are null, and adds its paths to source.
func treeOf(at string, v tftypes.Value, source *config.Source) (tree textfile.Value) {
	if v.IsNull() {
		return tree
	}
	source.Set[at] = true
	var (
		members  map[string]tftypes.Value
		elements []tftypes.Value
		text     string
		flag     bool
		number   big.Float
	)
	switch {
	case !v.IsKnown():
		source.Unknown = append(source.Unknown, at)
	case v.As(&text) == nil:
		tree.Is = text
	case v.As(&flag) == nil:
		tree.Is = flag
	case v.As(&number) == nil:
		tree.Is, _ = number.Int64() // package protocol has refused other numbers
	case v.As(&members) == nil:
		var object textfile.Object
		for key, member := range members {
			object = append(object, textfile.Member{Key: key, Value: treeOf(textfile.Join(at, key), member, source)})
		}
		tree.Is = object
	case v.As(&elements) == nil:
		var list textfile.List
		for i, element := range elements {
			list = append(list, treeOf(at+"."+strconv.Itoa(i), element, source))
		}
		tree.Is = list
	}
	return tree
}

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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package protocol

import (
	"context"
	"fmt"
	"math/big"
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/types/basetypes"
	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
)

// maxElements limits the size of a list, set or map, because the framework's processing time is quadratic in it.
const maxElements = 1000

// checkValues returns errors for values that match the schema's types but are invalid for every attribute: fractions in
// integer attributes, null elements of collections, and oversized collections. Such values usually come from variables
// and expressions. A configuration that cannot be decoded is left to the framework.
func checkValues(ctx context.Context, load lazySchema, config *tfprotov6.DynamicValue) (wrong []*tfprotov6.Diagnostic) {
	if load == nil || config == nil {
		return nil
	}
	s, kind := load()
	value, err := config.Unmarshal(kind)
	if err != nil {
		return nil
	}
	_ = tftypes.Walk(value, func(at *tftypes.AttributePath, v tftypes.Value) (bool, error) { // the callback never fails
		summary, detail := "", ""
		n := elements(v)
		switch {
		case !v.IsKnown():
		case v.IsNull():
			summary, detail = checkNull(at)
		case v.Type().Is(tftypes.Number):
			summary, detail = checkInteger(ctx, s, at, v)
		case n > maxElements:
			summary, detail = "Too many elements", fmt.Sprintf("%s has %d, and the limit is %d.\n\nCheck the expression that produces them.", formatPath(at), n, maxElements)
		}
		if summary != "" {
			wrong = append(wrong, &tfprotov6.Diagnostic{Severity: tfprotov6.DiagnosticSeverityError, Summary: summary, Detail: detail, Attribute: at})
		}
		return n <= maxElements, nil
	})
	return wrong
}

// elements returns the size of a collection, or 0 for other values.
func elements(v tftypes.Value) int {
	var list []tftypes.Value
	var all map[string]tftypes.Value
	switch v.Type().(type) {
	case tftypes.List, tftypes.Set:
		_ = v.As(&list) // an unknown value counts as empty
	case tftypes.Map:
		_ = v.As(&all)
	}
	return len(list) + len(all)
}

// checkNull returns the diagnostic text for a null value if the value is an element of a collection.
func checkNull(at *tftypes.AttributePath) (summary, detail string) {
	switch at.LastStep().(type) {
	case tftypes.ElementKeyString:
		return "A value is missing", fmt.Sprintf("%s is null.\n\nRemove it from the map, for example with { for k, v in … : k => v if v != null }.", formatPath(at))
	case tftypes.ElementKeyInt, tftypes.ElementKeyValue:
		return "A value is missing", fmt.Sprintf("%s is null.\n\nRemove it from the list, for example with [for v in … : v if v != null].", formatPath(at))
	}
	return "", ""
}

// checkInteger returns the diagnostic text for a number that is fractional or out of range in an integer attribute.
func checkInteger(ctx context.Context, s schema, at *tftypes.AttributePath, v tftypes.Value) (summary, detail string) {
	kind, err := s.TypeAtTerraformPath(ctx, at)
	if _, whole := kind.(basetypes.Int64Typable); err != nil || !whole {
		return "", ""
	}
	var n big.Float
	if err := v.As(&n); err != nil {
		return "", ""
	}
	switch _, exact := n.Int64(); {
	case exact == big.Exact:
		return "", ""
	case !n.IsInt():
		return "Not a whole number", fmt.Sprintf("%s = %s: the value must be a whole number.\n\nRound it: floor(…), ceil(…).", formatPath(at), n.Text('g', 15))
	}
	return "The number is too large", fmt.Sprintf("%s = %s is out of range.\n\nCheck the expression that produces it.", formatPath(at), n.Text('f', 0))
}

// formatPath formats a path in Terraform's syntax.
func formatPath(at *tftypes.AttributePath) string {
	var b strings.Builder
	for _, step := range at.Steps() {
		switch step := step.(type) {
		case tftypes.AttributeName:
			b.WriteString("." + string(step))
		case tftypes.ElementKeyString:
			fmt.Fprintf(&b, "[%q]", string(step))
		case tftypes.ElementKeyInt:
			fmt.Fprintf(&b, "[%d]", int64(step))
		}
	}
	return strings.TrimPrefix(b.String(), ".")
}

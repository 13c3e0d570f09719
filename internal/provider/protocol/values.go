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

// maxElements bounds a list, a set and a map. The time that the framework takes for one grows with the square of them.
const maxElements = 1000

// meaningless are the values of a configuration that have the schema's types, and that no attribute has a meaning for:
// fractions of what is counted, nothing as an element of a collection, and thousands of elements. Variables and expressions
// bring them. A configuration that cannot be read is left to the framework.
func meaningless(ctx context.Context, s schema, config *tfprotov6.DynamicValue) (wrong []*tfprotov6.Diagnostic) {
	if s == nil || config == nil {
		return nil
	}
	value, err := config.Unmarshal(s.Type().TerraformType(ctx))
	if err != nil {
		return nil
	}
	_ = tftypes.Walk(value, func(at *tftypes.AttributePath, v tftypes.Value) (bool, error) { // no step fails
		summary, detail := "", ""
		n := elements(v)
		switch {
		case !v.IsKnown():
		case v.IsNull():
			summary, detail = absent(at)
		case v.Type().Is(tftypes.Number):
			summary, detail = uncountable(ctx, s, at, v)
		case n > maxElements:
			summary, detail = "Too many elements", fmt.Sprintf("%s has %d, and the limit is %d.\n\nCheck the expression that produces them.", text(at), n, maxElements)
		}
		if summary != "" {
			wrong = append(wrong, &tfprotov6.Diagnostic{Severity: tfprotov6.DiagnosticSeverityError, Summary: summary, Detail: detail, Attribute: at})
		}
		return n <= maxElements, nil
	})
	return wrong
}

// elements is how many a collection has.
func elements(v tftypes.Value) int {
	var list []tftypes.Value
	var all map[string]tftypes.Value
	switch v.Type().(type) {
	case tftypes.List, tftypes.Set:
		_ = v.As(&list) // what is not known has none
	case tftypes.Map:
		_ = v.As(&all)
	}
	return len(list) + len(all)
}

// absent is what is wrong with null as an element.
func absent(at *tftypes.AttributePath) (summary, detail string) {
	switch at.LastStep().(type) {
	case tftypes.ElementKeyString:
		return "A value is missing", fmt.Sprintf("%s is null.\n\nRemove it from the map, for example with { for k, v in … : k => v if v != null }.", text(at))
	case tftypes.ElementKeyInt, tftypes.ElementKeyValue:
		return "A value is missing", fmt.Sprintf("%s is null.\n\nRemove it from the list, for example with [for v in … : v if v != null].", text(at))
	}
	return "", ""
}

// uncountable is what is wrong with a number, where the attribute takes whole ones.
func uncountable(ctx context.Context, s schema, at *tftypes.AttributePath, v tftypes.Value) (summary, detail string) {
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
		return "Not a whole number", fmt.Sprintf("%s = %s: the value must be a whole number.\n\nRound it: floor(…), ceil(…).", text(at), n.Text('g', 15))
	}
	return "The number is too large", fmt.Sprintf("%s = %s is out of range.\n\nCheck the expression that produces it.", text(at), n.Text('f', 0))
}

// text is a path as a person writes it.
func text(at *tftypes.AttributePath) string {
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

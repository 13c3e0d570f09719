// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package strict

import (
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/hashicorp/terraform-plugin-go/tfprotov6"
	"github.com/hashicorp/terraform-plugin-go/tftypes"
	"github.com/zclconf/go-cty/cty"
)

// A shape describes an object, a collection of objects, or a value without nested attributes, as the typed schema has it.
type shape struct {
	// constraint is the type to which Terraform converts a configuration. Its objects have optional attributes.
	constraint cty.Type
	// fields is set for an object, and element for a collection of objects.
	fields  map[string]*shape
	element *shape
	// entry marks the element of a map.
	entry bool

	name                                               string
	required, optional, computed, sensitive, writeOnly bool
}

// objectShape returns the shape of an object with the given attributes.
func objectShape(attributes []*tfprotov6.SchemaAttribute) (*shape, error) {
	s := &shape{fields: map[string]*shape{}}
	types := map[string]cty.Type{}
	var omissible []string
	for _, a := range attributes {
		field, err := valueShape(a)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", a.Name, err)
		}
		field.name = a.Name
		field.required = a.Required
		field.optional = a.Optional
		field.computed = a.Computed
		field.sensitive = a.Sensitive
		field.writeOnly = a.WriteOnly
		s.fields[a.Name] = field
		types[a.Name] = field.constraint
		if !a.Required {
			omissible = append(omissible, a.Name)
		}
	}
	s.constraint = cty.ObjectWithOptionalAttrs(types, omissible)
	return s, nil
}

// valueShape returns the shape of an attribute's value.
func valueShape(a *tfprotov6.SchemaAttribute) (*shape, error) {
	if a.NestedType == nil {
		constraint, err := ctyType(a.Type)
		return &shape{constraint: constraint}, err
	}
	object, err := objectShape(a.NestedType.Attributes)
	if err != nil {
		return nil, err
	}
	switch a.NestedType.Nesting {
	case tfprotov6.SchemaObjectNestingModeList:
		return &shape{constraint: cty.List(object.constraint), element: object}, nil
	case tfprotov6.SchemaObjectNestingModeSet:
		return &shape{constraint: cty.Set(object.constraint), element: object}, nil
	case tfprotov6.SchemaObjectNestingModeMap:
		object.entry = true
		return &shape{constraint: cty.Map(object.constraint), element: object}, nil
	}
	return object, nil
}

// ctyType converts the type of an attribute without nested attributes.
func ctyType(t tftypes.Type) (cty.Type, error) {
	collection := func(of func(cty.Type) cty.Type, element tftypes.Type) (cty.Type, error) {
		converted, err := ctyType(element)
		return of(converted), err
	}
	switch t := t.(type) {
	case tftypes.List:
		return collection(cty.List, t.ElementType)
	case tftypes.Set:
		return collection(cty.Set, t.ElementType)
	case tftypes.Map:
		return collection(cty.Map, t.ElementType)
	case tftypes.Object:
		attributes := make(map[string]cty.Type, len(t.AttributeTypes))
		for name, attribute := range t.AttributeTypes {
			converted, err := ctyType(attribute)
			if err != nil {
				return cty.NilType, err
			}
			attributes[name] = converted
		}
		return cty.ObjectWithOptionalAttrs(attributes, sortedKeys(t.OptionalAttributes)), nil
	}
	switch {
	case t.Is(tftypes.String):
		return cty.String, nil
	case t.Is(tftypes.Number):
		return cty.Number, nil
	case t.Is(tftypes.Bool):
		return cty.Bool, nil
	case t.Is(tftypes.DynamicPseudoType):
		return cty.DynamicPseudoType, nil
	}
	return cty.NilType, fmt.Errorf("the type %s is not supported", t)
}

// typed returns the type of the shape's values.
func (s *shape) typed() cty.Type { return s.constraint.WithoutOptionalAttributesDeep() }

func (s *shape) nested() bool { return s.fields != nil || s.element != nil }

// child returns the shape of a part, or nil if there can be none with that key.
func (s *shape) child(key string) *shape {
	if s.element != nil {
		return s.element
	}
	return s.fields[key]
}

// contains reports whether a part of the shape, at any depth, satisfies the condition.
func (s *shape) contains(condition func(*shape) bool) bool {
	if s.element != nil {
		return s.element.contains(condition)
	}
	for _, field := range s.fields {
		if condition(field) || field.contains(condition) {
			return true
		}
	}
	return false
}

func isOptional(s *shape) bool  { return s.optional }
func isComputed(s *shape) bool  { return s.computed }
func isSensitive(s *shape) bool { return s.sensitive }
func isMap(s *shape) bool       { return s.constraint.IsMapType() }

// dynamic reports whether a top-level attribute is declared as dynamic.
func (s *shape) dynamic() bool { return s.contains(isOptional) }

// hasParts reports whether v is a known object, tuple or collection. It is false for cty.NilVal, which is null.
func hasParts(v cty.Value) bool { return !v.IsNull() && v.IsKnown() && v.CanIterateElements() }

// isKeyed reports whether the parts of v have names rather than positions.
func isKeyed(v cty.Value) bool { return v.Type().IsObjectType() || v.Type().IsMapType() }

// parts returns the attributes or elements of v, by name or by position. A value without parts has an empty result.
func parts(v cty.Value) map[string]cty.Value {
	all := map[string]cty.Value{}
	switch {
	case !hasParts(v):
	case isKeyed(v):
		maps.Copy(all, v.AsValueMap())
	default:
		for i, element := range v.AsValueSlice() {
			all[strconv.Itoa(i)] = element
		}
	}
	return all
}

// inOrder is the inverse of parts for a sequence.
func inOrder(all map[string]cty.Value) []cty.Value {
	elements := make([]cty.Value, len(all))
	for i := range elements {
		elements[i] = all[strconv.Itoa(i)]
	}
	return elements
}

func sortedKeys[T any](all map[string]T) []string { return slices.Sorted(maps.Keys(all)) }

// pathOf returns the path of a part of the value at the given path, in Terraform's syntax.
func (s *shape) pathOf(at, key string) string {
	switch {
	case at == "":
		return key
	case s.fields != nil:
		return at + "." + key
	case isMap(s):
		return fmt.Sprintf("%s[%q]", at, key)
	}
	return at + "[" + key + "]"
}

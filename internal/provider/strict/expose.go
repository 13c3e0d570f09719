// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package strict

import (
	"maps"
	"slices"

	"github.com/zclconf/go-cty/cty"
)

// withoutSecrets are the maps whose values are names or durations.
var withoutSecrets = []string{"resource_manager_tags", "service_ttl", "secret_env", "secret_vars"}

// exposeBlock applies expose to the dynamic attributes of a block.
func (s *shape) exposeBlock(typed, written, prior cty.Value) cty.Value {
	if typed.IsNull() {
		return typed
	}
	all, writtenParts, priorParts := parts(typed), parts(written), parts(prior)
	for name, field := range s.fields {
		if field.dynamic() {
			all[name] = field.expose(all[name], writtenParts[name], priorParts[name])
		}
	}
	return cty.ObjectVal(all)
}

// expose returns a typed value in the form that Terraform gets, in which the paths are those of the written value. prior
// is the value in the state. Either may be cty.NilVal, and the default form is that of a literal.
//
// Terraform plans again during the apply, and requires the same types. The form therefore never depends on a part that
// may be unknown, and an unknown value has no type unless its form is fixed.
func (s *shape) expose(typed, written, prior cty.Value) cty.Value {
	switch {
	case typed.IsNull() || s.fixed():
		return typed
	case !typed.IsKnown():
		return cty.DynamicVal
	case s.plainObject() && writtenAsMap(written) && s.means(written, typed):
		return written // a conditional expression can turn an object into a map
	case s.setOfObjects() && !writtenInOrder(written):
		return typed
	case s.setOfObjects():
		typed = s.ordered(typed, written)
	}
	all, writtenParts, priorParts := parts(typed), parts(written), parts(prior)
	if isMap(s) && writtenAsMap(written) {
		return typed
	}
	if s.nested() {
		for key, part := range all {
			all[key] = s.child(key).expose(part, writtenParts[key], priorParts[key])
		}
	}
	if s.entry && hasParts(written) { // a plan prints each null of a dynamic value, which is too much for every node
		maps.DeleteFunc(all, func(key string, part cty.Value) bool {
			_, isWritten := writtenParts[key]
			_, isStored := priorParts[key]
			return part.IsNull() && !isWritten && !isStored && !s.fields[key].computed
		})
	}
	if isKeyed(typed) {
		return cty.ObjectVal(all)
	}
	return cty.TupleVal(inOrder(all)) // the forms of the elements may differ
}

// ordered returns a set as a tuple, in which the written elements come first, and in their order.
func (s *shape) ordered(set, written cty.Value) cty.Value {
	stored := set.AsValueSlice()
	var all []cty.Value
	for _, element := range written.AsValueSlice() {
		converted, err := s.element.convert(element)
		if err == nil && slices.ContainsFunc(stored, converted.RawEquals) {
			all = append(all, converted)
		}
	}
	for _, element := range stored {
		if !slices.ContainsFunc(all, element.RawEquals) {
			all = append(all, element)
		}
	}
	return cty.TupleVal(all)
}

func (s *shape) setOfObjects() bool { return s.element != nil && s.constraint.IsSetType() }

// plainObject reports whether the shape is an object without defaults.
func (s *shape) plainObject() bool { return s.fields != nil && !s.contains(isComputed) }

// fixed reports whether the shape's values always have their type.
func (s *shape) fixed() bool {
	if s.entry || s.plainObject() || isMap(s) || s.contains(isMap) {
		return false
	}
	return !s.nested() || s.contains(isComputed)
}

// movesMarks reports whether a sensitive value may have another path in the exposed value than in the state. What the
// files spell out as a constant is not sensitive.
func (s *shape) movesMarks(exposed, state, written cty.Value, constants []cty.Value) bool {
	all, stateParts, writtenParts := parts(exposed), parts(state), parts(written)
	switch {
	case len(all) == 0 || slices.Contains(withoutSecrets, s.name):
		return false
	case writtenAsMap(exposed) != writtenAsMap(state), s.setOfObjects() && !exposed.RawEquals(state):
		return !hasParts(written) || !slices.ContainsFunc(constants, written.RawEquals)
	case !s.nested():
		return false
	}
	for key, part := range all {
		if s.child(key).movesMarks(part, stateParts[key], writtenParts[key], constants) {
			return true
		}
	}
	return false
}

// keepSets returns an exposed block in which each unchanged set of objects has its form in the state, unless a mark may have to
// move. Otherwise the form would depend on other attributes, whose unknown values may turn out to be unchanged during the apply.
func (s *shape) keepSets(exposed, state, written cty.Value, constants []cty.Value) cty.Value {
	if exposed.IsNull() {
		return exposed
	}
	all, stateParts, writtenParts := parts(exposed), parts(state), parts(written)
	for name, field := range s.fields {
		if !field.setOfObjects() || !hasParts(all[name]) || !hasParts(stateParts[name]) {
			continue
		}
		prior, err := field.convert(stateParts[name])
		if err == nil && field.means(all[name], prior) && !field.movesMarks(all[name], stateParts[name], writtenParts[name], constants) {
			all[name] = stateParts[name]
		}
	}
	return cty.ObjectVal(all)
}

func writtenAsMap(v cty.Value) bool { return hasParts(v) && v.Type().IsMapType() }

func writtenInOrder(v cty.Value) bool { return hasParts(v) && !isKeyed(v) && !v.Type().IsSetType() }

// means reports whether a written value converts to the typed one.
func (s *shape) means(written, typed cty.Value) bool {
	converted, err := s.convert(written)
	return err == nil && converted.RawEquals(typed)
}

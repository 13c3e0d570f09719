// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package filter

import (
	"cmp"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/mitchellh/pointerstructure"
)

// tagName is the struct tag that renames a field for filters, or hides it with "-".
const tagName = "bexpr"

// A selector is a path below the element or a variable.
type selector struct {
	from  *reflect.Value
	path  []string
	steps []step // one for each name of path
}

func newSelector(from *reflect.Value, path []string) *selector {
	return &selector{from: from, path: path, steps: make([]step, len(path))}
}

// A step is what a name means in the type that it was last applied to.
type step struct {
	of    reflect.Type
	index int           // of a field or in a list; negative if the name is neither
	key   reflect.Value // of a map; invalid unless its keys are strings
}

func resolve(t reflect.Type, name string) step {
	s := step{of: t, index: -1}
	switch t.Kind() {
	case reflect.Struct:
		for i := range t.NumField() {
			field := t.Field(i)
			if tag := field.Tag.Get(tagName); field.IsExported() && tag != "-" && cmp.Or(tag, field.Name) == name {
				s.index = i
				break
			}
		}
	case reflect.Slice, reflect.Array:
		if i, err := strconv.ParseInt(cmp.Or(name, "0"), 0, 0); err == nil {
			s.index = int(i)
		}
	case reflect.Map:
		if t.Key().Kind() == reflect.String {
			s.key = reflect.ValueOf(name).Convert(t.Key())
		}
	}
	return s
}

// child returns the field, element or entry of parent that has a name, or an invalid value.
func (s *step) child(parent reflect.Value, name string) reflect.Value {
	for parent.Kind() == reflect.Pointer {
		parent = parent.Elem()
	}
	if !parent.IsValid() {
		return parent
	}
	if t := parent.Type(); t != s.of {
		*s = resolve(t, name)
	}
	switch {
	case s.key.IsValid():
		return parent.MapIndex(s.key)
	case s.index < 0:
	case parent.Kind() == reflect.Struct:
		return parent.Field(s.index)
	case s.index < parent.Len():
		return parent.Index(s.index)
	}
	return reflect.Value{}
}

// get follows a selector. A missing map key is not an error.
func (e *evaluation) get(s *selector) (value reflect.Value, present bool, err error) {
	if err := e.spend(1); err != nil {
		return value, false, err
	}
	value, present = concrete(*s.from), true
	stored := true // the value is a part of s.from
	for i, name := range s.path {
		if child := s.steps[i].child(value, name); child.IsValid() {
			value = concrete(child)
			continue
		}
		if value.Kind() == reflect.Map {
			value = concrete(reflect.Zero(value.Type().Elem())) // the rest of the path must still be valid
			present, stored = false, false
			continue
		}
		field, size, ok := consulField(boxed(value), name)
		if !ok {
			return value, false, fmt.Errorf("error finding value in datum: %w", s.failure(i, stored))
		}
		if err := e.spend(size / jsonBytesPerStep); err != nil {
			return value, false, err
		}
		value, stored = reflect.ValueOf(field), false
	}
	return value, present, nil
}

// failure explains why the name at a position selects nothing. For a stored value, it uses the words that Consul does.
func (s *selector) failure(position int, stored bool) error {
	if stored {
		pointer := pointerstructure.Pointer{Parts: s.path, Config: pointerstructure.Config{TagName: tagName}}
		if _, err := pointer.Get(boxed(*s.from)); err != nil {
			return err
		}
	}
	return fmt.Errorf("%s has no field %q", strings.Join(s.path[:position], "."), s.path[position])
}

// concrete returns the content of an interface, which is invalid for nil, and any other value as it is.
func concrete(v reflect.Value) reflect.Value {
	if v.Kind() == reflect.Interface {
		return v.Elem()
	}
	return v
}

// boxed is like Value.Interface, but returns nil for an invalid value.
func boxed(v reflect.Value) any {
	if !v.IsValid() {
		return nil
	}
	return v.Interface()
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package textfile

import (
	"fmt"
	"strconv"
	"strings"
)

// Value is a node of a parsed document, with its position. JSON, HCL and YAML are all parsed into it.
type Value struct {
	Line, Column int
	// Is is nil, a bool, a string, a json.Number (the number as written), a List or an Object.
	Is any
	// Raw is the source of a JSON value, or the text of a YAML scalar.
	Raw []byte
}

// List and Object are in document order. An Object may repeat a key.
type (
	List   []Value
	Object []Member
)

// Member is a field of an object.
type Member struct {
	Key          string
	Line, Column int
	Value        Value
	// Written is an HCL key as written, with its quotes.
	Written string
	// Labeled marks an HCL block with a label. The label is the only key of Value.
	Labeled bool
}

// Join appends a name to the path of a field. The path of the whole document is empty.
func Join(field, name string) string {
	if field == "" {
		return name
	}
	return field + "." + name
}

// Noun names the kind of v for an error message.
func (v Value) Noun() string {
	switch v.Is.(type) {
	case nil:
		return "nothing"
	case bool:
		return "true or false"
	case string:
		return "a string"
	case List:
		return "a list"
	case Object:
		return "an object"
	}
	return "a number"
}

// CheckUniqueKeys returns an error if an object in v repeats a key.
func (v Value) CheckUniqueKeys() error { return v.once("") }

func (v Value) once(field string) error {
	switch is := v.Is.(type) {
	case List:
		for i, one := range is {
			if err := one.once(Join(field, strconv.Itoa(i))); err != nil {
				return err
			}
		}
	case Object:
		lines := map[string]int{}
		for _, m := range is {
			at := Join(field, m.Key)
			if first, twice := lines[m.Key]; twice {
				return &Error{Line: m.Line, Column: m.Column, Field: at, What: fmt.Sprintf("specified twice, first on line %d", first)}
			}
			lines[m.Key] = m.Line
			if err := m.Value.once(at); err != nil {
				return err
			}
		}
	}
	return nil
}

// Find returns the value at a path such as "stores.0.path". A list element can also be selected by its name
// field ("servers.a.address"), and a repeated key, such as an HCL block, counts as a list. If the path does not
// exist, Find returns false and the innermost value on it that does.
func (v Value) Find(field string) (_ Value, ok bool) {
	for name := range strings.SplitSeq(field, ".") {
		if v, ok = v.child(name); !ok {
			break
		}
	}
	return v, ok
}

func (v Value) child(name string) (Value, bool) {
	switch is := v.Is.(type) {
	case Object:
		var all List
		for _, m := range is {
			if m.Key == name {
				all = append(all, m.Value)
			}
		}
		if len(all) == 1 {
			return all[0], true
		}
		if len(all) > 1 {
			return Value{Line: all[0].Line, Column: all[0].Column, Is: all}, true
		}
	case List:
		if i, err := strconv.Atoi(name); err == nil && i >= 0 && i < len(is) {
			return is[i], true
		}
		for _, one := range is {
			if named, ok := one.child("name"); ok && named.Is == name {
				return one, true
			}
		}
	}
	return v, false
}

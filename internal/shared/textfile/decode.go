// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package textfile

import (
	"cmp"
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
)

// A Decoder fills Go values from a tree. A null leaves its target unchanged. New map and slice elements and
// pointer targets are initialized by their SetDefaults method, if they have one.
type Decoder struct {
	// Tag is the struct tag that holds field names. With "json", encoding/json's rules apply: names ignore case,
	// and a field without a tag has its Go name.
	Tag string
	// Scalar sets a target that is not a struct, map or list, or that unmarshals itself. It reports whether v fits.
	Scalar func(v Value, to reflect.Value) bool
	// Object, if set, is called for each object that was decoded into a struct or map.
	Object func(field string, o Object, t reflect.Type)
}

// Mismatch is a part of a tree that does not fit its target.
type Mismatch struct {
	Field string
	// Want is the type that Value does not fit. If it is nil, Key is not one of the Known field names, and Value
	// has only the position of the key.
	Want  reflect.Type
	Value Value
	Key   string
	Known []string
}

// Fill decodes tree into what v points to, and returns all mismatches in document order.
func (d Decoder) Fill(tree Value, v any) []Mismatch {
	return d.fill("", tree, reflect.ValueOf(v).Elem())
}

func (d Decoder) fill(field string, v Value, to reflect.Value) (bad []Mismatch) {
	t := to.Type()
	object, isObject := v.Is.(Object)
	list, isList := v.Is.(List)
	switch shape := shape(t); {
	case v.Is == nil:
	case shape == reflect.Pointer:
		if to.IsNil() {
			to.Set(fresh(t.Elem()).Addr())
		}
		return d.fill(field, v, to.Elem())
	case shape == reflect.Struct && isObject:
		bad = d.fillStruct(field, object, to)
	case shape == reflect.Map && isObject:
		to.Set(reflect.MakeMap(t))
		for _, m := range object {
			one := fresh(t.Elem())
			bad = append(bad, d.fill(Join(field, m.Key), m.Value, one)...)
			to.SetMapIndex(reflect.ValueOf(m.Key).Convert(t.Key()), one)
		}
	case shape == reflect.Slice && isList:
		to.Set(reflect.MakeSlice(t, len(list), len(list)))
		for i, one := range list {
			to.Index(i).Set(fresh(t.Elem()))
			bad = append(bad, d.fill(Join(field, strconv.Itoa(i)), one, to.Index(i))...)
		}
	case shape != scalar || !d.Scalar(v, to):
		return []Mismatch{{Field: field, Value: v, Want: t}}
	}
	if isObject && d.Object != nil {
		d.Object(field, object, t)
	}
	return bad
}

func (d Decoder) fillStruct(field string, o Object, to reflect.Value) (bad []Mismatch) {
	names, fields := Fields(to.Type(), d.Tag)
	for _, m := range o {
		i := slices.Index(names, m.Key)
		if i < 0 && d.Tag == "json" {
			i = slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, m.Key) })
		}
		if at := Join(field, m.Key); i < 0 {
			bad = append(bad, Mismatch{Field: at, Value: Value{Line: m.Line, Column: m.Column}, Key: m.Key, Known: names})
		} else {
			bad = append(bad, d.fill(at, m.Value, to.FieldByIndex(fields[names[i]].Index))...)
		}
	}
	return bad
}

// Fields returns the fields of a struct by their names in a tag, including those of embedded structs.
func Fields(t reflect.Type, tag string) (names []string, fields map[string]reflect.StructField) {
	fields = map[string]reflect.StructField{}
	for _, f := range reflect.VisibleFields(t) {
		name, _, _ := strings.Cut(f.Tag.Get(tag), ",")
		if tag == "json" && !f.Anonymous {
			name = cmp.Or(name, f.Name)
		}
		if f.IsExported() && name != "" && name != "-" {
			fields[name], names = f, append(names, name)
		}
	}
	return names, fields
}

// scalar is the shape of the types that Decoder.Scalar sets.
const scalar = reflect.Invalid

// shape returns Pointer, Struct, Map, Slice or scalar.
func shape(t reflect.Type) reflect.Kind {
	switch k := t.Kind(); {
	case unmarshals(t), k == reflect.Slice && t.Elem().Kind() == reflect.Uint8: // JSON has bytes as a string
	case k == reflect.Pointer, k == reflect.Struct, k == reflect.Map, k == reflect.Slice:
		return k
	}
	return scalar
}

func unmarshals(t reflect.Type) bool {
	p := reflect.PointerTo(t)
	return p.Implements(reflect.TypeFor[json.Unmarshaler]()) || p.Implements(reflect.TypeFor[encoding.TextUnmarshaler]())
}

func fresh(t reflect.Type) reflect.Value {
	p := reflect.New(t)
	if d, ok := p.Interface().(interface{ SetDefaults() }); ok {
		d.SetDefaults()
	}
	return p.Elem()
}

// Decode is json.Unmarshal that also rejects unknown and repeated fields, and reports positions. It returns the tree.
func Decode(text []byte, v any) (Value, error) {
	tree, err := ParseJSON(text)
	if err == nil {
		err = tree.CheckUniqueKeys()
	}
	if err != nil {
		return tree, err
	}
	d := Decoder{Tag: "json", Scalar: func(v Value, to reflect.Value) bool { return json.Unmarshal(v.Raw, to.Addr().Interface()) == nil }}
	bad := d.Fill(tree, reflect.New(reflect.TypeOf(v).Elem()).Interface()) // a dry run for errors; json.Unmarshal fills v below
	if len(bad) == 0 {
		return tree, json.Unmarshal(text, v)
	}
	m := bad[0]
	e := &Error{Line: m.Value.Line, Column: m.Value.Column, Field: m.Field}
	switch near := nearest.Of(m.Key, m.Known); {
	case near != "":
		e.What = "unknown field: did you mean " + near + "?"
	case m.Want == nil:
		e.What = "unknown field: valid fields are " + strings.Join(m.Known, ", ")
	case unmarshals(m.Want):
		e.What = "unexpected input"
	default:
		e.What = "this is " + m.Value.Noun() + ", but must be " + Kind(m.Want)
	}
	return tree, e
}

// Kind describes the values of a type for an error message.
func Kind(t reflect.Type) string {
	switch t.Kind() {
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "a string in double quotes"
	case reflect.Struct, reflect.Map:
		return "an object: {…}"
	case reflect.Slice:
		if t.Elem().Kind() == reflect.Uint8 {
			return "a base64 string"
		}
		return "a list: […]"
	case reflect.Float32, reflect.Float64:
		return "a number"
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return "a non-negative whole number without quotes"
	}
	return "a whole number without quotes"
}

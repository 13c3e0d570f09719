// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package servicedef

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/go-viper/mapstructure/v2"
)

// EmptyJSON reports whether a value consists only of zero values, such as {"Expose": {}}.
func EmptyJSON(b json.RawMessage) bool {
	var v any
	return len(b) == 0 || json.Unmarshal(b, &v) == nil && isEmpty(v)
}

func isEmpty(v any) bool {
	switch v := v.(type) {
	case map[string]any:
		return isEmpty(slices.Collect(maps.Values(v)))
	case []any:
		return !slices.ContainsFunc(v, func(e any) bool { return !isEmpty(e) })
	}
	return v == nil || v == "" || v == false || v == 0.0 || v == json.Number("0")
}

// The fields that only responses have. A client may read a service or check, change it, and send all of it back.
var (
	echoedOfService = map[origin][]string{inRequest: {"Service", "Datacenter", "ContentHash", "CreateIndex", "ModifyIndex"}}
	echoedOfCheck   = map[origin][]string{inRequest: {
		"Node", "Output", "ServiceName", "ServiceTags", "Type", "ExposedPort", "Definition", "CreateIndex", "ModifyIndex", "StatusChangedAt",
	}}
)

// decode is json.Unmarshal for the field names and blocks of definitions.
// It skips the ignored fields of the outermost object.
func decode(b []byte, into any, ignored ...string) error {
	if err := decodeStrictly(b, into, ignored); err != nil {
		return fmt.Errorf("Request decode failed: %w", err) //nolint:staticcheck // Consul's text
	}
	return nil
}

func decodeStrictly(b []byte, into any, ignored []string) error {
	var tree any
	in := json.NewDecoder(bytes.NewReader(b))
	in.UseNumber()
	if err := in.Decode(&tree); err != nil {
		return err
	}
	if in.More() {
		return errors.New("there is more than one JSON value")
	}
	var seen mapstructure.Metadata
	d, err := mapstructure.NewDecoder(&mapstructure.DecoderConfig{
		Result: into, Metadata: &seen, Squash: true, DecodeHook: mapstructure.DecodeHookFuncType(reshape),
		MatchName: func(key, field string) bool { return strings.EqualFold(strings.ReplaceAll(key, "_", ""), field) },
	})
	if err != nil {
		return err
	}
	if err := d.Decode(tree); err != nil {
		if first, ok := errors.AsType[*mapstructure.DecodeError](err); ok {
			return first
		}
		return err
	}
	seen.Unused = slices.DeleteFunc(seen.Unused, func(name string) bool { return slices.Contains(ignored, name) })
	if len(seen.Unused) > 0 {
		return fmt.Errorf("unknown field %.100q", slices.Min(seen.Unused))
	}
	return nil
}

// reshape parses durations, and converts between an object and the list of objects that HCL makes of blocks.
func reshape(_, to reflect.Type, value any) (any, error) {
	switch v := value.(type) {
	case string:
		if to == reflect.TypeFor[Duration]() {
			var d Duration
			err := d.UnmarshalText([]byte(v))
			return d, err
		}
	case json.Number:
		if to == reflect.TypeFor[Duration]() {
			var d Duration
			err := d.UnmarshalJSON([]byte(v))
			return d, err
		}
		if whole, fraction, ok := strings.Cut(string(v), "."); ok && strings.Trim(fraction, "0") == "" { // as templates write 80.0
			return json.Number(whole), nil
		}
	case map[string]any:
		if to.Kind() == reflect.Slice && to.Elem().Kind() == reflect.Struct {
			return []any{v}, nil
		}
		if to.Kind() == reflect.Struct {
			dropOtherSpellings(v)
		}
	case []any:
		if to.Kind() == reflect.Struct || to.Kind() == reflect.Map {
			return merge(v)
		}
	}
	return value, nil
}

// dropOtherSpellings keeps one spelling of each field, and prefers one that has a value.
func dropOtherSpellings(fields map[string]any) {
	kept := make(map[string]string, len(fields))
	for _, name := range slices.Sorted(maps.Keys(fields)) {
		folded := strings.ToLower(strings.ReplaceAll(name, "_", ""))
		other, twice := kept[folded]
		if twice && !isEmpty(fields[other]) {
			delete(fields, name)
			continue
		}
		if twice {
			delete(fields, other)
		}
		kept[folded] = name
	}
}

func merge(blocks []any) (map[string]any, error) {
	all := map[string]any{}
	for _, block := range blocks {
		fields, ok := block.(map[string]any)
		if !ok {
			return nil, errors.New("expected an object, got a list")
		}
		for name, v := range fields {
			if _, twice := all[name]; twice {
				return nil, fmt.Errorf("%.100q is set twice", name)
			}
			all[name] = v
		}
	}
	return all, nil
}

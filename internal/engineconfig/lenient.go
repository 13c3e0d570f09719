// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"maps"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has what lets a node start with a file that Consul accepts.

// omit warns that a key is ignored because of its value.
func (c *Config) omit(key, why string) {
	c.Warnings = append(c.Warnings, key+" is ignored: "+why)
	c.ignore(why, key)
}

// omitTooSmall unsets the keys that are below the column least. Later steps refuse a malformed value, as Consul does.
func (f *File) omitTooSmall(c *Config) {
	for _, r := range table().rows {
		if r.least == "" {
			continue
		}
		field := r.field(f)
		omitted := false
		switch value := field.Interface().(type) {
		case int:
			least, _ := strconv.Atoi(r.least) // a constant
			omitted = value < least
		case string:
			omitted = shorter(value, r.least)
		case map[string]string:
			before := len(value)
			maps.DeleteFunc(value, func(_, duration string) bool { return shorter(duration, r.least) })
			if len(value) < before {
				c.Warnings = append(c.Warnings, r.name+": ignoring the values below "+r.least)
			}
		}
		if omitted {
			field.SetZero()
			c.omit(r.name, "it is less than "+r.least+", so the default applies")
		}
	}
}

func shorter(duration, least string) bool {
	d, err := time.ParseDuration(duration)
	limit, _ := time.ParseDuration(least) // a constant
	return err == nil && d < limit
}

// foldNames converts the names of known keys to lower case, because Consul ignores their case. Security keys and definitions
// are always decoded that way.
func foldNames(prefix string, block map[string]any) {
	for _, name := range slices.Sorted(maps.Keys(block)) {
		lower := strings.ToLower(name)
		r := table().member(prefix, lower)
		if isSecurityKey(prefix+lower) || r == noRow && table().current[prefix+lower] == "" {
			continue
		}
		value := block[name]
		if _, taken := block[lower]; !taken {
			block[lower] = value
			delete(block, name)
		}
		if inner, _ := blocksOf(value); !r.isWhole() {
			for _, b := range inner {
				foldNames(r.name+".", b)
			}
		}
	}
}

// fits reports whether a value has the type of its key. Only a string is a string, so that false does not name a file.
func fits(r *row, value any) bool {
	if _, text := value.(string); r.kind() == reflect.String {
		return text || value == nil
	}
	_, err := convert(reflect.New(r.typ).Elem(), value)
	return err == nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package lifecycle reads the tags "since", "reload" and "hashed" of options.Options. It decides which binaries support an
// option, whether a change restarts the engine, and whether the option is part of the configuration's hash.
package lifecycle

import (
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// An Option is the lifecycle of one key or block.
type Option struct {
	// Key is the path of the option, such as limits.memory. It does not name the elements of lists.
	Key string
	// Since is the release that adds the option, or 0 if the previous release has it.
	Since build.Release
	// Reloadable is set if a change needs no restart.
	Reloadable bool
	// Hashed is set if the option is part of the configuration's hash. All releases must compute the same hash, so an option
	// that once needed a restart stays in it.
	Hashed bool

	index  []int // for reflect.Value.FieldByIndex; nil inside a list
	isList bool  // of blocks
}

// A Table lists the options of the struct T. A block comes before its keys.
type Table[T any] []Option

// Of returns the table of T. A malformed tag counts as missing, so the tests of T must reject it.
func Of[T any]() Table[T] { return keysOf(Option{}, reflect.TypeFor[T](), false) }

// keysOf returns the options in a block of type t, at any depth.
func keysOf(block Option, t reflect.Type, inList bool) []Option {
	var all []Option
	for field := range t.Fields() {
		since, _ := strconv.Atoi(field.Tag.Get("since")) // see Of
		o := Option{
			Key:        strings.TrimPrefix(block.Key+"."+field.Tag.Get("tfsdk"), "."),
			Since:      max(block.Since, build.Release(since)),
			Reloadable: block.Reloadable || field.Tag.Get("reload") == "true",
			isList:     field.Type.Kind() == reflect.Slice && field.Type.Elem().Kind() == reflect.Struct,
		}
		o.Hashed = !o.Reloadable || field.Tag.Get("hashed") == "true" || block.Reloadable && block.Hashed
		if !inList {
			o.index = slices.Concat(block.index, field.Index)
		}
		all = append(all, o)
		switch {
		case o.isList:
			all = append(all, keysOf(o, field.Type.Elem(), true)...)
		case field.Type.Kind() == reflect.Struct:
			all = append(all, keysOf(o, field.Type, inList)...)
		}
	}
	return all
}

// Find returns the innermost option that contains an attribute of a node spec. Unlike a key, an attribute also names the
// elements of lists and maps, as in log_sinks.audit.type and node_meta.rack.
func (t Table[T]) Find(attribute string) (innermost Option, found bool) {
	prefix := ""
	for attribute != "" {
		name, rest, _ := strings.Cut(attribute, ".")
		key := prefix + name
		i := slices.IndexFunc(t, func(o Option) bool { return o.Key == key })
		if i < 0 {
			break
		}
		innermost, found = t[i], true
		if innermost.isList {
			_, rest, _ = strings.Cut(rest, ".")
		}
		prefix, attribute = key+".", rest
	}
	return innermost, found
}

// OnlyHashed returns a copy of options in which those that are not Hashed are unset. A list is kept or unset as a whole.
func (t Table[T]) OnlyHashed(options T) T {
	fields := reflect.ValueOf(&options).Elem()
	for _, o := range t {
		if !o.Hashed && o.index != nil {
			fields.FieldByIndex(o.index).SetZero()
		}
	}
	return options
}

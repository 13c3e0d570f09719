// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lifecycle"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/textfile"
)

// This file derives configuration keys from options.Options. Some options also have a field in File, which takes
// precedence. Every other option is plain: it passes through File.Options and Config.Options to node.Config.Options, and
// is decoded, validated, hashed and reported without any code of its own.

// An option is a field of options.Options or of one of its blocks.
type option struct {
	key   string // its path, such as limits.memory
	index []int  // for reflect.Value.FieldByIndex
	field reflect.StructField
}

var (
	// allOptions lists every option. A block comes before the keys in it.
	allOptions = sync.OnceValue(func() []option { return optionsOf(reflect.TypeFor[options.Options](), "", nil) })
	// plainOptions are the options that the engine reads and File has no field for.
	plainOptions = sync.OnceValue(func() []option {
		fileKeys := fieldKeys(reflect.TypeFor[File](), "")
		return slices.DeleteFunc(slices.Clone(allOptions()), func(o option) bool {
			return o.field.Tag.Get("on") == "agent" || slices.ContainsFunc(fileKeys, func(key string) bool {
				return isWithin(key, o.key) || isWithin(o.key, key)
			})
		})
	})

	optionLifecycles = sync.OnceValue(lifecycle.Of[options.Options])
)

// fieldKeys returns the keys of a type's fields, nested under the given key.
func fieldKeys(t reflect.Type, key string) (all []string) {
	for t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice {
		t = t.Elem()
	}
	if t.Kind() != reflect.Struct {
		return []string{key}
	}
	if key != "" {
		key += "."
	}
	names, fields := textfile.Fields(t, "json")
	for _, name := range names {
		all = append(all, fieldKeys(fields[name].Type, key+name)...)
	}
	return all
}

// isWithin reports whether key is block or a key in it. Neither may have indexes. Unlike overlap, it does not allocate,
// which matters because every engine calls it thousands of times as it starts.
func isWithin(key, block string) bool {
	rest, ok := strings.CutPrefix(key, block)
	return ok && (rest == "" || rest[0] == '.')
}

func optionsOf(t reflect.Type, prefix string, index []int) (all []option) {
	for field := range t.Fields() {
		o := option{key: prefix + field.Tag.Get("tfsdk"), index: slices.Concat(index, field.Index), field: field}
		all = append(all, o)
		if field.Type.Kind() == reflect.Struct && field.Tag.Get("on") != "agent" {
			all = append(all, optionsOf(field.Type, o.key+".", o.index)...)
		}
	}
	return all
}

// copyPlainOptions copies the plain options, and leaves the destination's other options unchanged.
func copyPlainOptions(to *options.Options, from options.Options) {
	for _, o := range plainOptions() {
		reflect.ValueOf(to).Elem().FieldByIndex(o.index).Set(reflect.ValueOf(from).FieldByIndex(o.index))
	}
}

// movePlainOptions moves the plain options from one tree of keys to another.
func movePlainOptions(to, from map[string]any) {
	for _, o := range plainOptions() {
		moveKey(to, from, o.key)
	}
}

func moveKey(to, from map[string]any, key string) {
	name, rest, nested := strings.Cut(key, ".")
	if block, ok := from[name].(map[string]any); nested && ok {
		target, ok := to[name].(map[string]any)
		if !ok {
			target = map[string]any{}
		}
		if moveKey(target, block, rest); len(target) > 0 {
			to[name] = target
		}
	} else if value, ok := from[name]; !nested && ok {
		to[name] = value
		delete(from, name)
	}
}

// setOptions sets the keys of all options that the engine reads.
func (f *File) setOptions(o options.Options) {
	if err := recode(f, o); err != nil {
		panic(fmt.Sprintf("config: an option does not have the type of its key: %v", err)) // a test sets all options
	}
	copyPlainOptions(&f.Options, o)
}

// marshalWithOptions encodes keys, and adds the plain options that are set in o.
func marshalWithOptions(keys any, o options.Options) ([]byte, error) {
	if reflect.ValueOf(o).IsZero() {
		return json.Marshal(keys) // keeps the order of the keys, so that an upgrade does not change the file
	}
	var tree, options map[string]any
	if err := recode(&tree, keys); err != nil {
		return nil, err
	}
	if err := recode(&options, o); err != nil {
		return nil, err
	}
	movePlainOptions(tree, options)
	return json.Marshal(tree)
}

// recode decodes the JSON form of from into to.
func recode(to, from any) error {
	b, err := json.Marshal(from)
	if err != nil {
		return err
	}
	return json.Unmarshal(b, to)
}

// applyOptions copies the plain options to c, and validates all options that c has.
func (f *File) applyOptions(c *Config) error {
	o := f.Options
	if c.Client != nil {
		o = o.ForClient()
	}
	if o.TLSMinVersion != "TLSv1_2" && o.TLSMinVersion != "TLSv1_3" {
		o.TLSMinVersion = "" // a file has more spellings than a spec, and tlsProtocol checks them
	}
	copyPlainOptions(&c.Options, o)
	c.omitInvalidOptions()
	if c.LogFile == "" {
		c.ignore("log_file is not set", "log_rotate_bytes", "log_rotate_duration", "log_rotate_max_files")
	}
	if t := &c.Telemetry; !isTrue(t.DisableHostname) && t.StatsdAddress+t.StatsiteAddress == "" {
		c.ignore("only the runtime gauges of the JSON format have the host name", "telemetry.disable_hostname")
	}
	if problems := c.Problems(); len(problems) > 0 {
		return f.withConfigKeys(problems[0])
	}
	return nil
}

// omitInvalid reports whether options are invalid, and warns that they are ignored.
func (c *Config) omitInvalid(o options.Options) bool {
	problems := o.Problems()
	for _, p := range problems {
		c.Warnings = append(c.Warnings, p.Why+", so it is ignored")
		c.ignore(p.Why, p.Field)
	}
	return len(problems) > 0
}

// omitInvalidOptions removes the invalid values of check_update_interval, log_rotate_duration, telemetry and
// http_config.response_headers, with a warning. These keys only shape what a node emits, and Consul starts with most such values.
func (c *Config) omitInvalidOptions() {
	invalid := c.omitInvalid
	if invalid(options.Options{LogRotateDuration: c.LogRotateDuration}) {
		c.LogRotateDuration = ""
	}
	if invalid(options.Options{CheckUpdateInterval: c.CheckUpdateInterval}) {
		c.CheckUpdateInterval = ""
	}
	t := &c.Telemetry
	if invalid(options.Options{Telemetry: options.Telemetry{MetricsPrefix: t.MetricsPrefix}}) {
		t.MetricsPrefix = ""
	}
	if invalid(options.Options{Telemetry: options.Telemetry{StatsdAddress: t.StatsdAddress}}) {
		t.StatsdAddress = ""
	}
	if invalid(options.Options{Telemetry: options.Telemetry{StatsiteAddress: t.StatsiteAddress}}) {
		t.StatsiteAddress = ""
	}
	if invalid(options.Options{Telemetry: options.Telemetry{DogstatsdAddr: t.DogstatsdAddr}}) {
		t.DogstatsdAddr = ""
	}
	t.DogstatsdTags = slices.DeleteFunc(slices.Clone(t.DogstatsdTags), func(tag string) bool {
		return invalid(options.Options{Telemetry: options.Telemetry{DogstatsdTags: []string{tag}}})
	})
	t.PrefixFilter = slices.DeleteFunc(slices.Clone(t.PrefixFilter), func(rule string) bool {
		return invalid(options.Options{Telemetry: options.Telemetry{PrefixFilter: []string{rule}}})
	})
	headers := maps.Clone(c.HTTPConfig.ResponseHeaders)
	for _, name := range slices.Sorted(maps.Keys(headers)) {
		if invalid(options.Options{HTTPConfig: options.HTTPConfig{ResponseHeaders: map[string]string{name: headers[name]}}}) {
			delete(headers, name)
		}
	}
	c.HTTPConfig.ResponseHeaders = headers
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// ignore records why keys that this package knows have no effect in c. It does not matter whether they are set.
func (c *Config) ignore(why string, keys ...string) {
	if c.Ignored == nil {
		c.Ignored = map[string]string{}
	}
	for _, key := range keys {
		c.Ignored[key] = why
	}
}

// whyIgnored returns the reason that ignore recorded for a key, or for the innermost block that contains it.
func (c *Config) whyIgnored(key string) string {
	for _, name := range slices.Backward(slices.Sorted(maps.Keys(c.Ignored))) {
		if key == name || strings.HasPrefix(key, name+".") {
			return c.Ignored[name]
		}
	}
	return ""
}

// Reasons why a key is ignored.
const (
	notKnown     = "unknown key" // neither Holdfast nor Consul has it
	notSupported = "Holdfast does not have this option of Consul"
	wrongType    = "the value has the wrong type"
	// The engine logs no warning for these two.
	alwaysSo      = "it is not needed: the engine behaves this way without it"
	usedByServers = "it is not needed: only servers use it"
)

// whyUnknown returns why a key that was not decoded into a field of File is ignored.
func (f *File) whyUnknown(key, value string) string {
	always := table().row(key).always
	if (always != "" && value == always) || (key == "primary_datacenter" && strings.EqualFold(value, f.Datacenter)) {
		return alwaysSo
	}
	r := table().row(key)
	if r.tolerant {
		return wrongType
	}
	if table().row(blockOf(key)).guard != protects { // there, a key that only starts like a known one is a misspelling
		r = table().covering(key, func(r *row) bool { return r.unsupported != "" })
	}
	return cmp.Or(r.unsupported, notKnown)
}

// RefuseUnknown refuses the keys that neither Holdfast nor Consul has.
func (r *Report) RefuseUnknown() {
	for i := range r.Keys {
		if k := &r.Keys[i]; k.Verdict == Ignored && strings.HasPrefix(k.Reason, notKnown) {
			k.Verdict = Refused
			r.Valid = false
		}
	}
}

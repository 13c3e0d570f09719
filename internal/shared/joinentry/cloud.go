// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package joinentry

import (
	"fmt"
	"slices"
	"strings"
)

// A Selector describes the machines that a cloud entry selects. Exactly one field is set.
type Selector struct {
	AWS   *AWS
	Azure *Azure
	GCE   *GCE
}

// A Tag is a key with a value on a machine. Compute Engine calls it a label.
type Tag struct{ Key, Value string }

// ParseSelector parses an entry for which IsCloud is true. Its errors are those of Check.
func ParseSelector(entry string) (Selector, error) {
	cloud, err := parseCloud(entry)
	return cloud.selector, err
}

// A provider is a cloud whose machines can be listed. Its options are those of Consul's cloud auto-join.
type provider struct {
	// public and secret are the keys of its options. The value of a secret option is never shown.
	public, secret []string
	// parse makes no request. Its errors contain no value: see Check.
	parse func(values map[string]string) (Selector, error)
}

var providers = map[string]provider{
	"aws": {
		public: []string{"tag_key", "tag_value", "region", "addr_type", "service", "ecs_cluster", "ecs_family", "endpoint"},
		secret: []string{"access_key_id", "secret_access_key", "session_token"},
		parse:  parseAWS,
	},
	"azure": {
		public: []string{"tag_name", "tag_value", "resource_group", "vm_scale_set", "subscription_id", "tenant_id", "client_id", "endpoint"},
		secret: []string{"secret_access_key"},
		parse:  parseAzure,
	},
	"gce": {
		public: []string{"label_key", "label_value", "label", "tag_value", "project_name", "zone_pattern", "credentials_file", "endpoint"},
		parse:  parseGCE,
	},
}

// A cloudEntry is an entry with provider=.
type cloudEntry struct {
	name     string
	provider provider
	options  []option
	selector Selector
}

func parseCloud(entry string) (cloudEntry, error) {
	options, err := parseOptions(entry)
	if err != nil {
		return cloudEntry{}, err
	}
	values := map[string]string{}
	for _, o := range options {
		values[o.key] = o.value
	}
	name := values["provider"]
	if name == "" {
		return cloudEntry{}, errNotAddress
	}
	chosen, ok := providers[name]
	if !ok {
		return cloudEntry{}, fmt.Errorf("provider=%s is not supported: use aws, azure or gce, or a DNS name", name)
	}
	for i, o := range options {
		// Without its separator, a secret option would become part of a value that is shown, and sent as a filter.
		if len(chosen.secret) > 0 && slices.Contains(chosen.public, o.key) && !o.quoted && strings.Contains(o.value, "=") {
			return cloudEntry{}, fmt.Errorf("option %d has a second \"=\": separate the options with spaces, or put the value in double quotes", i+1)
		}
	}
	parsed, err := chosen.parse(values)
	return cloudEntry{name: name, provider: chosen, options: options, selector: parsed}, err
}

func (e cloudEntry) isPublic(o option) bool {
	return o.key == "provider" || slices.Contains(e.provider.public, o.key)
}

func (e cloudEntry) isSecret(o option) bool { return slices.Contains(e.provider.secret, o.key) }

// shown returns the entry without its secrets. An unknown option may be a misspelled secret, or part of one.
func (e cloudEntry) shown() string {
	var words []string
	for _, o := range e.options {
		switch {
		case e.isSecret(o), o.key == "endpoint" && strings.Contains(o.value, "@"): // a URL can have a password
			words = append(words, o.key+"=hidden")
		case e.isPublic(o):
			words = append(words, o.text)
		default:
			words = append(words, "unknown=hidden")
		}
	}
	return strings.Join(words, " ")
}

// warnings describes the options that have no effect, by their position.
func (e cloudEntry) warnings() []string {
	var all []string
	known := strings.Join(slices.Concat(e.provider.public, e.provider.secret), ", ")
	for i, o := range e.options {
		switch {
		case !e.isPublic(o) && !e.isSecret(o):
			all = append(all, fmt.Sprintf("option %d is unknown and ignored; provider=%s has %s", i+1, e.name, known))
		case choices[o.key] != nil && !slices.Contains(choices[o.key], o.value):
			all = append(all, fmt.Sprintf("%s is none of %s, so the first is used", o.key, strings.Join(choices[o.key], ", ")))
		}
	}
	return all
}

// choices has the values of the options that select among a few. As in Consul, any other value means the first.
var choices = map[string][]string{
	"addr_type": {string(PrivateV4), string(PublicV4), string(PublicV6)},
	"service":   {"ec2", "ecs"},
}

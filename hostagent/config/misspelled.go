// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package config

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
)

// protectingKeys are the blocks and keys that protect data or restrict access, besides the securityGroups. If one of
// them is misspelled, the engine silently runs without that protection.
var protectingKeys = []string{
	"backup", "limits", "unix_sockets", "other_datacenters", "certs_dir", "ca_file", "cert_file", "key_file", "http_hosts",
}

// misspelledKeys fills in Misspelled.
func (f *File) misspelledKeys(c *Config) {
	for _, key := range f.UnknownKeys {
		key = withoutIndexes(key)
		block, _, _ := strings.Cut(key, ".")
		protects := func(name string) bool { return slices.Contains(protectingKeys, name) || inGroup(name, securityGroups) }
		if f.whyUnknown(key, "") == notKnown && (protects(block) || protects(meant(block))) {
			c.misspelled(key)
		}
	}
}

func (c *Config) misspelled(key string) {
	if !slices.ContainsFunc(c.Misspelled, func(u Unenforced) bool { return u.Key == key }) {
		c.Misspelled = append(c.Misspelled, Unenforced{key, "the key is unknown, and may be meant to protect data or restrict access", correctSpelling(key)})
	}
}

// correctSpelling returns the remedy for an unknown security key.
func correctSpelling(key string) string {
	if near := meant(key); near != "" {
		return "Replace it with " + key[:strings.LastIndexByte(key, '.')+1] + near + ", or remove it"
	}
	return "Check the spelling of the key, or remove it"
}

// meant returns the name that the user probably meant by an unknown key: the most similar known name in the same block.
// It returns the empty string if no name is similar.
func meant(key string) string {
	key = withoutIndexes(key)
	block := key[:strings.LastIndexByte(key, '.')+1]
	var names []string
	for _, known := range slices.Concat(effectiveKeys(), slices.Sorted(maps.Keys(aliases())), otherKeysOfConsul) {
		if rest, ok := strings.CutPrefix(known, block); ok {
			name, _, _ := strings.Cut(rest, ".")
			names = append(names, name)
		}
	}
	if name := key[len(block):]; !slices.Contains(names, name) {
		return nearest.Of(name, names)
	}
	return ""
}

// otherKeysOfConsul are names to suggest besides the effectiveKeys and their aliases.
var otherKeysOfConsul = slices.Concat(satisfiedKeys, ignoredKeys, ignoredLimits, auditKeys, []string{
	"acl.token_ttl", "acl.policy_ttl", "acl.role_ttl", "auto_config.enabled", "ca_path", "serf_lan_allowed_cidrs",
})

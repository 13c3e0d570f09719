// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/nearest"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// misspelledKeys fills in Misspelled.
func (f *File) misspelledKeys(c *Config) {
	for _, key := range f.UnknownKeys {
		key = withoutIndexes(key)
		block, _, _ := strings.Cut(key, ".")
		if f.whyUnknown(key, "") == notKnown && (isGuarded(block) || isGuarded(meant(block))) {
			c.misspelled(key)
		}
	}
}

// CheckSpelling returns an error if the configuration has misspelled security keys, with which no node may run.
func (c *Config) CheckSpelling() error {
	if len(c.Misspelled) == 0 {
		return nil
	}
	var why, next []string
	for _, u := range c.Misspelled {
		why = append(why, u.Key+": "+u.Why)
		next = append(next, u.Key+": "+u.Next+".")
	}
	return &problem.Cause{What: "the configuration is refused", Why: strings.Join(why, "; "), Next: strings.Join(next, " "), Field: c.Misspelled[0].Key}
}

// isGuarded reports whether a top-level key protects data or restricts access.
func isGuarded(name string) bool {
	return table().row(name).guard == protects || hasGuard(name, restricts)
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
	for _, known := range table().suggested {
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/keylist"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// A KeyFilter selects the keys under a prefix that an identity may read. The zero value hides nothing.
type KeyFilter struct {
	prefix string
	id     *Identity // nil if it may read every key with the prefix, so that such a list evaluates no rules
}

// FilterKeys authorizes a list of the keys with a prefix, and returns its filter. Every path that serves lists starts here.
// The filter is valid even if the list is denied.
func FilterKeys(id *Identity, prefix string) (KeyFilter, error) {
	f := KeyFilter{prefix: prefix}
	if !id.MayAll(aclrules.Key, prefix, aclrules.Read) {
		f.id = id
	}
	return f, id.CheckList(prefix)
}

// Restricts reports whether the filter can hide a key.
func (f KeyFilter) Restricts() bool { return f.id != nil }

// Allows reports whether a key with the filter's prefix is readable.
func (f KeyFilter) Allows(key string) bool { return f.id.May(aclrules.Key, key, aclrules.Read) }

// AllowsAll reports whether every possible key in a folder below the filter's prefix is readable.
func (f KeyFilter) AllowsAll(folder string) bool {
	return f.id.MayAll(aclrules.Key, folder, aclrules.Read)
}

// AllowsSome reports whether at least one possible key in such a folder is readable.
func (f KeyFilter) AllowsSome(folder string) bool { return f.id.MayReadSomeKey(folder) }

// Fingerprint identifies the filter's rules. Lists of one prefix with equal fingerprints have the same keys, so they can be
// shared. It is empty if the filter hides nothing.
func (f KeyFilter) Fingerprint() string {
	if !f.Restricts() {
		return ""
	}
	return f.id.Fingerprint(aclrules.Key)
}

// Listing starts a list of the readable keys.
func (f KeyFilter) Listing(separator string) keylist.Listing {
	l := keylist.Listing{Prefix: f.prefix, Separator: separator}
	if f.Restricts() {
		l.Readable = f.Allows
	}
	return l
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

// MayReadSomeKey reports whether the identity may read at least one key that starts with prefix, whether or not it exists.
func (i *Identity) MayReadSomeKey(prefix string) bool {
	if i == nil || i.manages {
		return true
	}
	rules, key := i.rules.folded[Key], []byte(prefix) // keys are case-sensitive, so folding does not change their rules
	_, base, ok := rules.prefix.Root().LongestPrefix(key)
	if !ok {
		base = i.defaultAccess(Key)
	}
	some := base >= Read
	grants := func(_ []byte, is Access) bool { some = is >= Read; return some }
	if !some {
		rules.prefix.Root().WalkPrefix(key, grants)
	}
	if !some {
		rules.exact.Root().WalkPrefix(key, grants)
	}
	return some
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// MayReadSomeKey reports whether the identity may read at least one key that starts with prefix, whether or not it exists.
func (i *Identity) MayReadSomeKey(prefix string) bool {
	if i == nil || i.manages {
		return true
	}
	rules, key := i.rules.folded[aclrules.Key], []byte(prefix) // keys are case-sensitive, so folding does not change their rules
	_, base, ok := rules.prefix.Root().LongestPrefix(key)
	if !ok {
		base = i.defaultAccess(aclrules.Key)
	}
	some := base >= aclrules.Read
	grants := func(_ []byte, is aclrules.Access) bool { some = is >= aclrules.Read; return some }
	if !some {
		rules.prefix.Root().WalkPrefix(key, grants)
	}
	if !some {
		rules.exact.Root().WalkPrefix(key, grants)
	}
	return some
}

// HiddenKeys returns, in order, the ranges of the keys with a prefix that the identity may not read. If the names of the rules
// below the prefix exceed maxBytes, it returns no range, unless the whole prefix is hidden.
func (i *Identity) HiddenKeys(prefix string, maxBytes int) []kv.KeyRange {
	switch {
	case i == nil || i.manages:
		return nil
	case !i.MayReadSomeKey(prefix):
		return []kv.KeyRange{{}}
	}
	edges := []string{prefix} // the same rule applies to all keys between two edges
	rules := i.rules.folded[aclrules.Key]
	rules.prefix.Root().WalkPrefix([]byte(prefix), func(name []byte, _ aclrules.Access) bool {
		edges = append(edges, string(name))
		if end, ok := PastPrefix(string(name)); ok {
			edges = append(edges, end)
		}
		maxBytes -= len(name) + 1
		return maxBytes < 0
	})
	rules.exact.Root().WalkPrefix([]byte(prefix), func(name []byte, _ aclrules.Access) bool {
		edges = append(edges, string(name), string(name)+"\x00")
		maxBytes -= len(name) + 1
		return maxBytes < 0
	})
	if maxBytes < 0 {
		return nil
	}
	slices.Sort(edges)
	var hidden []kv.KeyRange
	inside := false
	for _, edge := range slices.Compact(edges) {
		switch readable := i.May(aclrules.Key, edge, aclrules.Read); {
		case inside && readable:
			hidden[len(hidden)-1].To, inside = edge, false
		case !inside && !readable:
			hidden, inside = append(hidden, kv.KeyRange{From: edge}), true
		}
	}
	return hidden
}

// PastPrefix returns the first string that sorts after all those with a prefix, if there is one.
func PastPrefix(prefix string) (string, bool) {
	for i := len(prefix) - 1; i >= 0; i-- {
		if prefix[i] != 0xff {
			return prefix[:i] + string([]byte{prefix[i] + 1}), true
		}
	}
	return "", false
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	iradix "github.com/hashicorp/go-immutable-radix/v2"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// Set holds the merged rules of several policies. It is immutable.
//
// The catalog finds nodes, services and queries in any letter case, but Consul compares their names with rules byte by byte.
// A name must therefore pass both comparisons: a rule grants access only in its own spelling, and no other spelling
// avoids a rule that restricts access.
type Set struct {
	whole   [aclrules.Resources]aclrules.Access
	folded  [aclrules.ACL]index
	spelled [aclrules.ACL]index // equal to folded if folding changes no rule of the resource
	mode    Mode
	anyCase bool // see Identity.IgnoringCase
}

// index holds the rules of one resource by name.
type index struct{ exact, prefix *iradix.Tree[aclrules.Access] }

// Merge returns the set of the rules. Among rules for one name, deny takes precedence, and then the greater access.
func Merge(policies ...[]aclrules.Rule) *Set {
	s := &Set{}
	var named [aclrules.ACL][]aclrules.Rule
	var capitals [aclrules.ACL]bool
	for _, rules := range policies {
		for _, rule := range rules {
			if r := rule.Resource; r.Named() {
				named[r], capitals[r] = append(named[r], rule), capitals[r] || r.Fold(rule.Name) != rule.Name
			} else {
				s.whole[r] = stronger(s.whole[r], rule.Access)
			}
		}
	}
	for r := range aclrules.ACL {
		s.folded[r] = indexOf(named[r], r.Fold)
		if s.spelled[r] = s.folded[r]; capitals[r] {
			s.spelled[r] = indexOf(named[r], func(name string) string { return name })
		}
	}
	return s
}

// noRules is shared, because most sets have no rule for most resources, and nodes cache thousands of sets.
var noRules = index{iradix.New[aclrules.Access](), iradix.New[aclrules.Access]()}

func indexOf(rules []aclrules.Rule, key func(name string) string) index {
	if len(rules) == 0 {
		return noRules
	}
	exact, prefix := iradix.New[aclrules.Access]().Txn(), iradix.New[aclrules.Access]().Txn()
	for _, rule := range rules {
		tree, name := exact, []byte(key(rule.Name))
		if rule.Prefix {
			tree = prefix
		}
		was, _ := tree.Get(name)
		tree.Insert(name, stronger(was, rule.Access))
	}
	return index{exact.Commit(), prefix.Commit()}
}

func stronger(a, b aclrules.Access) aclrules.Access {
	if a == aclrules.Deny || b == aclrules.Deny {
		return aclrules.Deny
	}
	return max(a, b)
}

// in returns the same rules under other settings.
func (s Set) in(m Mode) *Set {
	s.mode = m
	return &s
}

// comparesSpelling reports whether a case-sensitive comparison is required and can differ from the case-insensitive one.
func (s *Set) comparesSpelling(r aclrules.Resource, name, folded string) bool {
	return !s.anyCase && (name != folded || s.spelled[r] != s.folded[r])
}

// access returns what the rules grant for a name, or Unspecified if the default policy decides.
func (s *Set) access(r aclrules.Resource, name string) aclrules.Access {
	if !r.Named() {
		return s.whole[r]
	}
	folded := r.Fold(name)
	a := s.folded[r].access(folded)
	if !s.comparesSpelling(r, name, folded) {
		return a
	}
	spelled := s.spelled[r].access(name)
	if spelled == aclrules.Unspecified && s.mode.Allows && r != aclrules.Enroll {
		return a // the default grants everything, so it restricts nothing
	}
	return min(a, spelled) // a rule that matches the spelling also matches when folded
}

// below reports whether every name with a prefix has the access a. The parameter otherwise is the access of names without a rule.
func (s *Set) below(r aclrules.Resource, prefix string, a, otherwise aclrules.Access) bool {
	folded := r.Fold(prefix)
	return s.folded[r].below(folded, a, otherwise) && (!s.comparesSpelling(r, prefix, folded) || s.spelled[r].below(prefix, a, otherwise))
}

// access returns the exact rule of a name, or else the rule of its longest prefix.
func (x index) access(name string) aclrules.Access {
	key := []byte(name)
	if a, ok := x.exact.Get(key); ok {
		return a
	}
	_, a, _ := x.prefix.Root().LongestPrefix(key)
	return a
}

func (x index) below(prefix string, a, otherwise aclrules.Access) bool {
	key := []byte(prefix)
	_, base, ok := x.prefix.Root().LongestPrefix(key)
	if !ok {
		base = otherwise
	}
	if base < a {
		return false
	}
	all := true
	less := func(_ []byte, is aclrules.Access) bool { all = is >= a; return !all }
	x.prefix.Root().WalkPrefix(key, less)
	if all {
		x.exact.Root().WalkPrefix(key, less)
	}
	return all
}

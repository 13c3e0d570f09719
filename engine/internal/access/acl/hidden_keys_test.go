// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func TestHiddenKeysAgreeWithRules(t *testing.T) {
	names := []string{""}
	for i := 0; len(names[i]) < 3; i++ {
		for _, c := range []string{"\x00", "a", "b", "\xff"} {
			names = append(names, names[i]+c)
		}
	}
	random := rand.New(rand.NewPCG(1, 2))
	for range 500 {
		var rules []aclrules.Rule
		for range random.IntN(6) {
			rules = append(rules, aclrules.Rule{Resource: aclrules.Key, Name: names[random.IntN(21)], Prefix: random.IntN(2) == 0, Access: []aclrules.Access{aclrules.Deny, aclrules.Read}[random.IntN(2)]})
		}
		id, prefix := NewIdentity("a", Merge(rules), random.IntN(2) == 0), names[random.IntN(5)]
		all, few := id.HiddenKeys(prefix, 1000), id.HiddenKeys(prefix, 3)
		for _, key := range names {
			has := func(r kv.KeyRange) bool { return key >= r.From && (r.To == "" || key < r.To) }
			may := id.May(aclrules.Key, key, aclrules.Read)
			if strings.HasPrefix(key, prefix) && (slices.ContainsFunc(all, has) == may || slices.ContainsFunc(few, has) && may) {
				t.Fatalf("rules %+v, prefix %q: key %q is readable: %t, but the ranges are %q and %q", rules, prefix, key, may, all, few)
			}
		}
	}
}

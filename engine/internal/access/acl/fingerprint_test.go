// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

// TestEqualFingerprintsReadTheSame fails if a fingerprint omits a rule's kind, spelling or access, or a setting.
func TestEqualFingerprintsReadTheSame(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	names := []string{"", "a", "A", "ab", "aB", "b", "abc", "Abc", "c"}
	decisions := map[string]string{"": fmt.Sprint([]bool{true, true, true, true, true, true, true, true, true})}
	const identities = 20_000
	for range identities {
		rules := []aclrules.Rule{{Resource: aclrules.Key, Name: fmt.Sprint(random.Int()), Access: aclrules.Read}} // an unrelated rule, which must not prevent sharing
		for range random.IntN(3) {
			rules = append(rules, aclrules.Rule{Resource: aclrules.Node, Name: names[random.IntN(5)], Prefix: random.IntN(2) == 0, Access: []aclrules.Access{aclrules.Deny, aclrules.Read}[random.IntN(2)]})
		}
		mode := Mode{Allows: random.IntN(2) == 0}
		id := NewIdentity("", Merge(rules).in(mode), mode.Allows)
		if random.IntN(2) == 0 {
			id = id.IgnoringCase()
		}
		var reads []bool
		for _, name := range names {
			reads = append(reads, id.May(aclrules.Node, name, aclrules.Read))
		}
		if other, ok := decisions[id.Fingerprint(aclrules.Node)]; ok && other != fmt.Sprint(reads) {
			t.Fatalf("%+v in mode %+v reads %v, and another identity with its fingerprint %s", rules, mode, reads, other)
		}
		decisions[id.Fingerprint(aclrules.Node)] = fmt.Sprint(reads)
	}
	if len(decisions) > identities/10 {
		t.Errorf("%d identities have %d fingerprints", identities, len(decisions))
	}
}

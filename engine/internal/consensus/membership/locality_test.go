// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

func TestCrowded(t *testing.T) {
	for _, tc := range []struct {
		places string // the servers' localities; "-" marks a non-voter, "?" an unknown locality
		want   string
	}{
		{"a b c", ""},
		{"a a b", "2 of 3 voters are in a"},
		{"a a b b", "2 of 4"},
		{"a a b b c", ""},
		{"a a a", ""}, // a single locality is taken to be intentional
		{"a a ?", ""},
		{"a b c -a -a", ""},
	} {
		var servers []contract.Member
		for place := range strings.FieldsSeq(tc.places) {
			rest, silent := strings.CutPrefix(place, "-")
			servers = append(servers, contract.Member{Voter: !silent, Locality: strings.TrimPrefix(rest, "?")})
		}
		p := localityProblem(servers)
		if p == nil != (tc.want == "") || p != nil && !strings.Contains(p.Why, tc.want) {
			t.Errorf("voters in %s: %+v", tc.places, p)
		}
	}
}

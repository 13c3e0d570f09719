// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import (
	"strings"
	"testing"
)

func TestVoters(t *testing.T) {
	kinds := map[rune]Voter{
		'+': {Sends: true, Returns: true},
		'-': {Returns: true},    // down
		'L': {LosesLarge: true}, // large packets are lost
		'F': {Sends: true},      // it cannot connect to the leader
	}
	for _, tc := range []struct {
		voters, blocking string
		writes           bool
	}{
		{"", "", true},
		{"++", "", true},
		{"+L", "", true},
		{"+F", "", true},
		{"--", "", false},
		{"LL", "bc", false},
		{"-L", "c", false},
		{"FF", "", false},
		{"LF", "", false},
		{"++LL", "", true},
		{"+-LL", "de", false},
	} {
		var vs Voters
		for i, kind := range tc.voters {
			v := kinds[kind]
			v.ID = string(rune('b' + i))
			vs = append(vs, v)
		}
		writes := vs.MajorityWrites()
		if blocking := strings.Join(vs.Blocking(), ""); blocking != tc.blocking || writes != tc.writes {
			t.Errorf("%q: blocking %q and writes %t, want %q and %t", tc.voters, blocking, writes, tc.blocking, tc.writes)
		}
	}
}

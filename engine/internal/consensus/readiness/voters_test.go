// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package readiness

import (
	"strings"
	"testing"
)

func TestVoters(t *testing.T) {
	kinds := map[rune]Voter{
		'+': {Sends: true, Returns: true, Successor: true},
		'-': {Returns: true},                     // down
		'L': {LosesLarge: true, Successor: true}, // large packets are lost
		'l': {LosesLarge: true},                  // the same, and it reaches no majority either
		'F': {Sends: true, Successor: true},      // it cannot connect to the leader
	}
	for _, tc := range []struct{ voters, blocking, better string }{
		{"", "", ""},
		{"++", "", ""},
		{"+L", "", ""},
		{"+F", "", ""},
		{"--", "", ""},
		{"LL", "bc", "b"},
		{"ll", "bc", ""},
		{"-l", "c", ""},
		{"FF", "", "b"},
		{"lF", "", "c"},
		{"++LL", "", ""},
		{"+-LL", "de", "b"},
	} {
		var vs Voters
		for i, kind := range tc.voters {
			v := kinds[kind]
			v.ID = string(rune('b' + i))
			vs = append(vs, v)
		}
		better, _ := vs.BetterLeader()
		if blocking := strings.Join(vs.Blocking(), ""); blocking != tc.blocking || better != tc.better {
			t.Errorf("%q: blocking %q and better leader %q, want %q and %q", tc.voters, blocking, better, tc.blocking, tc.better)
		}
	}
}

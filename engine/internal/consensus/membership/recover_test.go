// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"errors"
	"strings"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
)

// The log of server a ends at entry 10. In the results, * marks a voter, and ! a server that does not respond.
func TestRecoveryServers(t *testing.T) {
	responds := func(id string, index uint64, voters string) greeting {
		var g greeting
		g.ID, g.State, g.Voters = id, quorum.Bootstrapped, strings.Fields(voters)
		g.Lineage = &lineage.Peer{Term: 1, Last: lineage.Position{Term: 1, Index: index}}
		return g
	}
	empty, foreign := responds("d", 0, ""), responds("e", 20, "e")
	empty.State, foreign.err = quorum.Lost, errors.New("another lineage")
	for _, tc := range []struct {
		name, own string
		greetings []greeting
		want      string
	}{
		{"no other server responds", "a b c", nil, "a* b*! c*!"},
		{"removed servers respond", "a b c", []greeting{responds("d", 5, "a b c d e"), responds("e", 5, "a b c d e")}, "a* b*! c*! d e"},
		{"this one was removed", "a b c d e", []greeting{responds("b", 5, "a b c d e"), responds("c", 20, "c d e")}, "a b c* d*! e*!"},
		{"and its log has that", "c d e", []greeting{responds("c", 20, "c d e")}, "c* d*! e*! a"},
		{"servers were added meanwhile", "a b c", []greeting{responds("d.0000000a", 20, "a d e")}, "a* b! c! d.0000000a* e*!"},
		{"a store was replaced meanwhile", "a b c", []greeting{responds("b.0000000a", 20, "a b c")}, "a* b! c*! b.0000000a*"},
		{"servers without this log", "a b c", []greeting{empty, foreign}, "a* b*! c*!"},
	} {
		var own lineage.Servers
		for id := range strings.FieldsSeq(tc.own) {
			own = append(own, raft.Server{ID: raft.ServerID(id)})
		}
		levels := map[string]uint64{"a": 1}
		for _, g := range tc.greetings {
			levels[g.ID] = 1
		}
		var got []string
		for _, s := range recoveryServers(raft.Server{ID: "a"}, own, lineage.Position{Term: 1, Index: 10}, levels, tc.greetings) {
			got = append(got, s.ID+map[bool]string{true: "*"}[s.Voter]+map[bool]string{false: "!"}[s.Responds])
		}
		if got := strings.Join(got, " "); got != tc.want {
			t.Errorf("%s: got %s, want %s", tc.name, got, tc.want)
		}
	}
}

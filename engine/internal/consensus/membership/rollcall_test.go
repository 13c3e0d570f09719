// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Server a starts with a log that ends at entry 10. The grace period is 5 s.
func TestRollCall(t *testing.T) {
	voters := []string{"a", "b", "c"}
	has := func(node string, index uint64, changes ...func(*greeting)) greeting {
		g := greeting{server: contract.Server{Name: node}}
		g.Lineage = &lineage.Peer{Last: lineage.Position{Term: 1, Index: index}}
		g.Voters = voters
		for _, change := range changes {
			change(&g)
		}
		return g
	}
	leads := func(g *greeting) { g.Leads = true }
	leased := func(g *greeting) { g.Lineage.Leads = true }
	remembers := func(g *greeting) { g.AckedTerm, g.Acked = 1, 15 }
	rejects := func(g *greeting) { g.err = peernet.ErrRejected }
	grew := func(g *greeting) { g.Voters = []string{"a", "b", "c", "d"} }
	for name, tc := range map[string]struct {
		responses []greeting
		overheard uint64 // the end of c's log, from its own hello
		caughtUp  bool
		heartbeat time.Duration
		want      string // the floor after 0, 4, 5, 14 and 15 s, until it is final
	}{
		"alone":                 {want: "- - - - -"},
		"all are equal":         {responses: []greeting{has("b", 10), has("c", 10)}, want: "0"},
		"one is longer":         {responses: []greeting{has("b", 10), has("c", 20)}, want: "20 20 20 0"},
		"a non-voter is longer": {responses: []greeting{has("b", 10), has("c", 10), has("d", 20)}, want: "0"},
		"one is absent":         {responses: []greeting{has("b", 10)}, want: "- - 0"},
		"one reports no log":    {responses: []greeting{has("b", 10), has("c", 0, rejects)}, want: "- - 0"},
		"absent and longer":     {responses: []greeting{has("b", 20, remembers)}, want: "- - 20 20 15"},
		"a new voter is absent": {responses: []greeting{has("b", 10), has("c", 20, grew)}, want: "- - 20 20 0"},
		"one is only overheard": {responses: []greeting{has("b", 10)}, overheard: 20, want: "- - 20 20 0"},
		"slow raft, absent":     {responses: []greeting{has("b", 10)}, heartbeat: 5 * time.Second, want: "- - 0"},
		"slow raft, longer":     {responses: []greeting{has("b", 20)}, heartbeat: 5 * time.Second, want: "- - 20 20 20"},
		"caught up":             {responses: []greeting{has("b", 20)}, caughtUp: true, want: "0"},
		"a leader":              {responses: []greeting{has("b", 20, leads, leased, remembers)}, want: "15"},
		"a leader, no lease":    {responses: []greeting{has("b", 20, leads)}, want: "- - 20 20 0"},
		"a leader, no commit":   {responses: []greeting{has("b", 20, leased)}, want: "- - 20 20 0"},
	} {
		start := time.Now()
		call := newRollCall("a", start, cmp.Or(tc.heartbeat, time.Second))
		for _, g := range tc.responses {
			call.record(g)
		}
		call.overhear(&hello{Node: "c", Lineage: has("c", tc.overheard).Lineage})
		var floors []string
		for _, seconds := range []int{0, 4, 5, 14, 15} {
			now := start.Add(time.Duration(seconds) * time.Second)
			d := call.decide(now, logReport{lineage.Position{Term: 1, Index: 10}, voters}, tc.caughtUp)
			if !d.open {
				floors = append(floors, "-")
				continue
			}
			floors = append(floors, fmt.Sprint(d.floor.Index))
			if d.final {
				break
			}
		}
		if got := strings.Join(floors, " "); got != tc.want {
			t.Errorf("%s: got %q, want %q", name, got, tc.want)
		}
	}
}

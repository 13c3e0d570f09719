// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package security

import (
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// recordOf returns a record in which all nodes start and exactly the entitled parties succeed, except for the inverted attempts.
func recordOf(c Cell, inverted ...Attempt) Record {
	r := Record{Outcomes: map[Attempt]Outcome{firstStart: {Allowed: true, Evidence: "seen"}}}
	for _, a := range c.Attempts() {
		r.Outcomes[a] = Outcome{Allowed: a.entitled() || a.Action == Start, Evidence: "seen"}
	}
	for _, a := range inverted {
		r.Outcomes[a] = Outcome{Allowed: !r.Outcomes[a].Allowed, Evidence: "seen"}
	}
	return r
}

func TestJudge(t *testing.T) {
	var (
		cell     = NewCell(RPCStrict, GossipKey, ACLDeny)
		readable = cell.With(ReadableKeyFile)
		stranger = Attempt{Party{Role: Server, Flaw: OtherGossipKey}, Vote}
		starts   = Attempt{stranger.Party, Start}
		control  = Attempt{Party{Role: ClientNode, Flaw: Proper}, Write}
		proxy    = Attempt{Party{Caller, ForeignHost, Route{To: Server}}, Read}
		remote   = Attempt{Party{Caller, Proper, Route{To: Server, Remote: true}}, Read}
		usual    = recordOf(cell)
		exited   = Record{Outcomes: map[Attempt]Outcome{firstStart: {Evidence: "exit status 1"}}}
		unclear  = recordOf(cell)
		reported = recordOf(cell)
	)
	delete(unclear.Outcomes, stranger)
	reported.Findings = []string{"weak_security: all users can read node.key"}
	difference := func(a Attempt, allowed bool) []Difference {
		return []Difference{{Row: "row", Allowed: allowed, applies: func(_ Cell, other Attempt) bool { return other == a }}}
	}
	const votes = "a server with another gossip key: vote: Holdfast allows it, and Consul does not (seen)"
	for _, c := range []struct {
		name             string
		cell             Cell
		consul, holdfast Record
		differences      []Difference
		violation, row   string
	}{
		{name: "both agree", cell: cell, consul: usual, holdfast: usual},
		{name: "both admit a stranger", cell: cell, consul: recordOf(cell, stranger), holdfast: recordOf(cell, stranger)},
		{name: "only Consul does", cell: cell, consul: recordOf(cell, stranger), holdfast: usual},
		{name: "only Holdfast does", cell: cell, consul: usual, holdfast: recordOf(cell, stranger), violation: votes},
		{
			name: "Holdfast opens an address", cell: cell, consul: recordOf(cell, remote), holdfast: usual,
			violation: "a caller with every credential (HTTP from another machine to a server): read: Holdfast allows it, and Consul does not (seen)",
		},

		{name: "neither starts", cell: NewCell(RPCIncomplete), consul: exited, holdfast: exited},
		{
			name: "Holdfast does not start", cell: cell, consul: usual, holdfast: exited,
			violation: "a server with every credential: start: Consul allows it, and Holdfast does not (exit status 1)",
		},
		{
			name: "a stranger exits", cell: cell, consul: usual, holdfast: recordOf(cell, starts),
			violation: "a server with another gossip key: start: Consul allows it, and Holdfast does not (seen)",
		},
		{name: "a stranger exits only with Consul", cell: cell, consul: recordOf(cell, starts), holdfast: usual},
		{name: "Consul should have started", cell: cell, consul: exited, holdfast: exited, violation: "Consul does not start, so nothing was compared: exit status 1"},
		{
			name: "a proper node fails", cell: cell, consul: usual, holdfast: recordOf(cell, control),
			violation: "a client node with every credential: write: Consul allows it, and Holdfast does not (seen)",
		},
		{
			name: "a proxy fails", cell: cell, consul: usual, holdfast: recordOf(cell, proxy),
			violation: "a caller with a foreign Host header (HTTP from loopback to a server): read: Consul allows it, and Holdfast does not (seen)",
		},
		{
			name: "the control fails with both", cell: cell, consul: recordOf(cell, control), holdfast: recordOf(cell, control),
			violation: "a client node with every credential: write: the control fails with Consul (seen)",
		},
		{name: "no result", cell: cell, consul: usual, holdfast: unclear, violation: "a server with another gossip key: vote: there is no result for Holdfast"},
		{name: "no result to compare with", cell: cell, consul: unclear, holdfast: usual, violation: "a server with another gossip key: vote: there is no result for Consul"},

		{name: "a weakness is reported", cell: readable, consul: usual, holdfast: reported},
		{name: "a weakness is hidden", cell: readable, consul: usual, holdfast: usual, violation: "no finding reports a key file that all users can read: []"},

		{name: "a difference is documented", cell: cell, consul: usual, holdfast: recordOf(cell, proxy), differences: difference(proxy, false), row: "row"},
		{name: "a difference does not occur", cell: cell, consul: usual, holdfast: usual, differences: difference(proxy, false)},
		{name: "a refusal excuses no success", cell: cell, consul: usual, holdfast: recordOf(cell, stranger), differences: difference(stranger, false), violation: votes},
	} {
		v := Judge(c.cell, c.consul, c.holdfast, c.differences)
		got := []string{strings.Join(v.Violations, "\n"), strings.Join(v.Excused, "\n")}
		if diff := cmp.Diff([]string{c.violation, c.row}, got); diff != "" {
			t.Errorf("%s: %s", c.name, diff)
		}
	}
	incomplete := NewCell(RPCIncomplete)
	v := Judge(incomplete, exited, recordOf(incomplete), nil)
	if !strings.Contains(strings.Join(v.Violations, "\n"), "vote: Holdfast allows it, and Consul does not (exit status 1)") {
		t.Errorf("Holdfast serves where Consul refuses to start, and the violations are %q", v.Violations)
	}
}

// TestDifferencesAreDocumented compares the differences with the reference's table.
func TestDifferencesAreDocumented(t *testing.T) {
	page, err := os.ReadFile("../../docs/reference/consul-differences.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "## Differences in security settings\n")
	section, _, _ = strings.Cut(section, "\n## ")
	_, table, _ := strings.Cut(section, "---|\n")
	table, _, _ = strings.Cut(table, "\n\n")
	var documented, known []string
	for line := range strings.Lines(table) {
		row, _, _ := strings.Cut(strings.TrimPrefix(line, "| "), " | ")
		documented = append(documented, row)
	}
	for _, d := range Differences {
		known = append(known, d.Row)
	}
	if diff := cmp.Diff(documented, known); diff != "" {
		t.Errorf("the reference (-) and the test (+) list other differences:\n%s", diff)
	}
}

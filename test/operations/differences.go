// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

// A Remedy is what an operator does when Holdfast does not recover from a step.
type Remedy int

// The remedies.
const (
	// RestartClients restarts the client nodes with a running server in their retry_join.
	RestartClients Remedy = iota + 1
	// ListAllServers restarts the step's node with all servers in its retry_join.
	ListAllServers
	// RejoinEmpty does the same, and moves the node's data aside before the start.
	RejoinEmpty
	// ConfirmRestore repeats a refused restore with -other-cluster.
	ConfirmRestore
	// ForceLeave forces the step's server to leave.
	ForceLeave
)

// A Difference is a case in which Consul or an earlier release may recover unaided, and Holdfast needs an operator.
type Difference struct {
	// Row is the first column of its row in docs/reference/consul-differences.md.
	Row    string
	Remedy Remedy

	applies func(before Layout, step Step) bool
}

var differences = []Difference{
	{
		Row:     "A server with `bootstrap_expect = 1` and no `retry_join` loses its volume, and a client writes to it before its cluster calls",
		Remedy:  RejoinEmpty,
		applies: func(_ Layout, step Step) bool { return step.Without == Peers },
	},
	{
		Row:    "A server is stopped for good without leaving, and is not replaced, or is one of an even number",
		Remedy: ForceLeave,
		applies: func(l Layout, step Step) bool {
			return step.Verb == Remove || (step.Verb == Replace && len(l.Servers)%2 == 0)
		},
	},
	{
		Row:     "A backup is restored after all servers were rebuilt",
		Remedy:  ConfirmRestore,
		applies: func(_ Layout, step Step) bool { return step.Verb == Rebuild },
	},
	{
		Row:     "All servers are rebuilt while client nodes of 0.5.0 or earlier run",
		Remedy:  RestartClients,
		applies: func(l Layout, step Step) bool { return step.Verb == Rebuild && l.sequence.earlyClients() },
	},
	{
		Row:    "A client node of 0.5.0 or earlier starts while all servers in its `retry_join` are down",
		Remedy: ListAllServers,
		applies: func(l Layout, step Step) bool {
			listed := l.listed(l.Node(step.Node))
			return l.sequence.earlyClients() && len(listed) == 1 && listed[0].Name == step.Without
		},
	},
}

// earlyClients reports whether the client nodes stay on 0.5.0 or earlier.
func (s Sequence) earlyClients() bool { return s.OldClients && s.EarlyRelease }

// Remedies returns those of the documented differences that apply to a step.
func (l Layout) Remedies(step Step) (remedies []Remedy) {
	for _, d := range differences {
		if d.applies(l, step) {
			remedies = append(remedies, d.Remedy)
		}
	}
	return remedies
}

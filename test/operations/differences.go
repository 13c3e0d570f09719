// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package operations

// A Remedy is what an operator does when Holdfast does not recover from a step.
type Remedy int

// The remedies.
const (
	// RejoinEmpty moves the data of the step's node aside, and restarts it with all servers in its retry_join.
	RejoinEmpty Remedy = iota + 1
	// ConfirmRestore repeats a refused restore with -other-cluster.
	ConfirmRestore
	// ForceLeave forces the step's server to leave.
	ForceLeave
)

// A Difference is a case in which Consul or the previous release may recover unaided, and Holdfast needs an operator.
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
}

// Remedies returns those of the documented differences that apply to a step.
func (l Layout) Remedies(step Step) (remedies []Remedy) {
	for _, d := range differences {
		if d.applies(l, step) {
			remedies = append(remedies, d.Remedy)
		}
	}
	return remedies
}

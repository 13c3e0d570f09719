// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

// A State is the bootstrap state of a server's log. The values are part of the wire format.
type State string

// The states. Silent stands for a server that does not respond.
const (
	Silent       State = ""
	Blank        State = "blank"    // has no log and no record of one
	Promised     State = "promised" // has no log, and will bootstrap one when all servers have promised
	Lost         State = "lost"     // lost its log, or found an existing cluster; joins as a new server
	Bootstrapped State = "begun"    // has a log
)

// A Step is what a server without a log does next.
type Step int

// The steps.
const (
	Wait      Step = iota // wait for another server to progress or respond
	Promise               // durably record the promise to bootstrap with the others
	Bootstrap             // bootstrap the log
	Join                  // request to join under a new server ID
)

// NextBootstrapStep returns the next step for a server without a log, given its own state and those of the other configured
// servers.
//
//	blank ──all respond, none has a log──▶ promised ──all have promised──▶ begun
//	  └────────any server has or had a log────────▶ lost ──the leader admits it──▶ begun
//
// All servers bootstrap together, so an unresponsive one blocks the bootstrap: it may be the one that has the log. If
// isNew asserts that the cluster is new, a majority bootstraps without the unresponsive servers.
func NextBootstrapStep(self State, others []State, isNew bool) Step {
	count := map[State]int{}
	for _, s := range others {
		count[s]++
	}
	answered := len(others) - count[Silent]
	enough := count[Silent] == 0 || isNew && 2*(answered+1) > len(others)+1
	ran := count[Bootstrapped]+count[Lost] > 0
	switch {
	case self == Promised && (count[Blank] > 0 || !enough):
		return Wait
	case self == Promised:
		return Bootstrap
	case self == Lost && count[Bootstrapped] == 0:
		return Wait // for a server that has the log
	case self == Lost || ran:
		return Join
	case !enough:
		return Wait
	}
	return Promise
}

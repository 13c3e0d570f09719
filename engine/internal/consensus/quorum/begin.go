// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

// A State is how far a server is with its log. The words cross the wire.
type State string

// The states. A server that does not answer has none.
const (
	Silent   State = ""
	Blank    State = "blank"    // it has no log, and never had one
	Promised State = "promised" // it has none, and begins one when all have promised to
	Lost     State = "lost"     // it had one, or met a cluster that has: it joins anew
	Begun    State = "begun"    // it has one
)

// A Step is what a server without a log does next.
type Step int

// The steps.
const (
	Wait    Step = iota // until somebody else goes on, or answers
	Promise             // record, durably, that it begins a log with the others
	Found               // begin the log
	Join                // ask the leader to be taken in, as another server
)

// Begin is the next step of a server without a log, in its state, among the
// others that the cluster is to have.
//
//	blank ──all answer, none has a log──▶ promised ──all have promised──▶ begun
//	  └────────somebody has, or had, a log────────▶ lost ──the leader takes it in──▶ begun
//
// A log is begun by all servers, or by none. So a silent one holds the beginning
// up: it may be the one that has the log. Where somebody knows that the cluster is
// new, a majority begins without the silent ones.
func Begin(self State, others []State, isNew bool) Step {
	count := map[State]int{}
	for _, s := range others {
		count[s]++
	}
	answered := len(others) - count[Silent]
	enough := count[Silent] == 0 || isNew && 2*(answered+1) > len(others)+1
	ran := count[Begun]+count[Lost] > 0
	switch {
	case self == Promised && (count[Blank] > 0 || !enough):
		return Wait
	case self == Promised:
		return Found
	case self == Lost && count[Begun] == 0:
		return Wait // for one that has the log
	case self == Lost || ran:
		return Join
	case !enough:
		return Wait
	}
	return Promise
}

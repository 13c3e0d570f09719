// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

const (
	// minBackoff is the pause after an automatic transfer. It doubles with each further one, up to maxDoublings times.
	minBackoff   = time.Minute
	maxDoublings = 5
	// forgetAfter is the time without an attempt after which the backoff starts over.
	forgetAfter = time.Hour
	// manualHold is how long a manual transfer overrides the policy.
	manualHold = time.Hour
)

// A Reason is why leadership moves.
type Reason string

// The reasons, as the status and the metrics name them.
const (
	Latency    Reason = "latency"     // the target's quorum latency is lower
	Locality   Reason = "locality"    // only the target is in the preferred locality
	SlowLeader Reason = "slow_leader" // the leader's quorum latency has risen, and the target's is lower
	Manual     Reason = "manual"      // an operator requested it
)

// A Move is a leadership transfer.
type Move struct {
	From   string        `json:"from"`
	To     string        `json:"to"`
	Reason Reason        `json:"reason"`
	Age    time.Duration `json:"age"`
	// Latency is the target's quorum latency at the time of the move, or 0. Policy is the policy that was active then.
	Latency time.Duration           `json:"latency,omitempty"`
	Policy  options.LeaderPlacement `json:"policy"`
}

// A History is what the servers remember about transfers. Only a leader changes it, and the others adopt the newest one
// that they receive. It has ages instead of times, so clocks need not agree.
type History struct {
	// Term is that of the leader that changed it last, and Version counts the changes.
	Term    uint64 `json:"term"`
	Version uint64 `json:"version"`
	Last    Move   `json:"last,omitzero"`
	// Attempts counts the recent automatic transfers, including failed ones. Quiet is the time since the last of them.
	Attempts int           `json:"attempts,omitempty"`
	Quiet    time.Duration `json:"quiet,omitempty"`
}

// Newer reports whether h replaces other.
func (h History) Newer(other History) bool {
	return h.Term > other.Term || h.Term == other.Term && h.Version > other.Version
}

// After returns the history aged by elapsed.
func (h History) After(elapsed time.Duration) History {
	if h.Last.To != "" {
		h.Last.Age += elapsed
	}
	if h.Attempts > 0 {
		h.Quiet += elapsed
	}
	if h.Quiet >= forgetAfter {
		h.Attempts, h.Quiet = 0, 0
	}
	return h
}

// Begin returns the history once the leader of a term has started a move.
func (h History) Begin(term uint64, m Move) History {
	h.Term, h.Version, h.Last, h.Quiet = term, h.Version+1, m, 0
	if h.Attempts++; m.Reason == Manual {
		h.Attempts = 0
	}
	return h
}

// Fail returns the history after the latest move has failed. before is the history as it would be without that move. A
// failed automatic move still counts as an attempt.
func (h History) Fail(before History) History {
	if h.Last.Reason == Manual {
		h.Attempts, h.Quiet = before.Attempts, before.Quiet
	}
	h.Version, h.Last = h.Version+1, before.Last
	return h
}

// backoff returns how much longer a move has to wait. For a move away from a slow leader, the pause is doubled one time
// fewer, and there is no pause after a single earlier move.
func (h History) backoff(reason Reason) time.Duration {
	doublings := h.Attempts - 1
	if reason == SlowLeader {
		doublings--
	}
	if doublings < 0 {
		return 0
	}
	return max(minBackoff<<min(doublings, maxDoublings)-h.Quiet, 0)
}

// hold returns how much longer a leader stays because an operator chose it.
func (h History) hold(leader *Voter) time.Duration {
	if m := h.Last; m.Reason == Manual && m.To == leader.ID && m.Policy == leader.Policy {
		return max(manualHold-m.Age, 0)
	}
	return 0
}

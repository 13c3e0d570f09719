// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrateproto

import (
	"net/http"
	"strings"
	"time"
)

// A move is a migration of a running fleet. Client nodes stand in front of Consul's agents, and the phase tells them which
// cluster serves:
//
//	Preparing ──▶ Switching ──▶ Switched ──▶ Finalized
//	  ▲  ▲            │            │
//	  │  └────────────┘            ▼
//	  └─────────────────────── Returning
//
// Safety does not depend on when a node learns the phase. Holdfast accepts writes only in Switched and Finalized, and Consul is
// fenced before Switched begins, and until it has ended.

// MovePath is the route of the move. GET returns the Move, and PUT takes a Step and returns the new Move. A client node may read
// it for itself without a token. With ?index=REVISION, GET waits up to MoveWait for a higher revision.
const MovePath = Path + "/move"

// MoveWait is how long a read of MovePath waits.
const MoveWait = time.Minute

// MoveRecord is the name of the row in the ACL table that holds the Move.
const MoveRecord = "migration-move"

// A Phase is the state of a move.
type Phase string

// The phases.
const (
	// NoMove means that no move has started, or that it was aborted. Consul serves.
	NoMove Phase = ""
	// Preparing means that Consul serves, and Holdfast is closed.
	Preparing Phase = "preparing"
	// Switching is like Preparing, but Consul may be fenced, and nodes hold writes. Holdfast serves its catalog, for DNS.
	Switching Phase = "switching"
	// Switched means that Holdfast serves, and Consul is fenced.
	Switched Phase = "switched"
	// Returning means that Holdfast serves reads and renews sessions, and nodes hold other writes.
	Returning Phase = "returning"
	// Finalized means that Holdfast serves, and that there is no way back.
	Finalized Phase = "finalized"
)

// ServedByConsul reports whether nodes send reads to Consul in the phase.
func (p Phase) ServedByConsul() bool { return p == NoMove || p == Preparing || p == Switching }

// Active reports whether a move has started, and is not finalized.
func (p Phase) Active() bool { return p != NoMove && p != Finalized }

// LeadsTo reports whether a Step may change the phase to next. A step to the same phase resumes it. Only the abort of the
// migration leads to NoMove.
func (p Phase) LeadsTo(next Phase) bool {
	switch p {
	case NoMove:
		return next == Preparing
	case Preparing:
		return next == Preparing || next == Switching
	case Switching:
		return next == Switching || next == Switched || next == Preparing
	case Switched:
		return next == Returning || next == Finalized
	case Returning:
		return next == Returning || next == Preparing || next == Switched
	default:
		return false
	}
}

// Move is the stored state of a move.
type Move struct {
	Phase Phase `json:"phase"`
	// Revision grows with every step. It is derived from the time, so that it also grows across a restore or a rebuild. A node
	// ignores a move whose revision is not above the last one that it has seen.
	Revision uint64 `json:"revision"`
	// Source names the Consul cluster.
	Source string    `json:"source,omitempty"`
	Since  time.Time `json:"since,omitzero"`
	// Hold is how long a node holds writes in Switching before it tries Consul again. It limits the harm of a switch that is
	// interrupted before Consul is fenced.
	Hold time.Duration `json:"hold,omitempty"`
	// Pause is how long the last switch took or, before that, how long the next one is expected to take.
	Pause time.Duration `json:"pause,omitempty"`
	// Returned means that the fleet has switched back at least once.
	Returned bool `json:"returned,omitempty"`
	// Consent is that of the last step. It is printed with the next command, and never applied by itself.
	Consent Consent `json:"consent,omitzero"`
}

// Consent is what the operator has accepted with the flags of a step.
type Consent struct {
	// Back is the direction of the step. The consent does not apply to the other, which copies other data.
	Back             bool `json:"back,omitempty"`
	SkipUnsupported  bool `json:"skip_unsupported,omitempty"`
	AllowWiderAccess bool `json:"allow_wider_access,omitempty"`
	Overwrite        bool `json:"overwrite,omitempty"`
	Prune            bool `json:"prune,omitempty"`
}

// Step changes the phase of a move. It is refused unless the move still has the Revision.
type Step struct {
	Revision uint64        `json:"revision"`
	To       Phase         `json:"to"`
	Source   string        `json:"source,omitempty"`
	Hold     time.Duration `json:"hold,omitempty"`
	Pause    time.Duration `json:"pause,omitempty"`
	Consent  Consent       `json:"consent,omitzero"`
	// Received is Consul's index in a step from Returning to Switched. The receipt is extended to it, because the abandoned way
	// back has written data that a later one must be able to delete.
	Received uint64 `json:"received,omitempty"`
	// Complete is required for the step from Switching to Switched, which opens the cluster.
	Complete *Complete `json:"complete,omitempty"`
}

// A client node in front of an agent reports to holdfast migrate in these keys of its node's metadata.
const (
	// MetaServedBy is Consul or Holdfast: the one that owns the machine's services and receives its writes. A node omits the key
	// until it has adopted the agent's state once, after a switch while the agent has yet to answer a write, and after the move is
	// finalized.
	MetaServedBy = "holdfast-move-served-by"
	// MetaRelease accompanies MetaServedBy, and is the node's build.Release. The nodes of 0.6.0 omit it.
	MetaRelease = "holdfast-move-release"
	// MetaProblem says why the machine is not ready for the switch, in at most 512 bytes. It is absent if the machine is ready.
	MetaProblem = "holdfast-move-problem"
)

// Cluster is a value of MetaServedBy.
type Cluster string

// The clusters of a move.
const (
	Consul   Cluster = "consul"
	Holdfast Cluster = "holdfast"
)

// OwnParameter is a query parameter of every request that holdfast migrate sends to Consul, which ignores it. It tells them from
// those of applications in Consul's log.
const OwnParameter = "holdfast-migrate"

// IsFenceRefusal reports whether a response of Consul shows that its servers' rate limit refused the request. Consul has then
// not executed it.
func IsFenceRefusal(status int, body string) bool {
	limited := status == http.StatusTooManyRequests || status == http.StatusServiceUnavailable
	return limited && strings.Contains(body, "rate limit exceeded") && strings.Contains(body, "try again later")
}

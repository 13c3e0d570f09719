// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/raftnet"
)

const (
	// minInterval is the shortest time between entries that overlap. On a faster network, overlapping entries only get smaller.
	minInterval = time.Millisecond
	// entriesPerTrip is how many entries start within one round trip. A write waits for at most that fraction of it.
	entriesPerTrip = 16
	// maxInFlight leaves room in raft's apply queue for its other users, so that submitting an entry never blocks.
	maxInFlight = raftnet.BatchEntries - 8
)

// pacing decides when the leader starts a log entry while earlier ones are in flight.
type pacing struct {
	least, most int                  // least entries may always be in flight, and never more than most
	roundTrip   func() time.Duration // to a majority
}

func newPacing(o *Options, roundTrip func() time.Duration) pacing {
	// Entries in flight must stay in the log cache, which is sized by the available memory.
	return pacing{least: o.Timing.EntriesInFlight, most: min(maxInFlight, logCacheEntries(o.Memory)/2), roundTrip: roundTrip}
}

// interval returns how long after the previous entry the next one may start. full means that the next entry has reached
// its size limit. ok is false if the next entry must wait for an entry to complete.
func (p pacing) interval(inFlight int, full bool) (interval time.Duration, ok bool) {
	if inFlight < p.least {
		return 0, true
	}
	if inFlight >= p.most {
		return 0, false
	}
	switch trip := p.roundTrip(); {
	case trip < minInterval:
		return 0, false
	case full:
		return 0, true
	default:
		return max(trip/entriesPerTrip, minInterval), true
	}
}

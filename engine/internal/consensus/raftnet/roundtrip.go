// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// tripPeriod is the length of a measurement period. A measurement stays valid for between one and two periods.
const tripPeriod = 2 * time.Second

// roundTrips estimates the network's share of a commit from heartbeats. It uses each follower's shortest recent round trip,
// because a busy process or a retransmission only ever makes one longer.
type roundTrips struct {
	quorum atomic.Int64 // a time.Duration

	mu        sync.Mutex
	followers map[raft.ServerID]shortest
}

// shortest is the minimum of the round trips in the current and the previous period.
type shortest struct {
	current, previous time.Duration
	started, updated  time.Time // when the current period started; when it was last measured
}

func (s shortest) with(trip time.Duration, now time.Time) shortest {
	switch age := now.Sub(s.started); {
	case age >= 2*tripPeriod:
		return shortest{trip, trip, now, now}
	case age >= tripPeriod:
		return shortest{trip, s.current, now, now}
	}
	return shortest{min(s.current, trip), s.previous, s.started, now}
}

// record adds a measurement, and updates the estimate from the voters that have responded within silence.
func (r *roundTrips) record(id raft.ServerID, trip time.Duration, self raft.ServerID, voters []raft.ServerID, silence time.Duration) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.followers == nil {
		r.followers = map[raft.ServerID]shortest{}
	}
	r.followers[id] = r.followers[id].with(trip, now)
	trips := make([]time.Duration, 0, 8)
	for _, voter := range voters {
		if s := r.followers[voter]; voter == self || now.Sub(s.updated) < silence {
			trips = append(trips, min(s.current, s.previous))
		}
	}
	if majority := len(voters)/2 + 1; len(trips) >= majority {
		slices.Sort(trips)
		r.quorum.Store(int64(trips[majority-1]))
	}
}

// to returns the shortest recent round trip to a follower, or 0.
func (r *roundTrips) to(id raft.ServerID) time.Duration {
	r.mu.Lock()
	defer r.mu.Unlock()
	return min(r.followers[id].current, r.followers[id].previous)
}

// QuorumRoundTrip returns how long the network takes to reach a majority and return its responses. It is the latest estimate
// from a term that this server led, or 0.
func (t *Transport) QuorumRoundTrip() time.Duration { return time.Duration(t.trips.quorum.Load()) }

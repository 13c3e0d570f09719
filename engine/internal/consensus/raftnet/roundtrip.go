// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// tripPeriod is the length of a measurement period. A measurement stays valid for between one and two periods.
const tripPeriod = 2 * time.Second

// roundTrips measures the round trips to the followers with heartbeats, which involve no disk.
//
// The network's share of a commit is estimated from each follower's shortest recent round trip, because a busy process or a
// retransmission only ever makes one longer. Followers are ranked by their average, which does include such delays.
type roundTrips struct {
	quorum atomic.Int64 // a time.Duration

	mu        sync.Mutex
	followers map[raft.ServerID]tripTimes
}

// tripTimes are the recent round trips to one follower.
type tripTimes struct {
	current, previous time.Duration // the minimum in the current and in the previous period
	average           time.Duration // moving
	started, updated  time.Time     // when the current period started; when it was last measured
}

func (s tripTimes) with(trip time.Duration, now time.Time) tripTimes {
	average := s.average + (trip-s.average)/8
	switch age := now.Sub(s.started); {
	case age >= 2*tripPeriod:
		return tripTimes{trip, trip, trip, now, now}
	case age >= tripPeriod:
		return tripTimes{trip, s.current, average, now, now}
	}
	return tripTimes{min(s.current, trip), s.previous, average, s.started, now}
}

// record adds a measurement, and updates the estimate from the voters that have responded within silence.
func (r *roundTrips) record(id raft.ServerID, trip time.Duration, self raft.ServerID, voters []raft.ServerID, silence time.Duration) {
	now := time.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.followers == nil {
		r.followers = map[raft.ServerID]tripTimes{}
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

// markSlow records that a follower did not respond. A follower without a measurement is ranked last anyway.
func (r *roundTrips) markSlow(id raft.ServerID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s, ok := r.followers[id]; ok {
		s.average = time.Minute
		r.followers[id] = s
	}
}

// nearest returns the fastest voters that form a majority with this server.
func (r *roundTrips) nearest(self raft.ServerID, voters []raft.ServerID) []raft.ServerID {
	others := slices.DeleteFunc(slices.Clone(voters), func(id raft.ServerID) bool { return id == self })
	need := len(voters) / 2
	if len(others) == len(voters) { // this server is not a voter
		need++
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	average := func(id raft.ServerID) time.Duration {
		return cmp.Or(r.followers[id].average, time.Hour) // not measured yet
	}
	slices.SortFunc(others, func(a, b raft.ServerID) int { return cmp.Compare(average(a), average(b)) })
	return others[:min(need, len(others))]
}

// QuorumRoundTrip returns how long the network takes to reach a majority and return its responses. It is the latest estimate
// from a term that this server led, or 0.
func (t *Transport) QuorumRoundTrip() time.Duration { return time.Duration(t.trips.quorum.Load()) }

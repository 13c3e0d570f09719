// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

func TestQuorumRoundTrip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		type trips map[raft.ServerID]time.Duration
		var r roundTrips
		for _, step := range []struct {
			name  string
			lasts time.Duration
			trips trips
			want  time.Duration
		}{
			{"only a non-voter responds", time.Second, trips{"x": ms}, 0},
			{"the nearer follower", time.Second, trips{"b": 26 * ms, "c": 62 * ms, "x": ms}, 26 * ms},
			{"a short delay", time.Second, trips{"b": 300 * ms, "c": 300 * ms}, 26 * ms},
			{"a lasting delay", 2 * tripPeriod, trips{"b": 200 * ms, "c": 230 * ms}, 200 * ms},
			{"a faster link", 100 * ms, trips{"b": 2 * ms, "c": 62 * ms}, 2 * ms},
			{"the nearer follower is down", time.Second, trips{"c": 62 * ms}, 62 * ms},
		} {
			for start := time.Now(); time.Since(start) < step.lasts; time.Sleep(100 * ms) {
				for id, trip := range step.trips {
					r.record(id, trip, "a", []raft.ServerID{"a", "b", "c"}, 500*ms)
				}
			}
			if got := time.Duration(r.quorum.Load()); got != step.want {
				t.Errorf("%s: %v, want %v", step.name, got, step.want)
			}
		}
	})
}

// nearest returns the fastest voters, and only as many as a majority needs.
func TestNearest(t *testing.T) {
	for name, test := range map[string]struct {
		voters []raft.ServerID
		want   []raft.ServerID
	}{
		"alone":            {[]raft.ServerID{"a"}, nil},
		"two":              {[]raft.ServerID{"a", "b"}, []raft.ServerID{"b"}},
		"three":            {[]raft.ServerID{"a", "b", "c"}, []raft.ServerID{"c"}},
		"four":             {[]raft.ServerID{"a", "b", "c", "d"}, []raft.ServerID{"c", "b"}},
		"one is new":       {[]raft.ServerID{"a", "b", "new"}, []raft.ServerID{"b"}},
		"one is gone":      {[]raft.ServerID{"a", "b", "gone"}, []raft.ServerID{"b"}},
		"a is not a voter": {[]raft.ServerID{"b", "c", "d"}, []raft.ServerID{"c", "b"}},
	} {
		var r roundTrips
		for range 20 {
			r.record("b", 2*time.Millisecond, "a", test.voters, time.Second)
			r.record("c", time.Millisecond, "a", test.voters, time.Second)
			r.record("d", 9*time.Millisecond, "a", test.voters, time.Second)
			r.record("gone", time.Microsecond, "a", test.voters, time.Second)
		}
		r.markSlow("gone")
		if got := r.nearest("a", test.voters); !slices.Equal(got, test.want) {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

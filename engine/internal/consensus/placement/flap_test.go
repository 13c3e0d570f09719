// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package placement

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// A simulation is a cluster whose servers are at random distances. Some of them may be in the preferred locality.
type simulation struct {
	rnd    *rand.Rand
	voters []Voter
	leader int
}

func newSimulation(seed uint64) *simulation {
	s := &simulation{rnd: rand.New(rand.NewPCG(seed, 0))}
	spread := []time.Duration{15 * ms, 60 * ms, 300 * ms}[s.rnd.IntN(3)]
	for _, id := range []string{"a", "b", "c", "d", "e"}[:3+2*s.rnd.IntN(2)] {
		v := voter(id, ms+s.upTo(spread))
		if v.Policy.PreferredLocality = "region=home"; s.rnd.IntN(3) == 0 {
			v.Locality = "region=home"
		}
		s.voters = append(s.voters, v)
	}
	return s
}

func (s *simulation) upTo(d time.Duration) time.Duration {
	return time.Duration(s.rnd.Int64N(int64(d)))
}

// run returns when leadership moved. disturb sets the latencies for each step.
func (s *simulation) run(length time.Duration, disturb func()) (moves []time.Duration) {
	const step = 5 * time.Second
	var p Planner
	var h History
	for at := time.Duration(0); at < length; at, h = at+step, h.After(step) {
		disturb()
		v := &Situation{Leader: s.voters[s.leader], Others: slices.Delete(slices.Clone(s.voters), s.leader, s.leader+1), History: h}
		if d := p.Next(epoch.Add(at), v); d.To != "" {
			moves = append(moves, at)
			h, p = h.Begin(h.Term+1, Move{From: v.Leader.ID, To: d.To, Reason: d.Reason}), Planner{}
			s.leader = slices.IndexFunc(s.voters, func(v Voter) bool { return v.ID == d.To })
		}
	}
	return moves
}

// While latencies drift by less than the margins, no server leads twice, even if some are slow.
func TestNoCycle(t *testing.T) {
	moved := 0
	for seed := range uint64(300) {
		s := newSimulation(seed)
		var base []time.Duration
		for _, v := range s.voters {
			base = append(base, v.Usual+time.Duration(s.rnd.IntN(2))*s.upTo(2*slowBy))
		}
		led := []int{0}
		s.run(30*time.Minute, func() {
			if s.leader != led[len(led)-1] {
				led = append(led, s.leader)
			}
			for i := range s.voters {
				if s.voters[i].Latency < base[i] || s.voters[i].Latency == s.voters[i].Usual || s.rnd.IntN(12) == 0 {
					s.voters[i].Latency = base[i] + s.upTo(minGain/5)
				}
			}
		})
		if len(slices.Compact(slices.Sorted(slices.Values(led)))) < len(led) {
			t.Errorf("seed %d: the leaders were %v of %+v", seed, led, s.voters)
		}
		moved += min(len(led)-1, 1)
	}
	if moved < 100 {
		t.Errorf("leadership moved in only %d simulations", moved)
	}
}

// If every leader becomes slow, as from its own traffic, the pauses between moves grow to their maximum.
func TestBackoffBoundsMoves(t *testing.T) {
	for seed := range uint64(30) {
		s := newSimulation(seed)
		moves := s.run(4*time.Hour, func() {
			for i := range s.voters {
				s.voters[i].Latency = s.voters[i].Usual + s.upTo(20*ms)
			}
			s.voters[s.leader].Latency += 500 * ms
		})
		if len(moves) < 8 {
			t.Fatalf("seed %d: moves at %v", seed, moves)
		}
		for i := 2; i < len(moves); i++ {
			if least := min(time.Minute<<(i-2), 32*time.Minute); moves[i]-moves[i-1] < least {
				t.Fatalf("seed %d: moves at %v: the pause before number %d is less than %v", seed, moves, i+1, least)
			}
		}
	}
}

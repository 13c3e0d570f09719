// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

func interchangeable(expect int) Rules {
	r := testRules
	r.Expect = expect
	r.DeadAfter = 10 * time.Second
	return r
}

// In any membership, a voter is demoted exactly if it is dead, in excess, and not needed for a majority.
func TestExpectIsNeverUndercut(t *testing.T) {
	silences := []time.Duration{0, 0, 0, 0, 5 * time.Second, time.Minute, time.Hour}
	demotions := 0
	for seed := range uint64(10000) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		r := interchangeable(rnd.IntN(8))
		if rnd.IntN(5) == 0 {
			r.DemoteAfter = 0
		}
		v := &Membership{Self: "a", Servers: []Server{voter("a")}, Health: map[string]Health{}}
		responding, longest := 1, time.Duration(0)
		for i := range rnd.IntN(12) {
			s := voter(fmt.Sprint("s", i))
			s.Voter = rnd.IntN(4) > 0
			silent := silences[rnd.IntN(len(silences))]
			v.Servers = append(v.Servers, s)
			v.Health[s.ID] = Health{Silent: silent}
			if s.Voter {
				longest = max(longest, silent)
			}
			if s.Voter && silent == 0 {
				responding++
			}
		}
		dead := longest == time.Hour || longest == time.Minute && r.Expect > 0
		remaining := v.voters() - 1
		want := r.DemoteAfter > 0 && dead && remaining >= max(3, r.Expect) && 2*responding > remaining
		c, _ := Next(v, r)
		if (c.Kind != None) != want || want && (c.Kind != Demote || v.Health[c.Server.ID].Silent != longest) {
			t.Fatalf("seed %d: %+v for %+v with %+v", seed, c, v, r)
		}
		if want {
			demotions++
		}
	}
	if demotions < 1000 {
		t.Errorf("only %d demotions were tried", demotions)
	}
}

// A fleet is a cluster whose leader makes one decision per second. Every running server requests a vote.
type fleet struct {
	Membership
	t     *testing.T
	seed  uint64
	rules Rules
}

func (f *fleet) start(id string) {
	f.Requests = append(f.Requests, Server{ID: id, Node: id, Address: id + ":8300", Voter: true})
}

// stop stops a running server. Its successor as the leader knows nothing about the others.
func (f *fleet) stop(i int) {
	led := f.Requests[i].ID == f.Self
	f.Requests = slices.Delete(f.Requests, i, i+1)
	if led {
		f.Self = f.Requests[0].ID
		clear(f.Health)
	}
}

func indexOf(servers []Server, id string) int {
	return slices.IndexFunc(servers, func(s Server) bool { return s.ID == id })
}

func (f *fleet) runningVoters() (n int) {
	for _, s := range f.Servers {
		if s.Voter && indexOf(f.Requests, s.ID) >= 0 {
			n++
		}
	}
	return n
}

func (f *fleet) tick() {
	if 2*f.runningVoters() <= f.voters() || f.voters() < f.rules.Expect {
		f.t.Fatalf("seed %d: %d of %d voters run, and %d are expected", f.seed, f.runningVoters(), f.voters(), f.rules.Expect)
	}
	for _, s := range f.Servers {
		if h := f.Health[s.ID]; indexOf(f.Requests, s.ID) >= 0 {
			f.Health[s.ID] = Health{CaughtUpFor: h.CaughtUpFor + time.Second}
		} else {
			f.Health[s.ID] = Health{Silent: h.Silent + time.Second}
		}
	}
	switch c, _ := Next(&f.Membership, f.rules); c.Kind {
	case Add:
		f.Servers = append(f.Servers, c.Server)
	case Vote, Demote:
		f.Servers[indexOf(f.Servers, c.Server.ID)] = c.Server
	case Remove:
		f.t.Fatalf("seed %d: %+v", f.seed, c)
	}
}

func (f *fleet) await(what string, done func() bool) {
	for seconds := 0; !done(); seconds++ {
		if seconds > 20 {
			f.t.Fatalf("seed %d: waiting for %s: %+v", f.seed, what, f.Membership)
		}
		f.tick()
	}
}

// Servers are replaced one at a time, as soon as the previous replacement votes. The test fails without DeadAfter, and
// without the demotion that precedes a promotion.
func TestRefreshKeepsTheQuorum(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 4))
		expect := 3 + rnd.IntN(5)
		f := &fleet{Membership: Membership{Self: "old0", Health: map[string]Health{}}, t: t, seed: seed, rules: interchangeable(expect)}
		f.rules.Settle = time.Duration(1+rnd.IntN(10)) * time.Second
		for i := range expect {
			f.start(fmt.Sprint("old", i))
		}
		f.Servers = slices.Clone(f.Requests)
		stopFirst := rnd.IntN(2) == 0
		for i := range 30 {
			if stopFirst {
				f.stop(rnd.IntN(expect))
			}
			f.start(fmt.Sprint("new", i))
			f.await("the promotion", func() bool { return f.runningVoters() == len(f.Requests) })
			if stopFirst { // there is no spare vote, so the next stop has to wait
				f.await("the demotion", func() bool { return f.voters() == expect })
			} else {
				f.stop(rnd.IntN(expect))
			}
		}
		f.await("the last demotion", func() bool { return f.voters() == expect })
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"
)

func interchangeable() Rules {
	r := testRules
	r.Interchangeable = true
	r.ForgetAfter = 72 * time.Hour
	return r
}

// Without a new server, the leader takes the vote only of a server that is absent, in excess of three and of MinVoters, and not needed for a
// majority. It removes only a non-voter whose process is gone. Once it has nothing left to do, no such server remains.
func TestDepartedServersGo(t *testing.T) {
	silences := []time.Duration{0, 0, 0, 0, 0, 5 * time.Second, time.Minute, time.Hour, 100 * time.Hour}
	changes := map[Kind]int{}
	for seed := range uint64(10000) {
		rnd := rand.New(rand.NewPCG(seed, 3))
		r := interchangeable()
		r.Interchangeable = rnd.IntN(5) > 0
		r.MinVoters = rnd.IntN(6)
		if rnd.IntN(5) == 0 {
			r.DemoteAfter = 0
		}
		v := &Membership{Self: "a", Servers: []Server{voter("a")}, Health: map[string]Health{}}
		responding := 1
		for i := range rnd.IntN(12) {
			s := voter(fmt.Sprint("s", i))
			s.Voter = rnd.IntN(4) > 0
			h := Health{Silent: silences[rnd.IntN(len(silences))], Presence: Presence(rnd.IntN(3))}
			v.Servers = append(v.Servers, s)
			v.Health[s.ID] = h
			if s.Voter && h.Silent == 0 {
				responding++
			}
		}
		due := func(s Server) Kind {
			h := v.Health[s.ID]
			if r.Interchangeable && v.restoreTolerance(r).Server.ID == s.ID { // TestFailedServerStaysUnlessReplaced has its cases
				return Demote
			}
			dead := h.Silent > r.ForgetAfter || (s.Voter && h.Silent >= time.Hour)
			left := r.Interchangeable && h.Presence == Left && h.Silent > 0
			switch {
			case !left && (!dead || r.DemoteAfter == 0):
			case s.Voter && v.voters() > max(3, r.MinVoters) && 2*responding > v.voters()-1:
				return Demote
			case !s.Voter && r.Interchangeable && h.Presence != Running && 2*responding > v.voters():
				return Remove
			}
			return None
		}
		for c, _ := Next(v, r); c.Kind != None; c, _ = Next(v, r) {
			i := indexOf(v.Servers, c.Server.ID)
			if want := due(v.Servers[i]); c.Kind != want {
				t.Fatalf("seed %d: %+v instead of %v for %+v with %+v", seed, c, want, v, r)
			}
			changes[c.Kind]++
			v.Servers = applied(v.Servers, c)
		}
		if i := slices.IndexFunc(v.Servers, func(s Server) bool { return due(s) != None }); i >= 0 {
			t.Fatalf("seed %d: %s stays in %+v with %+v", seed, v.Servers[i].ID, v, r)
		}
	}
	if changes[Demote] < 1000 || changes[Remove] < 1000 {
		t.Errorf("too few changes were tried: %v", changes)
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
	if 2*f.runningVoters() <= f.voters() || f.voters() < LeastVoters {
		f.t.Fatalf("seed %d: %d of %d voters run", f.seed, f.runningVoters(), f.voters())
	}
	for _, s := range f.Servers {
		if h := f.Health[s.ID]; indexOf(f.Requests, s.ID) >= 0 {
			f.Health[s.ID] = Health{CaughtUpFor: h.CaughtUpFor + time.Second}
		} else {
			f.Health[s.ID] = Health{Silent: h.Silent + time.Second, Presence: Failed}
		}
	}
	c, _ := Next(&f.Membership, f.rules)
	f.Servers = applied(f.Servers, c)
}

func (f *fleet) await(what string, done func() bool) {
	for seconds := 0; !done(); seconds++ {
		if seconds > 60 {
			f.t.Fatalf("seed %d: waiting for %s: %+v", f.seed, what, f.Membership)
		}
		f.tick()
	}
}

// Servers are replaced one at a time, as soon as the previous replacement votes. The test fails without
// removeReplaced.
func TestRefreshKeepsTheQuorum(t *testing.T) {
	for seed := range uint64(200) {
		rnd := rand.New(rand.NewPCG(seed, 4))
		expect := 3 + rnd.IntN(5)
		stopFirst := expect%2 == 0 || rnd.IntN(2) == 0 // otherwise an even cluster looks like one that was enlarged
		f := &fleet{Membership: Membership{Self: "old0", Size: expect, Health: map[string]Health{}}, t: t, seed: seed, rules: interchangeable()}
		f.rules.Settle = time.Duration(1+rnd.IntN(10)) * time.Second
		for i := range expect {
			f.start(fmt.Sprint("old", i))
		}
		f.Servers = slices.Clone(f.Requests)
		for i := range 30 {
			if stopFirst {
				f.stop(rnd.IntN(expect))
			}
			f.start(fmt.Sprint("new", i))
			f.await("the promotion", func() bool { return f.runningVoters() == len(f.Requests) })
			if stopFirst { // there is no spare vote, so the next stop has to wait
				f.await("the removal", func() bool { return f.voters() == expect })
			} else {
				f.stop(rnd.IntN(expect))
			}
		}
		f.await("the last removal", func() bool { return len(f.Servers) == expect })
	}
}

// Each case lists the servers, of which a leads and those in upper case vote. A server responds and has caught up, unless it is marked
// as failed (!), as unresponsive although it runs (?), as one that has left (-), or as one that is catching up (+). All
// servers that respond request a vote. The result is the configuration once no change is due.
func TestFailedServerStaysUnlessReplaced(t *testing.T) {
	for _, tc := range []struct {
		name          string
		size          int
		before, after string
		change        func(*Rules)
	}{
		{name: "a zone reboots", size: 5, before: "A B C D! E!", after: "A B C D E"},
		{name: "one of four reboots", size: 4, before: "A B C D!", after: "A B C D"},
		{name: "a server returns meanwhile", size: 5, before: "A B C D! e", after: "A B C D E"},
		{name: "two return meanwhile", size: 5, before: "A B C! d e", after: "A B C D E"},
		{name: "the cluster was enlarged", size: 3, before: "A B C D! E!", after: "A B C D E"},
		{name: "the size is unknown", before: "A B C! D", after: "A B c D"},
		{name: "a refresh follows a scale-down", size: 5, before: "A B C! d", after: "A B c D"},
		{name: "the same, one server later", size: 5, before: "A B! c! D e", after: "A b c D E"},
		{name: "one of six fails", size: 6, before: "A B C D E F!", after: "A B C D E F"},
		{name: "the second of six fails", size: 6, before: "A B C D E! F!", after: "A B C D e F"},
		{name: "the old server stops last", size: 3, before: "A B C! D", after: "A B D"},
		{name: "the old server stops first", size: 3, before: "A B C! d", after: "A B D"},
		{name: "the new server has not caught up", size: 4, before: "A B C D! e+", after: "A B C D e"},
		{name: "one of four is replaced", size: 4, before: "A B C D! e", after: "A B C E"},
		{name: "one new server replaces only one", size: 5, before: "A B C D! E! f", after: "A B C E F"},
		{name: "two replace two", size: 5, before: "A B C D! E! f g", after: "A B C F G"},
		{name: "a demoted server is replaced first", size: 5, before: "A B C D! e! f", after: "A B C D F"},
		{name: "only one of two demoted servers", size: 5, before: "A B C d! e! f", after: "A B C e F"},
		{name: "a demoted server waits for a replacement", size: 5, before: "A B C D e!", after: "A B C D e"},
		{name: "a new server fails before it votes", size: 3, before: "A B C d!", after: "A B C"},
		{name: "the new server replaces the one that has left", size: 5, before: "A B C D! E- f", after: "A B C D F"},
		{name: "a quarantined server stays", size: 3, before: "A B C? D", after: "A B C D"},
		{name: "the others are no majority", size: 3, before: "A B? C! D+", after: "A B C D", change: func(r *Rules) { r.Near = 0 }},
		{name: "min_quorum", size: 3, before: "A B C! D", after: "A B C D", change: func(r *Rules) { r.MinVoters = 4 }},
		{name: "no cleanup", size: 3, before: "A B C! D", after: "A B C D", change: func(r *Rules) { r.DemoteAfter = 0 }},
		{name: "listed servers", size: 3, before: "A B C! D", after: "A B C D", change: func(r *Rules) { r.Interchangeable = false }},
	} {
		r := interchangeable()
		if tc.change != nil {
			tc.change(&r)
		}
		v := parseMembership(tc.before)
		v.Size = tc.size
		for c, _ := Next(v, r); c.Kind != None; c, _ = Next(v, r) {
			v.Servers = applied(v.Servers, c)
		}
		var got []string
		for _, s := range v.Servers {
			if s.Voter {
				s.ID = strings.ToUpper(s.ID)
			}
			got = append(got, s.ID)
		}
		if got := strings.Join(got, " "); got != tc.after {
			t.Errorf("%s: %s became %s, want %s", tc.name, tc.before, got, tc.after)
		}
	}
}

func parseMembership(text string) *Membership {
	states := map[string]Health{
		"":  {CaughtUpFor: time.Minute},
		"+": {Behind: 1},
		"!": {Silent: 5 * time.Minute, Presence: Failed},
		"?": {Silent: 5 * time.Minute},
		"-": {Silent: 5 * time.Minute, Presence: Left},
	}
	v := &Membership{Self: "a", Health: map[string]Health{}}
	for word := range strings.FieldsSeq(text) {
		s, h := voter(strings.ToLower(word[:1])), states[word[1:]]
		if h.Silent == 0 {
			v.Requests = append(v.Requests, s)
		}
		s.Voter = s.ID != word[:1]
		v.Servers = append(v.Servers, s)
		v.Health[s.ID] = h
	}
	return v
}

// applied returns the configuration after a change.
func applied(servers []Server, c Change) []Server {
	switch i := indexOf(servers, c.Server.ID); c.Kind {
	case Add:
		return append(servers, c.Server)
	case Vote, Demote:
		servers[i] = c.Server
	case Remove:
		return slices.Delete(servers, i, i+1)
	}
	return servers
}

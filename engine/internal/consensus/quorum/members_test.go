// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package quorum

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

var testRules = Rules{ReplaceAfter: time.Minute, DemoteAfter: 10 * time.Minute, Answering: time.Second, Near: 256, Settle: 10 * time.Second}

func voter(id string) Server {
	return Server{ID: id, Node: id[:1], Address: id[:1] + ":8300", Voter: true}
}
func nonvoter(id string) Server { s := voter(id); s.Voter = false; return s }

// The cases follow the replacement of one lost disk, including the changes that must be refused along the way.
func TestNext(t *testing.T) {
	three := []Server{voter("a"), voter("b"), voter("c")}
	dead := Health{Silent: 2 * time.Minute, Behind: 5000}
	elsewhere := Server{ID: "b.1", Node: "b", Address: "other:8300", Voter: true}
	for _, tc := range []struct {
		name    string
		servers []Server
		health  map[string]Health
		asks    Server
		want    Change
		why     string
	}{
		{name: "the lost server is removed first", servers: three, health: map[string]Health{"b": dead}, asks: voter("b.1"), want: Change{Kind: Remove, Server: voter("b")}},
		{name: "no removal of a server that responded recently", servers: three, health: map[string]Health{"b": {Silent: 12 * time.Second}}, asks: elsewhere,
			why: "responded 12s ago"},
		{name: "a server at another address waits for a minute", servers: three, health: map[string]Health{"b": dead}, asks: elsewhere, want: Change{Kind: Remove, Server: voter("b")}},
		{name: "a server at the same address does not", servers: three, health: map[string]Health{"b": {Silent: 2 * time.Second}}, asks: voter("b.1"),
			want: Change{Kind: Remove, Server: voter("b")}},
		{name: "unless the previous one had moved", servers: three, health: map[string]Health{"b": {Silent: 12 * time.Second, Address: elsewhere.Address}}, asks: voter("b.1"),
			why: "responded 12s ago"},
		{name: "or only the recorded address matches", servers: three, health: map[string]Health{"b": {Silent: 12 * time.Second, Address: elsewhere.Address}}, asks: elsewhere,
			why: "responded 12s ago"},
		{name: "or the previous one still responds", servers: three, health: map[string]Health{"b": {Silent: time.Second}}, asks: voter("b.1"), why: "responded 1s ago"},
		{name: "no removal while another server is unresponsive", servers: three, health: map[string]Health{"b": dead, "c": {Silent: 5 * time.Second}}, asks: voter("b.1"),
			why: "not form a quorum"},
		{name: "no removal while another server lags", servers: three, health: map[string]Health{"b": dead, "c": {Behind: 1000}}, asks: voter("b.1"),
			why: "not form a quorum"},
		{name: "the new server is added as a non-voter", servers: []Server{voter("a"), voter("c")}, asks: voter("b.1"), want: Change{Kind: Add, Server: nonvoter("b.1")}},
		{name: "also at an address that another server has left", servers: []Server{voter("a"), voter("c")}, health: map[string]Health{"c": {Address: "b:8300"}},
			asks: Server{ID: "b.1", Node: "b", Address: "c:8300", Voter: true}, want: Change{Kind: Add, Server: Server{ID: "b.1", Node: "b", Address: "c:08300"}}},
		{name: "or at that of a dead server of another node", servers: three, health: map[string]Health{"c": dead},
			asks: Server{ID: "d.1", Node: "d", Address: "c:8300", Voter: true}, want: Change{Kind: Add, Server: Server{ID: "d.1", Node: "d", Address: "c:08300"}}},
		{name: "it catches up", servers: []Server{voter("a"), voter("c"), nonvoter("b.1")}, health: map[string]Health{"b.1": {Behind: 700}}, asks: voter("b.1"),
			why: "lags by 700 entries"},
		{name: "it votes", servers: []Server{voter("a"), voter("c"), nonvoter("b.1")}, health: map[string]Health{"b.1": {CaughtUpFor: 10 * time.Second}}, asks: voter("b.1"),
			want: Change{Kind: Vote, Server: voter("b.1")}},
		{name: "nothing is left to do", servers: []Server{voter("a"), voter("c"), voter("b.1")}, asks: voter("b.1")},
		{name: "a non-voting server never votes", servers: []Server{voter("a"), nonvoter("b")}, health: map[string]Health{"b": {CaughtUpFor: time.Hour}}, asks: nonvoter("b")},
		{name: "a voter requests its demotion", servers: three, asks: nonvoter("b"), want: Change{Kind: Demote, Server: nonvoter("b")}},
		{name: "no demotion of a voter that the quorum needs", servers: three, health: map[string]Health{"c": {Silent: time.Hour}}, asks: nonvoter("b"), why: "not form a quorum"},
		{name: "a non-voter loses its disk again", servers: []Server{voter("a"), voter("c"), nonvoter("b.1")}, asks: voter("b.2"),
			want: Change{Kind: Remove, Server: nonvoter("b.1")}},
		{name: "a second machine with the leader's name", servers: three, asks: voter("a.1"), why: "two machines"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, why := Next(&Membership{Self: "a", Servers: tc.servers, Health: tc.health, Requests: []Server{tc.asks}}, testRules)
			if tc.want.Kind != None {
				tc.want.Request = tc.asks
			}
			if d := cmp.Diff(tc.want, got); d != "" {
				t.Error(d)
			}
			if s := why[tc.asks.ID]; tc.why == "" && s != "" || !strings.Contains(s, tc.why) {
				t.Errorf("why: %q", s)
			}
		})
	}
}

// Unresponsive voters are demoted one at a time, as long as three voters remain and a majority of them responds.
func TestDemote(t *testing.T) {
	five := []Server{voter("a"), voter("b"), voter("c"), voter("d"), voter("e")}
	gone, longer, brief := Health{Silent: 11 * time.Minute}, Health{Silent: time.Hour}, Health{Silent: 9 * time.Minute}
	for _, tc := range []struct {
		name    string
		servers []Server
		health  map[string]Health
		want    Change
	}{
		{name: "all respond", servers: five},
		{name: "one is gone", servers: five, health: map[string]Health{"e": gone}, want: Change{Kind: Demote, Server: nonvoter("e")}},
		{name: "two are gone, and one for longer", servers: five, health: map[string]Health{"d": longer, "e": gone}, want: Change{Kind: Demote, Server: nonvoter("d")}},
		{name: "not for long yet", servers: five, health: map[string]Health{"e": brief}},
		{name: "three would not be left", servers: five[:3], health: map[string]Health{"c": longer}},
		{name: "three are left", servers: five[:4], health: map[string]Health{"d": gone}, want: Change{Kind: Demote, Server: nonvoter("d")}},
		{name: "one without a vote has none to lose", servers: []Server{voter("a"), voter("b"), voter("c"), voter("d"), nonvoter("e")}, health: map[string]Health{"e": longer}},
		{name: "the responding voters would not be a majority", servers: five[:4], health: map[string]Health{"b": brief, "c": brief, "d": gone}},
	} {
		if got, _ := Next(&Membership{Self: "a", Servers: tc.servers, Health: tc.health}, testRules); !cmp.Equal(tc.want, got) {
			t.Errorf("%s: %+v, want %+v", tc.name, got, tc.want)
		}
	}
}

func TestMayRemove(t *testing.T) {
	three := []Server{voter("a"), voter("b"), voter("c")}
	for _, tc := range []struct {
		name, id, why string
		health        map[string]Health
	}{
		{name: "one of three", id: "c"},
		{name: "one that is gone", id: "c", health: map[string]Health{"c": {Silent: time.Hour}}},
		{name: "one of the last two that respond", id: "b", health: map[string]Health{"c": {Silent: time.Hour}}, why: "not form a quorum"},
		{name: "others lack what it has", id: "b", health: map[string]Health{"c": {Behind: 1000}}, why: "not form a quorum"},
		{name: "the leader", id: "a", why: "it so that another one is elected"},
		{name: "one that was removed before", id: "d"},
	} {
		if got := MayRemove(&Membership{Self: "a", Servers: three, Health: tc.health}, tc.id, testRules); (got == "") != (tc.why == "") || !strings.Contains(got, tc.why) {
			t.Errorf("%s: %q", tc.name, got)
		}
	}
}

// For any membership, a change leaves a majority of the new voters responding, and never removes a responding voter. The test
// fails without either of the majority checks, for removal and for promotion.
func TestMajorityStays(t *testing.T) {
	rnd := rand.New(rand.NewPCG(7, 7))
	changes := map[Kind]int{}
	for range 20000 {
		v := &Membership{Self: "a", Servers: []Server{voter("a")}, Health: map[string]Health{}}
		answering := func(id string) bool { return id == v.Self || v.Health[id].Silent <= testRules.Answering }
		for _, id := range []string{"b", "c", "d", "e"}[:1+rnd.IntN(4)] {
			s := voter(id)
			s.Voter = rnd.IntN(4) > 0
			v.Servers = append(v.Servers, s)
			h := Health{Silent: []time.Duration{0, 0, 3 * time.Second, time.Hour}[rnd.IntN(4)]}
			if rnd.IntN(3) > 0 {
				h.CaughtUpFor = time.Minute
			}
			v.Health[id] = h
		}
		asks := v.Servers[rnd.IntN(len(v.Servers))]
		asks.Voter = true
		if rnd.IntN(2) == 0 {
			asks.ID += ".1"
		}
		v.Requests = []Server{asks}
		was := 0
		for _, s := range v.Servers {
			if s.Voter && answering(s.ID) {
				was++
			}
		}
		c, _ := Next(v, testRules)
		changes[c.Kind]++
		voters, well := 0, 0
		for _, s := range v.Servers {
			if s.ID == c.Server.ID {
				if c.Kind == Remove && s.Voter && answering(s.ID) {
					t.Fatalf("%+v removes a responding voter: %+v", c, v)
				}
				if c.Kind == Remove {
					continue
				}
				s = c.Server
			}
			if s.Voter {
				voters++
				if answering(s.ID) {
					well++
				}
			}
		}
		if (c.Kind == Remove && c.Server.Voter || c.Kind == Vote) && 2*well <= voters {
			t.Fatalf("%+v leaves %d of %d voters responding, previously %d: %+v", c, well, voters, was, v)
		}
	}
	if changes[Remove] < 100 || changes[Vote] < 100 {
		t.Errorf("too few changes were tried: %v", changes)
	}
}

// A new leader must not count a server that is down as responsive because its own term is young.
func TestUnheardServerIsNoMajority(t *testing.T) {
	for unheard, want := range map[bool]Kind{false: Demote, true: None} {
		v := &Membership{
			Self:     "a",
			Servers:  []Server{{ID: "a", Voter: true}, {ID: "b", Voter: true}, {ID: "c", Voter: true}},
			Requests: []Server{{ID: "b"}},
			Health:   map[string]Health{"c": {Unheard: unheard}},
		}
		if got, _ := Next(v, Rules{}); got.Kind != want {
			t.Errorf("c unheard %t: change %v, want %v", unheard, got.Kind, want)
		}
	}
}

// A server that restarts while it joins has two requests. The one that would remove it is that of its earlier process.
func TestChangeNamesItsRequest(t *testing.T) {
	current, earlier := voter("b.1"), voter("b.2")
	v := &Membership{Self: "a", Servers: []Server{voter("a"), nonvoter("b.1")}, Requests: []Server{current, earlier}}
	if got, _ := Next(v, testRules); got.Request != earlier {
		t.Errorf("got %+v", got)
	}
}

// In each case, b requests to lose its vote, and e has not caught up yet.
func TestDemotionWaitsForSuccessors(t *testing.T) {
	three := []Server{voter("a"), voter("b"), voter("c"), nonvoter("e")}
	four := []Server{voter("a"), voter("b"), voter("c"), voter("d"), nonvoter("e")}
	resigning, joining := nonvoter("b"), voter("e")
	leaving := resigning
	leaving.Leaves = true
	for name, tc := range map[string]struct {
		view Membership
		why  string // empty if b is demoted
	}{
		"no server is joining":             {Membership{Servers: three, Requests: []Server{resigning}}, ""},
		"two voters would remain":          {Membership{Servers: three, Requests: []Server{resigning, joining}}, "are joining"},
		"three voters remain":              {Membership{Servers: four, Requests: []Server{resigning, joining}}, ""},
		"the leader resigns too":           {Membership{Servers: four, Requests: []Server{resigning}, Resigns: true}, "can lead"},
		"a server that leaves cannot wait": {Membership{Servers: four, Requests: []Server{leaving}, Resigns: true}, ""},
	} {
		tc.view.Self = "a"
		got, why := Next(&tc.view, testRules)
		if (got.Kind == Demote) != (tc.why == "") || !strings.Contains(why["b"], tc.why) {
			t.Errorf("%s: got %+v and %q, want the reason %q", name, got, why["b"], tc.why)
		}
	}
}

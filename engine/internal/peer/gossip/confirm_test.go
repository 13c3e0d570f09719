// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"
)

const home, elsewhere = "10.0.0.1:8300", "10.0.0.1:9"

var errSilent = errors.New("no response")

// A hearing runs a witness against nodes that respond as the test decides.
type hearing struct {
	*witness
	now     time.Time
	saved   string
	revoked bool
	ask     func(address string) (Statement, error)
}

func newHearing() *hearing {
	h := &hearing{now: time.Now()}
	h.witness = newWitness(&Config{Node: "self", Probe: time.Second, Trust: &Trust{
		Ask:     func(_ context.Context, _, address string) (Statement, error) { return h.ask(address) },
		Revoked: func(string, string) bool { return h.revoked },
	}})
	return h
}

func claim(status Status, address, id string) []Member {
	return []Member{{Name: "web", Address: address, Status: status, Tags: map[string]string{"id": id}}}
}

// respondsAt returns a node that makes a statement at one address.
func respondsAt(at string, s Statement) func(string) (Statement, error) {
	return func(address string) (Statement, error) {
		if address != at {
			return Statement{}, errSilent
		}
		return s, nil
	}
}

func states(status Status, address string) Statement {
	return Statement{Address: address, Status: status, Tags: map[string]string{"id": "own"}}
}

func failsWith(err error) func(string) (Statement, error) {
	return func(string) (Statement, error) { return Statement{}, err }
}

// round completes the inquiries about some claims, and describes the members before and after.
func (h *hearing) round(claims []Member) (before, after string) {
	describe := func() string {
		var all []string
		for _, m := range h.merge(claims) {
			all = append(all, fmt.Sprint(m.Status, " ", m.Address, " ", m.Tags["id"], map[bool]string{true: " unconfirmed"}[m.Unconfirmed]))
		}
		return strings.Join(all, ", ")
	}
	h.now = h.now.Add(time.Minute)
	before = describe()
	for _, q := range h.due(h.now, func(string) string { return h.saved }) {
		q.run(context.Background(), h.trust)
		h.conclude(q, h.now)
	}
	return before, describe()
}

func TestWitness(t *testing.T) {
	const unchanged = "alive " + home + " own"
	live, dead, empty := respondsAt(home, states(Alive, home)), failsWith(errSilent), respondsAt(home, Statement{})
	for name, test := range map[string]struct {
		claims []Member
		node   func(string) (Statement, error)
		want   string
	}{
		"false failure":           {claim(Failed, home, "own"), live, unchanged},
		"false leave":             {claim(Left, home, "own"), live, unchanged},
		"false prune":             {nil, live, unchanged},
		"false address":           {claim(Alive, elsewhere, "own"), live, unchanged},
		"false ID":                {claim(Alive, home, "other"), live, unchanged},
		"failure at a false port": {claim(Failed, elsewhere, "own"), live, unchanged},
		"forwarded connection":    {claim(Alive, elsewhere, "own"), respondsAt(elsewhere, states(Alive, home)), unchanged},
		"invalid statement":       {claim(Alive, home, "other"), respondsAt(home, states(99, home)), unchanged},
		"out of descriptors":      {claim(Failed, home, "own"), failsWith(syscall.EMFILE), unchanged},
		"an empty statement":      {claim(Alive, home, "new"), empty, unchanged},
		"failure":                 {claim(Failed, elsewhere, "other"), dead, "failed " + home + " own"},
		"leave":                   {claim(Leaving, home, "own"), respondsAt(home, states(Left, home)), "left " + home + " own"},
		"prune":                   {nil, dead, ""},
		"move":                    {claim(Alive, elsewhere, "own"), respondsAt(elsewhere, states(Alive, elsewhere)), "alive " + elsewhere + " own"},
		"revoked":                 {claim(Alive, home, "other"), failsWith(ErrRevoked), "left " + home + " own"},
	} {
		h := newHearing()
		h.ask = live
		if before, after := h.round(claim(Alive, home, "own")); before != unchanged+" unconfirmed" || after != unchanged {
			t.Fatalf("a new member is %q, and then %q", before, after)
		}
		h.ask = test.node
		if before, after := h.round(test.claims); before != unchanged || after != test.want {
			t.Errorf("%s: got %q, and then %q, want %q", name, before, after, test.want)
		}
	}
}

func TestWitnessOverTime(t *testing.T) {
	h := newHearing()
	expect := func(step string, claims []Member, want string) {
		t.Helper()
		if _, got := h.round(claims); got != want {
			t.Errorf("%s: got %q, want %q", step, got, want)
		}
	}
	h.saved, h.ask = home, respondsAt(home, states(Alive, home))
	expect("a false claim after a restart", claim(Failed, elsewhere, "other"), "alive "+home+" own")
	h.ask = failsWith(errSilent)
	expect("the node dies during the dispute", claim(Failed, elsewhere, "other"), "failed "+home+" own")
	expect("a false return", claim(Alive, home, "own"), "failed "+home+" own")
	h.ask = respondsAt(home, states(Alive, home))
	expect("its return", claim(Alive, home, "own"), "alive "+home+" own")
	h.ask, h.revoked = failsWith(errSilent), true
	h.expire()
	expect("a revoked node that blocks the servers", claim(Alive, home, "own"), "left "+home+" own")
	expect("forgotten", nil, "")
	if len(h.records) > 0 {
		t.Errorf("records remain: %v", h.records)
	}
}

// A revoked node counts as a client node that has left, also if it had failed before or claims to be a server.
func TestRevokedNodeHasLeft(t *testing.T) {
	for _, status := range []Status{Alive, Failed} {
		h, statement := newHearing(), states(Alive, home)
		statement.Tags["role"] = "consul"
		h.ask = respondsAt(home, statement)
		h.round(claim(Alive, home, "own"))
		claims := claim(status, home, "own")
		h.ask = failsWith(errSilent)
		h.round(claims)
		h.revoked = true
		h.expire()
		h.round(claims)
		if got := h.merge(claims); len(got) != 1 || got[0].Status != Left || got[0].Tags["role"] != "node" {
			t.Errorf("a node that was %v is published as %+v", status, got)
		}
	}
}

// The failure of 30 % of 2,000 nodes takes one round of inquiries, also while invented members occupy their own limit.
func TestMassFailureIsConfirmedInOneRound(t *testing.T) {
	const nodes, failed = 2000, 600
	h := newHearing()
	h.ask = respondsAt(home, states(Alive, home))
	var claims []Member
	add := func(prefix string) {
		for i := range nodes {
			claims = append(claims, Member{Name: fmt.Sprint(prefix, i), Address: home, Status: Alive, Tags: map[string]string{"id": "own"}})
		}
	}
	due := func() []*inquiry {
		h.merge(claims)
		return h.due(h.now, func(string) string { return "" })
	}
	add("node-")
	for all := due(); len(all) > 0; all = due() {
		for _, q := range all {
			q.run(t.Context(), h.trust)
			h.conclude(q, h.now)
		}
	}
	add("invented-")
	if got := len(due()); got != maxInquiries {
		t.Errorf("%d inquiries about invented members", got)
	}
	for i := range failed {
		claims[i].Status = Failed
	}
	if got := len(due()); got != failed {
		t.Errorf("%d inquiries about %d failures", got, failed)
	}
}

// Otherwise any TLS service at the address of a dead node could keep its locks.
func TestServersDoNotBelieveThatANodeIsBusy(t *testing.T) {
	ask := func(context.Context, string, string) (Statement, error) { return Statement{}, ErrBusy }
	for _, clientNode := range []bool{false, true} {
		q := inquiry{known: addressOf("x"), failure: true}
		q.run(t.Context(), &Trust{Ask: ask, ServersOnly: clientNode})
		if inconclusive(q.err) != clientNode {
			t.Errorf("a client node asks: %t: %v", clientNode, q.err)
		}
	}
}

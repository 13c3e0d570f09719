// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// randomObjects adds objects of every kind to a list. They refer to random earlier ones, and have the given index.
func randomObjects(rng *rand.Rand, all objects, index uint64) objects {
	pick := func(kind migrateproto.Kind) migrateproto.Ref {
		some := slices.DeleteFunc(slices.Clone(all), func(o migrateproto.Object) bool { return o.Kind != kind })
		return some[rng.IntN(len(some))].Ref
	}
	links := func(kind migrateproto.Kind) []api.ACLLink { return []api.ACLLink{{ID: pick(kind).ID}}[:rng.IntN(2)] }
	for _, kind := range migrateproto.Kinds()[1:] {
		for range 1 + rng.IntN(3) {
			var o migrateproto.Object
			switch id := fmt.Sprint("o", len(all)); kind {
			case migrateproto.KindPolicy:
				o = policy(id, id, "")
			case migrateproto.KindRole:
				o = migrateproto.OfRole(api.ACLRole{ID: id, Name: id, Policies: links(migrateproto.KindPolicy)})
			case migrateproto.KindMethod:
				o = migrateproto.OfMethod(api.ACLAuthMethod{Name: id})
			case migrateproto.KindRule:
				o = migrateproto.OfRule(api.ACLBindingRule{ID: id, AuthMethod: pick(migrateproto.KindMethod).ID})
			case migrateproto.KindToken:
				method := []string{"", pick(migrateproto.KindMethod).ID}[rng.IntN(2)]
				o = migrateproto.OfToken(api.ACLToken{AccessorID: id, SecretID: id, Policies: links(migrateproto.KindPolicy), Roles: links(migrateproto.KindRole), AuthMethod: method})
			case migrateproto.KindNode:
				o = migrateproto.OfNode(api.Node{Node: id})
			case migrateproto.KindService:
				o = migrateproto.OfService(pick(migrateproto.KindNode).ID, api.NodeService{ID: id})
			case migrateproto.KindCheck:
				s := pick(migrateproto.KindService)
				o = migrateproto.OfCheck(api.HealthCheck{Node: s.Node, CheckID: id, ServiceID: s.ID})
			default:
				o = migrateproto.OfQuery(api.PreparedQuery{ID: id, Name: id})
			}
			o.CreateIndex, o.ModifyIndex = index, index
			all = append(all, o)
		}
	}
	return all
}

// without deletes objects as a cluster does: together with what belongs to them, and from the links of tokens and roles.
func without(all objects, deleted func(migrateproto.Ref) bool) objects {
	gone := map[migrateproto.Ref]bool{}
	return portable(slices.DeleteFunc(portable(all, true, time.Time{}), func(o migrateproto.Object) bool {
		gone[o.Ref] = deleted(o.Ref) || slices.ContainsFunc(dependencies(&o), func(d migrateproto.Ref) bool {
			return gone[d] && d.Kind != migrateproto.KindPolicy && d.Kind != migrateproto.KindRole
		})
		return gone[o.Ref]
	}), true, time.Time{})
}

// A reverse migration deletes exactly what was deleted in Holdfast and is no longer needed in Consul. This also holds
// if Holdfast has learned to store everything meanwhile.
func TestWayBackLosesNothing(t *testing.T) {
	t.Parallel()
	const moved, later = 10, 11
	for seed := range uint64(60) {
		rng := rand.New(rand.NewPCG(seed, 0))
		consul, unstorable := randomObjects(rng, nil, moved), map[migrateproto.Ref]bool{}
		for i := range consul {
			unstorable[consul[i].Ref] = rng.IntN(6) == 0
		}
		check := refusing(func(o *migrateproto.Object) bool { return unstorable[o.Ref] })

		source := portable(consul, true, time.Time{})
		must(0, source.screen(t.Context(), nil, check))(t)
		copied := decide(source, nil, nil, &consent{copied: never, created: never}).put
		h := history{receipt: migrateproto.NewReceipt("Consul", moved, true, leftBehind(source, nil))}
		switch seed % 3 {
		case 0: // Holdfast was upgraded, and can now store everything
			check = refusing(never)
			fallthrough
		case 1:
			consul = randomObjects(rng, consul, later)
		default: // the release that ran the first migration wrote no receipt, and the operator consents
			h = history{toConsul: true, waived: true}
		}

		holdfast, target := without(copied, func(migrateproto.Ref) bool { return rng.IntN(3) == 0 }), portable(consul, true, time.Time{})
		must(0, errors.Join(holdfast.screen(t.Context(), target, refusing(never)), target.screen(t.Context(), holdfast, check)))(t)
		plan := decide(holdfast, target, nil, &consent{overwrite: true, prune: true, back: true, history: h, copied: never, created: never})
		after := without(consul, func(r migrateproto.Ref) bool { return slices.Contains(plan.delete, r) })

		wasCopied, inHoldfast, remains, needed := copied.byRef(), holdfast.byRef(), after.byRef(), map[migrateproto.Ref]bool{}
		for i := range slices.Backward(target) {
			o := &target[i]
			switch deleted := wasCopied[o.Ref] != nil && inHoldfast[o.Ref] == nil; {
			case wasCopied[o.Ref] == nil && !equal(o, remains[o.Ref]):
				t.Errorf("seed %d: %v was never copied, and is lost or has lost a link", seed, o.Ref)
			case wasCopied[o.Ref] != nil && (remains[o.Ref] == nil) != (deleted && !needed[o.Ref]):
				t.Errorf("seed %d: %v remains: %t, deleted in Holdfast: %t, needed: %t", seed, o.Ref, remains[o.Ref] != nil, deleted, needed[o.Ref])
			case (remains[o.Ref] == nil) != slices.ContainsFunc(plan.deleted, func(i Item) bool { return i.Name == nameOf(o) }):
				t.Errorf("seed %d: the report is wrong about %v", seed, o.Ref)
			}
			for _, d := range dependencies(o) {
				needed[d] = needed[d] || remains[o.Ref] != nil && inHoldfast[o.Ref] == nil
			}
		}
	}
}

func TestProvenance(t *testing.T) {
	key, left, role := migrateproto.KeyRef("a"), migrateproto.KeyRef("A"), migrateproto.Ref{Kind: migrateproto.KindRole, ID: "r"}
	receipt := migrateproto.NewReceipt("Consul dc1", 10, true, []migrateproto.Ref{left})
	imported := func(datacenter string) migrateproto.State {
		file := Info{Product: File, State: migrateproto.State{Datacenter: datacenter}}
		return migrateproto.State{Receipt: migrateproto.NewReceipt(file.origin(), 10, true, nil)}
	}
	for name, tc := range map[string]struct {
		state             migrateproto.State
		waived            bool
		ref               migrateproto.Ref
		created, modified uint64
		want              provenance
	}{
		"copied":                   {migrateproto.State{Receipt: receipt}, false, key, 5, 10, received},
		"skipped":                  {migrateproto.State{Receipt: receipt}, false, left, 5, 10, skipped},
		"skipped, with consent":    {migrateproto.State{Receipt: receipt}, true, left, 5, 11, skipped},
		"changed later":            {migrateproto.State{Receipt: receipt}, false, key, 5, 11, newer},
		"created again":            {migrateproto.State{Receipt: receipt}, false, left, 11, 11, newer},
		"newer, with consent":      {migrateproto.State{Receipt: receipt}, true, key, 11, 11, received},
		"ACLs were disabled":       {migrateproto.State{Receipt: migrateproto.NewReceipt("Consul dc1", 10, false, nil)}, false, role, 5, 5, skipped},
		"imported":                 {imported(""), false, key, 5, 5, received},
		"imported from there":      {imported("dc1"), false, key, 5, 5, received},
		"imported from elsewhere":  {imported("dc2"), false, key, 5, 5, unrecorded},
		"from another datacenter":  {migrateproto.State{Receipt: migrateproto.NewReceipt("Consul dc2", 10, true, nil)}, false, key, 5, 5, unrecorded},
		"too much was skipped":     {migrateproto.State{Receipt: migrateproto.NewReceipt("Consul dc1", 10, true, make([]migrateproto.Ref, 50_000))}, false, key, 5, 5, unrecorded},
		"no receipt":               {migrateproto.State{}, false, key, 5, 5, unrecorded},
		"unrecorded, with consent": {migrateproto.State{}, true, key, 5, 5, received},
	} {
		h := historyOf(&Info{Product: Holdfast, State: tc.state}, &Info{Product: Consul, State: migrateproto.State{Datacenter: "dc1"}}, &Options{PruneUncopied: tc.waived})
		if got := h.of(tc.ref, tc.created, tc.modified); got != tc.want {
			t.Errorf("%s: %d, want %d", name, got, tc.want)
		}
	}
	for _, h := range []history{{toConsul: true}, {toConsul: true, waived: true}, {toConsul: true, waived: true, receipt: &migrateproto.Receipt{}}} {
		if got := h.ofKey(&migrateproto.Key{Session: "s"}); got != locked {
			t.Errorf("a lock with %+v: %d", h, got)
		}
	}
}

func marked(o migrateproto.Object) migrateproto.Object {
	o.Unsupported = "refused"
	return o
}

func TestWayBackKeeps(t *testing.T) {
	const deny = `key "k" { policy = "deny" }`
	node := migrateproto.OfNode(api.Node{Node: "n"})
	for name, tc := range map[string]struct {
		holdfast, consul objects
		sessions         []api.Session
		want             []string
	}{
		"a namesake of what was skipped": {holdfast: objects{policy("q", "a", "")}, consul: objects{marked(policy("p", "a", deny))}, want: []string{"unsupported a"}},
		"a token that cannot go back":    {holdfast: objects{marked(token("t", "s"))}, consul: objects{policy("p", "a", deny), token("t", "s", "p")}, want: []string{"kept a", "unsupported t"}},
		"a node with a session":          {consul: objects{node}, sessions: []api.Session{{Node: "N"}}, want: []string{"kept n"}},
		"a needed policy whose name is taken": {
			holdfast: objects{policy("q", "a", "")}, consul: objects{policy("p", "a", deny), policy("q", "b", ""), marked(token("t", "s", "p"))}, want: []string{"kept t", "kept a", "conflict a"},
		},
		"until the token in use is updated": {holdfast: objects{token("t", "own")}, consul: objects{policy("p", "a", ""), token("t", "own", "p")}, want: []string{"deferred a"}},
	} {
		source, target := portable(tc.holdfast, true, time.Now()), portable(tc.consul, true, time.Now())
		source.adoptIDs(target)
		p := decide(source, target, tc.sessions, &consent{overwrite: true, prune: true, back: true, copied: never, created: never, needed: target.needed(migrateproto.HashSecret("own"))})
		var got []string
		for i, items := range [][]Item{p.deleted, p.deferred, p.kept, p.unsupported, p.conflicts} {
			for _, item := range items {
				got = append(got, []string{"deleted ", "deferred ", "kept ", "unsupported ", "conflict "}[i]+item.Name)
			}
		}
		if d := cmp.Diff(tc.want, got); d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

// The server's check finds an invalid binding rule, even if a new auth method is in an earlier request.
func TestCheckAcrossRequests(t *testing.T) {
	t.Parallel()
	target, _ := start(t).connect()
	all := objects{migrateproto.OfMethod(api.ACLAuthMethod{Name: "m", Type: api.AuthMethodJWT, Config: []byte(`{"JWKSURL": "https://127.0.0.1:1"}`)})}
	for range batchItems {
		all = append(all, migrateproto.OfRule(api.ACLBindingRule{ID: migrateproto.ManagementID, AuthMethod: "m", BindType: "unknown", BindName: "a"}))
	}
	if reasons := must(target.Check(t.Context(), all))(t); len(reasons) != len(all) || reasons[0] != "" || slices.Contains(reasons[1:], "") {
		t.Errorf("the first reason is %q, and the last of %d is %q", reasons[0], len(reasons), reasons[len(reasons)-1])
	}
}

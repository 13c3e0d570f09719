// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lineage

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"
)

// id returns an ID with one nonce per letter.
func id(founders, recoveries string) (id ID) {
	for _, c := range founders {
		id.Founders = append(id.Founders, Nonce(c))
	}
	for _, c := range recoveries {
		id.Recoveries = append(id.Recoveries, Nonce(c))
	}
	return id
}

func servers(ids ...raft.ServerID) (all Servers) {
	for _, id := range ids {
		all = append(all, raft.Server{ID: id, Address: raft.ServerAddress(id[:1] + ":1")})
	}
	return all
}

func TestCompare(t *testing.T) {
	for name, tc := range map[string]struct {
		own, other ID
		want       Relation
	}{
		"both from a release without lineages": {ID{}, ID{}, Same},
		"one from such a release":              {id("ab", ""), ID{}, Unrelated},
		"such a cluster after a recovery":      {ID{}, id("", "x"), Newer},
		"founders saw different majorities":    {id("ab", ""), id("bc", ""), Same},
		"another bootstrap":                    {id("abc", ""), id("def", ""), Unrelated},
		"another bootstrap, recovered":         {id("abc", ""), id("def", "x"), Unrelated},
		"two recoveries ago":                   {id("a", "xy"), id("a", ""), Older},
		"separate recoveries":                  {id("a", "x"), id("a", "yz"), Unrelated},
	} {
		if got := tc.own.Compare(tc.other); got != tc.want {
			t.Errorf("%s: %v, want %v", name, got, tc.want)
		}
	}
	if a, b := id("ab", ""), id("bc", ""); a.Merge(b).String() != b.Merge(a).String() {
		t.Error("merged IDs have different names")
	}
	if !Bootstrap("a", "").IsZero() {
		t.Error("a founder without lineages is locked out of its own cluster")
	}
}

func TestChoose(t *testing.T) {
	peer := func(id ID, leads bool) Peer { return Peer{Record: Record{ID: id}, Leads: leads} }
	for name, tc := range map[string]struct {
		peers []Peer
		want  string // empty for no choice
	}{
		"only abandoned servers":     {[]Peer{peer(id("k", ""), true)}, ""},
		"no peers":                   {nil, ""},
		"no leader":                  {[]Peer{peer(id("a", ""), false)}, "a"},
		"an abandoned leader":        {[]Peer{peer(id("a", ""), true), peer(id("a", "x"), false)}, "x"},
		"unrelated, one leads":       {[]Peer{peer(id("a", ""), false), peer(id("b", ""), true)}, "b"},
		"unrelated, without leaders": {[]Peer{peer(id("a", ""), false), peer(id("b", ""), false)}, ""},
	} {
		if got, ok := Choose(id("k", "x"), tc.peers); got.ID.String() != tc.want || ok != (tc.want != "") {
			t.Errorf("%s: %v, %t, want %q", name, got.ID, ok, tc.want)
		}
	}
}

func TestNext(t *testing.T) {
	request := servers("a", "b")
	request[1].Suffrage = raft.Nonvoter
	self := Peer{ID: "b", Last: Position{3, 10}, Term: 4, Suspended: true}
	behind := Peer{ID: "a", Last: Position{2, 20}, Term: 7, Suspended: true}
	for name, tc := range map[string]struct {
		peers  []Peer
		action Action
		reason string
	}{
		"the most complete log":       {[]Peer{behind}, Recover, ""},
		"an unrelated server leads":   {[]Peer{behind, {ID: "c", Leads: true, Record: Record{ID: id("z", "")}}}, Recover, ""},
		"a survivor is down":          {nil, Wait, "waiting for a:"},
		"a survivor is not suspended": {[]Peer{{ID: "a"}}, Wait, "waiting for a:"},
		"a survivor has more":         {[]Peer{{ID: "a", Last: Position{3, 11}, Suspended: true}}, Wait, "most complete"},
		"equal logs":                  {[]Peer{{ID: "a", Last: self.Last, Suspended: true}}, Wait, "most complete"},
		"different lists":             {[]Peer{{ID: "a", Suspended: true, Request: servers("a")}}, Wait, "different servers"},
		"a lost server is back":       {[]Peer{behind, {ID: "c"}}, Cancel, "not listed"},
		"the only voter survives":     {[]Peer{{ID: "a", Suspended: true, SoleVoter: true}}, Cancel, "quorum"},
		"there is a leader":           {[]Peer{{ID: "a", Leads: true}}, Cancel, "leader"},
	} {
		got := Next(request, self, tc.peers)
		if got.Action != tc.action || !strings.Contains(got.Reason, tc.reason) {
			t.Errorf("%s: %+v", name, got)
		}
		if d := cmp.Diff(Recovery{Source: "b", Base: self.Last, Term: 8, Servers: servers("a", "b")}, got.Recovery); got.Action == Recover && d != "" {
			t.Errorf("%s: %s", name, d)
		}
	}
}

func TestAdmits(t *testing.T) {
	before := Record{ID: id("a", "x")}
	after := before.After(Recovery{Base: Position{3, 10}, Servers: servers("a", "b")})
	for name, tc := range map[string]struct {
		peer Peer
		want bool
	}{
		"a survivor":                 {Peer{ID: "b", Record: before, Last: Position{3, 10}}, true},
		"not listed":                 {Peer{ID: "c", Record: before}, false},
		"has received entries since": {Peer{ID: "b", Record: before, Last: Position{4, 10}}, false},
		"missed an earlier recovery": {Peer{ID: "b", Record: Record{ID: id("a", "")}}, false},
	} {
		if got := after.Admits(tc.peer); got != tc.want {
			t.Errorf("%s: %t", name, got)
		}
	}
}

func TestRecordFile(t *testing.T) {
	dir := t.TempDir()
	if r, err := Load(dir); err != nil || !r.ID.IsZero() {
		t.Fatalf("without a file: %+v, %v", r, err)
	}
	want := Record{ID: id("ab", "x"), Nonce: "a", Superseded: true, Recovery: Recovery{"a", Position{3, 10}, 5, servers("a")}}
	if err := Save(dir, want); err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{dir, "testdata"} { // the latter pins version 1
		if got, err := Load(dir); err != nil || !cmp.Equal(want, got) {
			t.Errorf("%s: %+v, %v", dir, got, err)
		}
	}
	data, err := os.ReadFile(filepath.Join(dir, FileName))
	if err != nil {
		t.Fatal(err)
	}
	for _, tc := range []struct {
		from, to string
		want     error
	}{
		{`"x"`, `"y"`, errCorrupt}, {"holdfast", "other", errCorrupt}, {`"version":1`, `"version":3`, errCorrupt},
		{"}\n", `,"version":2,"crc32":1}`, errVersion},
	} {
		if _, err := decode(bytes.Replace(data, []byte(tc.from), []byte(tc.to), 1)); !errors.Is(err, tc.want) {
			t.Errorf("with %s: %v", tc.to, err)
		}
	}
}

func TestScrubFindsEveryFlippedBit(t *testing.T) {
	if err := Scrub("testdata"); err != nil {
		t.Fatalf("an intact file: %v", err)
	}
	data, err := os.ReadFile(filepath.Join("testdata", FileName))
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	for bit := range 8 * len(data) {
		flipped := bytes.Clone(data)
		flipped[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(filepath.Join(dir, FileName), flipped, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := Scrub(dir); !errors.Is(err, errCorrupt) {
			t.Errorf("%q: got %v, want a corrupt file", flipped, err)
		}
	}
}

var peersForms = []string{
	`[{"id": "a", "address": "a:1"}, {"id": "b.7c1e90d2", "address": "b:1", "non_voter": false}]`,
	`[{"id": "a", "address": "a:1"}, {"id": "b", "address": "b:1"}]`,
	`[{"id": "6f2d1c9e-7a53-4c1e-9a55-0f5b3d1c2e4f", "address": "a:1"}, {"address": "b:1"}]`,
	`["a:1", "b:1"]`,
}

func TestParsePeers(t *testing.T) {
	for _, text := range peersForms {
		if got, err := ParsePeers([]byte(text), servers("a", "b.7c1e90d2", "c"), "a"); err != nil || !cmp.Equal(got, servers("a", "b.7c1e90d2")) {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func FuzzParsePeers(f *testing.F) {
	for _, text := range append(peersForms, `[null]`, `[{"id": "a"}]`) {
		f.Add([]byte(text))
	}
	known := servers("a", "b.7c1e90d2", "c")
	f.Fuzz(func(t *testing.T, data []byte) {
		got, _ := ParsePeers(data, known, "a")
		for _, s := range got {
			if !known.Has(s.ID) || s.Address == "" || !got.Has("a") || len(got) > len(known) {
				t.Errorf("accepted %v", got)
			}
		}
	})
}

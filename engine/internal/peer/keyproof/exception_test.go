// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/hashicorp/go-hclog"
)

func TestDecide(t *testing.T) {
	const settle = time.Minute
	var (
		now     = time.Unix(1000, 0)
		long    = now.Add(-settle)
		briefly = now.Add(-settle / 2)

		a, b     = Member{"a", true, true}, Member{"b", true, true}
		oldB     = Member{"b", true, false}
		web      = Member{"web", false, true}
		oldWeb   = Member{"web", false, false}
		onlyB    = []string{"b"}
		justWeb  = []string{"web"}
		stranger = []string{"b", "stranger"}
	)
	for name, tc := range map[string]struct {
		was      state
		evidence Evidence
		want     state
		needing  []string
	}{
		"an older server":             {state{Stage: excepting, Awaited: onlyB, unneededSince: long}, Evidence{Members: []Member{a, oldB}, Servers: onlyB}, state{Stage: excepting, Awaited: onlyB}, onlyB},
		"an older client node":        {state{Stage: excepting, unneededSince: long}, Evidence{Members: []Member{a, oldWeb}}, state{Stage: excepting}, justWeb},
		"a server that is not seen":   {state{Stage: excepting, Awaited: onlyB, unneededSince: long}, Evidence{Members: []Member{a}, Servers: onlyB}, state{Stage: excepting, Awaited: onlyB}, onlyB},
		"that server is removed":      {state{Stage: excepting, Awaited: onlyB}, Evidence{Members: []Member{a}}, state{Stage: excepting, unneededSince: now}, nil},
		"that server is upgraded":     {state{Stage: excepting, Awaited: onlyB}, Evidence{Members: []Member{a, b}, Servers: onlyB}, state{Stage: excepting, unneededSince: now}, nil},
		"that server is rolled back":  {state{Stage: excepting, unneededSince: briefly}, Evidence{Members: []Member{a, oldB}, Servers: onlyB}, state{Stage: excepting}, onlyB},
		"members may be missing":      {state{Stage: excepting, unneededSince: briefly}, Evidence{Members: []Member{a, b}}, state{Stage: excepting, unneededSince: briefly}, nil},
		"no older node is left":       {state{Stage: excepting, unneededSince: long}, Evidence{Members: []Member{a, b, web}}, state{Stage: enforcing}, nil},
		"a stranger has joined raft":  {state{Stage: excepting, unneededSince: long}, Evidence{Members: []Member{a, b}, Servers: stranger}, state{Stage: enforcing}, nil},
		"a client node that is alone": {state{Stage: excepting, unneededSince: long}, Evidence{Members: []Member{web}}, state{Stage: excepting}, nil},

		"a new cluster":                  {state{Stage: fresh, unneededSince: long}, Evidence{Members: []Member{a, b}}, state{Stage: enforcing}, nil},
		"a new server that is alone":     {state{Stage: fresh, Awaited: onlyB}, Evidence{Members: []Member{a}, Servers: onlyB}, state{Stage: fresh, Awaited: onlyB}, onlyB},
		"a new node among older ones":    {state{Stage: fresh, unneededSince: long}, Evidence{Members: []Member{a, oldWeb}}, state{Stage: excepting}, justWeb},
		"gossip that anyone could forge": {state{Stage: fresh, unneededSince: long}, Evidence{Members: []Member{a, oldWeb}, Forgeable: true}, state{Stage: fresh}, justWeb},

		"an older node after the end": {state{Stage: enforcing}, Evidence{Members: []Member{a, oldB}, Servers: onlyB}, state{Stage: enforcing}, nil},
	} {
		tc.evidence.Now, tc.evidence.Settle = now, settle
		got, needing := decide(tc.was, tc.evidence)
		if diff := cmp.Diff(tc.want, got, cmp.AllowUnexported(state{}), cmpopts.IgnoreFields(state{}, "Older")) + cmp.Diff(tc.needing, needing); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestGuardAfterRestart(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	start := func(what string, want stage) *Guard {
		t.Helper()
		g := NewGuard(Config{Dir: dir, Signs: []string{"data"}, Logger: hclog.NewNullLogger()})
		if err := g.Begin(nil, nil); err != nil || g.stage() != want {
			t.Fatalf("%s: %s, %v; want %s", what, g.stage(), err, want)
		}
		return g
	}
	start("a new node", fresh)
	write("data", "")
	start("its second start", fresh)
	write(File, "{")
	start("a damaged file", fresh)

	if err := os.Remove(filepath.Join(dir, File)); err != nil {
		t.Fatal(err)
	}
	start("an upgraded node", excepting)
	g := start("its second start", excepting)
	for range 2 {
		g.Review(Evidence{Now: time.Now(), Members: []Member{{"a", true, true}}})
	}
	if err := g.Save(); err != nil {
		t.Fatal(err)
	}
	g = start("after the exception", enforcing)
	g.FoundOlder()
	if g.Excepts() || g.Enforced().Err() == nil {
		t.Error("an older node has reopened the exception")
	}
}

func TestDecideRemembersOlderMembers(t *testing.T) {
	type since = map[string]time.Time
	var (
		now     = time.Unix(100000, 0)
		recent  = now.Add(-time.Minute)
		expired = now.Add(-time.Hour)
		a       = Member{"a", true, true}
	)
	for name, tc := range map[string]struct {
		was      since
		members  []Member
		departed []string
		want     since
	}{
		"it is a member":          {members: []Member{{Name: "web"}}, want: since{"web": {}}},
		"a restart has lost it":   {was: since{"web": {}}, want: since{"web": now}},
		"it is still missing":     {was: since{"web": recent}, want: since{"web": recent}},
		"it returns as it was":    {was: since{"web": expired}, members: []Member{{Name: "web"}}, want: since{"web": {}}},
		"it returns upgraded":     {was: since{"web": recent}, members: []Member{{Name: "web", Proves: true}}},
		"it leaves, or is pruned": {was: since{"web": {}}, departed: []string{"web"}},
		"it does not return":      {was: since{"web": expired}},
	} {
		got, needing := decide(state{Stage: excepting, Older: tc.was, unneededSince: expired}, Evidence{
			Now: now, Members: append(tc.members, a), Departed: tc.departed, Settle: time.Second, ReconnectTimeout: time.Hour,
		})
		if diff := cmp.Diff(tc.want, got.Older, cmpopts.EquateEmpty()); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
		if len(needing) != len(tc.want) || (got.Stage == enforcing) != (len(tc.want) == 0) {
			t.Errorf("%s: %s for %q", name, got.Stage, needing)
		}
	}
}

// restarted returns the guard of a node with data, after it has settled among members that all prove the key.
func restarted(t *testing.T, dir string, optional bool, remembered ...string) *Guard {
	t.Helper()
	g := NewGuard(Config{Dir: dir, Signs: []string{"."}, Optional: optional, Logger: hclog.NewNullLogger()})
	if err := g.Begin(nil, remembered); err != nil {
		t.Fatal(err)
	}
	settle(t, g)
	return g
}

func settle(t *testing.T, g *Guard) {
	t.Helper()
	for range 2 {
		g.Review(Evidence{Now: time.Now(), Members: []Member{{"a", true, true}}, ReconnectTimeout: time.Hour})
	}
	if err := g.Save(); err != nil {
		t.Fatal(err)
	}
}

func TestGuardAwaitsMembersAcrossRestarts(t *testing.T) {
	dir := t.TempDir()
	restarted(t, dir, false, "a", "web")
	g := restarted(t, dir, false) // gossip has forgotten web by now
	if needing, made := g.Exception(); !made || !cmp.Equal(needing, []string{"web"}) {
		t.Fatalf("the exception is %v for %q", made, needing)
	}
	if g.Forget("other") || !g.Forget("web") {
		t.Error("Forget should know only web")
	}
	settle(t, g)
	if g.Excepts() {
		t.Error("the exception outlasts the last older node")
	}
}

func TestGuardAfterRollback(t *testing.T) {
	dir := t.TempDir()
	if restarted(t, dir, false).Excepts() {
		t.Fatal("the first upgrade has not ended")
	}
	restarted(t, dir, true)
	if !restarted(t, dir, false, "b").Excepts() {
		t.Error("the second upgrade makes no exception for the older server")
	}
}

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"stage":"excepting","awaited":["b"]}`))
	f.Add([]byte(`{"version":1,"stage":""}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := parse(text); err == nil && s.Stage != fresh && s.Stage != excepting && s.Stage != enforcing {
			t.Errorf("accepted the stage %q", s.Stage)
		}
	})
}

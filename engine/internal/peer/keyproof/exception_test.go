// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keyproof

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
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
		"an older server":             {state{excepting, onlyB, long}, Evidence{Members: []Member{a, oldB}, Servers: onlyB}, state{Stage: excepting, Awaited: onlyB}, onlyB},
		"an older client node":        {state{excepting, nil, long}, Evidence{Members: []Member{a, oldWeb}}, state{Stage: excepting}, justWeb},
		"a server that is not seen":   {state{excepting, onlyB, long}, Evidence{Members: []Member{a}, Servers: onlyB}, state{Stage: excepting, Awaited: onlyB}, onlyB},
		"that server is removed":      {state{Stage: excepting, Awaited: onlyB}, Evidence{Members: []Member{a}}, state{excepting, nil, now}, nil},
		"that server is upgraded":     {state{Stage: excepting, Awaited: onlyB}, Evidence{Members: []Member{a, b}, Servers: onlyB}, state{excepting, nil, now}, nil},
		"that server is rolled back":  {state{excepting, nil, briefly}, Evidence{Members: []Member{a, oldB}, Servers: onlyB}, state{Stage: excepting}, onlyB},
		"members may be missing":      {state{excepting, nil, briefly}, Evidence{Members: []Member{a, b}}, state{excepting, nil, briefly}, nil},
		"no older node is left":       {state{excepting, nil, long}, Evidence{Members: []Member{a, b, web}}, state{Stage: enforcing}, nil},
		"a stranger has joined raft":  {state{excepting, nil, long}, Evidence{Members: []Member{a, b}, Servers: stranger}, state{Stage: enforcing}, nil},
		"a client node that is alone": {state{excepting, nil, long}, Evidence{Members: []Member{web}}, state{Stage: excepting}, nil},

		"a new cluster":                  {state{fresh, nil, long}, Evidence{Members: []Member{a, b}}, state{Stage: enforcing}, nil},
		"a new server that is alone":     {state{Stage: fresh, Awaited: onlyB}, Evidence{Members: []Member{a}, Servers: onlyB}, state{Stage: fresh, Awaited: onlyB}, onlyB},
		"a new node among older ones":    {state{fresh, nil, long}, Evidence{Members: []Member{a, oldWeb}}, state{Stage: excepting}, justWeb},
		"gossip that anyone could forge": {state{fresh, nil, long}, Evidence{Members: []Member{a, oldWeb}, Forgeable: true}, state{Stage: fresh}, justWeb},

		"an older node after the end": {state{Stage: enforcing}, Evidence{Members: []Member{a, oldB}, Servers: onlyB}, state{Stage: enforcing}, nil},
	} {
		tc.evidence.Now, tc.evidence.Settle = now, settle
		got, needing := decide(tc.was, tc.evidence)
		if diff := cmp.Diff(tc.want, got, cmp.AllowUnexported(state{})) + cmp.Diff(tc.needing, needing); diff != "" {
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
		if err := g.Begin(nil); err != nil || g.stage() != want {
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

func FuzzParse(f *testing.F) {
	f.Add([]byte(`{"version":1,"stage":"excepting","awaited":["b"]}`))
	f.Add([]byte(`{"version":1,"stage":""}`))
	f.Fuzz(func(t *testing.T, text []byte) {
		if s, err := parse(text); err == nil && s.Stage != fresh && s.Stage != excepting && s.Stage != enforcing {
			t.Errorf("accepted the stage %q", s.Stage)
		}
	})
}

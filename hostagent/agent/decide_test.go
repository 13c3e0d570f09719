// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agent

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/supervise"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/statefile"
)

func twoStores() *agentapi.Spec {
	return &agentapi.Spec{Node: "a", Cluster: agentapi.Cluster{Name: "orders", ID: "c1"}, Stores: []agentapi.StoreSpec{{Path: "/d1"}, {Path: "/d2"}}}
}

// A spec is rejected if it is for another node or moves a store.
func TestCompatible(t *testing.T) {
	both := storesRecord{Stores: []storeRecord{{"/d1", "s1"}, {"/d2", "s2"}}}
	for _, tc := range []struct {
		name   string
		first  bool // the node has no spec yet
		stores storesRecord
		was    func(*agentapi.Spec) // edits the current spec
		change func(*agentapi.Spec)
		field  string // the rejected field, or empty if the spec is accepted
		says   string
	}{
		{name: "the first spec", first: true},
		{name: "the same", stores: both},
		{name: "another log level", stores: both, change: func(s *agentapi.Spec) { s.Log.Level = "debug" }},
		{name: "a third store", stores: both, change: func(s *agentapi.Spec) { s.Stores = append(s.Stores, agentapi.StoreSpec{Path: "/d3"}) }},
		{name: "other stores before any was created", change: func(s *agentapi.Spec) { s.Stores = s.Stores[1:] }},
		{name: "another cluster", change: func(s *agentapi.Spec) { s.Cluster.ID = "c2" }, field: "cluster.id", says: `"c2": this node has "c1"`},
		{name: "another cluster's name", change: func(s *agentapi.Spec) { s.Cluster.Name = "bills" }, field: "cluster.name", says: "bills"},
		{name: "another node", change: func(s *agentapi.Spec) { s.Node = "b" }, field: "node", says: `"b": this node has "a"`},
		{name: "stores swapped", stores: both, change: func(s *agentapi.Spec) { s.Stores[0], s.Stores[1] = s.Stores[1], s.Stores[0] }, field: "stores.0.path", says: "with ID s1 is at /d1"},
		{name: "a store moved", stores: both, change: func(s *agentapi.Spec) { s.Stores[1].Path = "/d9" }, field: "stores.1.path", says: "with ID s2 is at /d2"},
		{name: "a store removed", stores: both, change: func(s *agentapi.Spec) { s.Stores = s.Stores[:1] }, field: "stores.1.path", says: "s2"},
		{name: "a store's disk left out", stores: both, was: func(s *agentapi.Spec) { s.Stores[1].Disk = &agentapi.Disk{Mount: "/d2"} }, field: "stores.1.disk", says: "/d2"},
		{name: "a disk added to an existing store", stores: both, change: func(s *agentapi.Spec) { s.Stores[1].Disk = &agentapi.Disk{Mount: "/d2"} }},
		{name: "the spec was lost, the stores are known", first: true, stores: both, change: func(s *agentapi.Spec) { s.Stores[0].Path = "/d9" }, field: "stores.0.path", says: "s1"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			current, spec := twoStores(), twoStores()
			if tc.first {
				current = nil
			}
			if tc.was != nil {
				tc.was(current)
			}
			if tc.change != nil {
				tc.change(spec)
			}
			err := compatible(current, spec, tc.stores)
			e, ok := errors.AsType[*problem.Cause](err)
			switch {
			case tc.field == "" && err != nil:
				t.Error(err)
			case tc.field != "" && (!ok || e.Field != tc.field || !strings.Contains(e.Why, tc.says) || e.Next == ""):
				t.Errorf("%+v, want a refusal of %s that contains %q", err, tc.field, tc.says)
			}
		})
	}
}

// TestAbsent checks the state of an engine that has no process.
func TestAbsent(t *testing.T) {
	for _, tc := range []struct {
		s    supervise.State
		want string
	}{
		{supervise.State{Wanted: true, Ready: true}, agentapi.EngineStarting},
		{supervise.State{Wanted: true, Ready: true, Failures: 1}, agentapi.EngineFailed},
		{supervise.State{Wanted: true}, agentapi.EngineFailed}, // its directories are not ready
		{supervise.State{Ready: true}, agentapi.EngineStopped},
		{supervise.State{Failures: 3}, agentapi.EngineStopped},
	} {
		if got := stateWithoutProcess(tc.s); got != tc.want {
			t.Errorf("%+v: %s, want %s", tc.s, got, tc.want)
		}
	}
}

// Only changes that need no restart trigger a reload.
func TestReloads(t *testing.T) {
	hot, cold := agentapi.Change{Attribute: "log.level"}, agentapi.Change{Attribute: "ports.http", Restart: true}
	for _, tc := range []struct {
		name    string
		current *agentapi.Spec
		changes []agentapi.Change
		want    bool
	}{
		{"nothing", twoStores(), nil, false},
		{"hot", twoStores(), []agentapi.Change{hot}, true},
		{"cold", twoStores(), []agentapi.Change{cold}, false},
		{"both", twoStores(), []agentapi.Change{cold, hot}, true},
		{"the first spec", nil, []agentapi.Change{hot}, false},
	} {
		if got := reloads(tc.current, tc.changes); got != tc.want {
			t.Errorf("%s: %v", tc.name, got)
		}
	}
}

// A persisting problem keeps its start time, and a new problem gets its own.
func TestSince(t *testing.T) {
	at := func(what, why string, second int64) agentapi.Problem {
		return agentapi.Problem{What: what, Why: why, At: time.Unix(second, 0)}
	}
	old := []agentapi.Problem{at("a", "x", 1), at("b", "x", 2)}
	got := keepStartTimes(old, []agentapi.Problem{at("b", "x", 9), at("a", "y", 9)})
	if d := cmp.Diff([]agentapi.Problem{at("b", "x", 2), at("a", "y", 9)}, got); d != "" {
		t.Errorf("(-want +got): %s", d)
	}
}

func TestLoadRecord(t *testing.T) {
	for _, tc := range []struct {
		name, text string
		found      bool
		err        error
	}{
		{"good", `{"format": 1, "stores": []}`, true, nil},
		{"missing", "", false, nil},
		{"cut", `{"format": 1, "sto`, false, statefile.ErrMalformed},
		{"empty", " ", false, statefile.ErrMalformed},
		{"later", `{"format": 2}`, false, statefile.ErrVersion},
		{"no format", `{}`, false, statefile.ErrVersion},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "stores.json")
			if tc.text != "" {
				if err := os.WriteFile(path, []byte(tc.text), 0o600); err != nil {
					t.Fatal(err)
				}
			}
			_, found, err := storesFile.Load(filepath.Dir(path))
			if found != tc.found || !errors.Is(err, tc.err) {
				t.Fatalf("found %v, %v", found, err)
			}
			if e, ok := errors.AsType[*problem.Cause](err); err != nil && (!ok || e.Next == "" || !strings.Contains(e.Why, path)) {
				t.Errorf("%v, want %s and a next step", err, path)
			}
		})
	}
}

// leaving is a fake supervisor whose killed process exits at a given time.
type leaving struct {
	supervisor
	gone time.Time // zero if it never exits
}

func (l leaving) State() supervise.State {
	if !l.gone.IsZero() && !time.Now().Before(l.gone) {
		return supervise.State{Failures: 1}
	}
	return supervise.State{Process: &supervise.Info{}, Killed: true}
}

func (l leaving) Until(ctx context.Context, ok func(supervise.State) bool) error {
	for !ok(l.State()) {
		select {
		case <-time.After(time.Millisecond):
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	return nil
}

// An exiting process is not reported as held while the kernel terminates its threads.
func TestSettled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			after time.Duration
			held  bool
		}{
			"it exits":            {exitGracePeriod / 2, false},
			"blocked on disk I/O": {0, true},
		} {
			l := leaving{}
			if tc.after > 0 {
				l.gone = time.Now().Add(tc.after)
			}
			if s := settled(t.Context(), l); s.Killed != tc.held {
				t.Errorf("%s: %+v", name, s)
			}
		}
	})
}

// TestMayReplace checks when a lost store may be recreated. A local SSD needs no permission, but the cluster must have
// other voters.
func TestMayReplace(t *testing.T) {
	local := agentapi.StoreSpec{Disk: &agentapi.Disk{LocalSSD: true}}
	for name, tc := range map[string]struct {
		store  agentapi.StoreSpec
		alone  bool // no other server votes
		asked  bool // an apply allows it
		may    bool
		marked bool // the plan marks it as lost, so an apply must allow the replacement
	}{
		"a disk":                              {store: agentapi.StoreSpec{Disk: &agentapi.Disk{}}, marked: true},
		"a disk, allowed":                     {store: agentapi.StoreSpec{Disk: &agentapi.Disk{}}, asked: true, may: true, marked: true},
		"a directory, allowed":                {asked: true, marked: true},
		"a local SSD":                         {store: local, may: true},
		"a local SSD, of one server":          {store: local, alone: true},
		"a local SSD, of one server, allowed": {store: local, alone: true, asked: true},
	} {
		s := &agentapi.Spec{Node: "a", Stores: []agentapi.StoreSpec{tc.store}, Servers: []agentapi.Server{{Name: "a", Voter: true}, {Name: "b", Voter: !tc.alone}}}
		may, otherwise := mayReplace(s, 0, tc.asked)
		if may != tc.may || !may && otherwise == "" {
			t.Errorf("%s: %t, %q", name, may, otherwise)
		}
		if o := lostStore(s, "stores.0"); o.Lost != tc.marked {
			t.Errorf("%s: %+v", name, o)
		}
	}
}

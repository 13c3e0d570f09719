// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func changeObjects(t testing.TB, ops ...TxnOp) Command {
	t.Helper()
	c, err := ChangeObjects(ops...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func formatObjects(c Catalog) string {
	var b strings.Builder
	for _, of := range []ObjectTable{ACL, Queries} {
		for _, o := range c.Objects(of, "") {
			fmt.Fprintf(&b, "%s alias=%s session=%s %s %d %d\n", o.Name, o.Alias, o.Session, o.JSON, o.CreateIndex, o.ModifyIndex)
		}
	}
	return b.String()
}

// TestObjects applies a sequence of object operations to one state machine.
func TestObjects(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: LatestLevel()}, NewSession(&Session{ID: "s"}))
	one := func(name, alias, session string) *Object {
		return &Object{Name: name, Alias: alias, Session: session, JSON: []byte(`{}`)}
	}
	for _, s := range []struct {
		name string
		cmd  Command
		why  string // expected rejection, if any
		want string
	}{
		{"a new one", changeObjects(t, ACL.Set(one("p/1", "ops", ""))), "", "p/1 alias=ops session= {} 2 2\n"},
		{"the same again", changeObjects(t, ACL.Set(one("p/1", "ops", ""))), "", "p/1 alias=ops session= {} 2 2\n"},
		{"its alias is taken", changeObjects(t, ACL.Set(one("p/2", "ops", ""))), AliasTaken, "p/1 alias=ops session= {} 2 2\n"},
		{"in another table it is not", changeObjects(t, Queries.Set(one("q", "ops", "s"))), "", "p/1 alias=ops session= {} 2 2\nq alias=ops session=s {} 3 3\n"},
		{"all or nothing", changeObjects(t, ACL.Delete("p/1"), ACL.SetIf(one("p/3", "", ""), 7)), "index is stale", "p/1 alias=ops session= {} 2 2\nq alias=ops session=s {} 3 3\n"},
		{"a released alias", changeObjects(t, ACL.SetIf(one("p/1", "dev", ""), 2), ACL.SetIf(one("p/2", "ops", ""), 0)), "",
			"p/1 alias=dev session= {} 2 4\np/2 alias=ops session= {} 4 4\nq alias=ops session=s {} 3 3\n"},
		{"one without its session", changeObjects(t, Queries.Set(one("r", "", "none"))), UnknownSession, "p/1 alias=dev session= {} 2 4\np/2 alias=ops session= {} 4 4\nq alias=ops session=s {} 3 3\n"},
		{"the session ends", Command{Op: OpEndSession, Key: "s"}, "", "p/1 alias=dev session= {} 2 4\np/2 alias=ops session= {} 4 4\n"},
		{"delete an existing and a missing object", changeObjects(t, ACL.Delete("p/1"), ACL.Delete("p/9")), "", "p/2 alias=ops session= {} 4 4\n"},
	} {
		before := m.Index()
		res := apply(t, m, s.cmd)[0]
		if why := res.Refused(); res.OK != (s.why == "") || s.why != "" && !strings.Contains(why.Error(), s.why) {
			t.Errorf("%s: %+v", s.name, res)
		}
		if diff := cmp.Diff(s.want, formatObjects(m.Catalog())); diff != "" {
			t.Errorf("%s: %s", s.name, diff)
		}
		if s.cmd.Op == OpObjects && m.Index() != before {
			t.Errorf("%s: the partition's index advanced", s.name)
		}
		again := throughSnapshot(t, m)
		if got := formatObjects(again.Catalog()); got != s.want {
			t.Errorf("%s: from its snapshot\n%s", s.name, got)
		}
		for _, o := range m.Catalog().Objects(ACL, "") {
			if found, ok := again.Catalog().Aliased(ACL, o.Alias); !ok || found.Name != o.Name {
				t.Errorf("%s: %s is not found by %q: %+v", s.name, o.Name, o.Alias, found)
			}
		}
	}
	if _, ok := m.Catalog().Aliased(ACL, "dev"); ok {
		t.Error("the alias of a deleted object still resolves")
	}
}

// TestWaitForObjects checks that a change to an object table advances only that table's query and QueryCatalog.
func TestWaitForObjects(t *testing.T) {
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: LatestLevel()}, changeObjects(t, Queries.Set(&Object{Name: "q", JSON: []byte("{}")})))
	for kind, want := range map[QueryKind]bool{QueryPrepared: true, QueryACL: false, QueryCatalog: true, QueryNodes: false} {
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		if _, err := m.Wait(ctx, Query{Kind: kind}, 1); errors.Is(err, context.Canceled) == want {
			t.Errorf("query %d: %v", kind, err)
		}
	}
}

func objectBatch(t testing.TB) []byte {
	t.Helper()
	return AppendBatch(nil, Command{Op: OpLevel, Index: 5}, NewSession(&Session{ID: "s"}),
		changeObjects(t, ACL.Set(&Object{Name: "t/1", Alias: "secret", JSON: []byte(`{"a":1}`)}), Queries.SetIf(&Object{Name: "q", Alias: "web", Session: "s", JSON: []byte(`{}`)}, 0)),
		changeObjects(t, ACL.Delete("t/0")))
}

// TestGoldenObjects pins the formats of level 5.
func TestGoldenObjects(t *testing.T) {
	batch := objectBatch(t)
	golden(t, "batch.level5.golden", batch)
	m := New()
	if _, err := m.Apply(batch); err != nil {
		t.Fatal(err)
	}
	var snap bytes.Buffer
	if _, err := m.Snapshot().WriteTo(&snap); err != nil {
		t.Fatal(err)
	}
	golden(t, "snapshot.level5.golden", snap.Bytes())
}

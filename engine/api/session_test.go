// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package api_test

import (
	"errors"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
)

func TestSessions(t *testing.T) {
	ctx := t.Context()
	b := endpointtest.NewMemory("p2")
	b.Node.Node = "n1"
	c := client(t, node(t, b))
	id, err := c.SessionCreate(ctx, api.SessionOptions{Name: "worker", TTL: time.Minute, LockDelay: -1, DeleteKeys: true, NodeChecks: []string{}})
	must(t, err)
	s, m, err := c.Session(ctx, id, api.Read{})
	must(t, err)
	want := api.Session{ID: id, Name: "worker", Node: "n1", TTL: "1m0s", Behavior: "delete", NodeChecks: []string{}, CreateIndex: m.Index, ModifyIndex: m.Index}
	if diff := cmp.Diff(want, s); diff != "" {
		t.Error(diff)
	}
	if all, _, err := c.Sessions(ctx, "n1", api.Read{}); err != nil || len(all) != 1 || all[0].ID != id {
		t.Errorf("sessions of the node: %+v, %v", all, err)
	}
	if all, _, err := c.Sessions(ctx, "", api.Read{Partition: "p2"}); err != nil || len(all) != 0 {
		t.Errorf("sessions of another partition: %+v, %v", all, err)
	}
	if ok, err := c.Acquire(ctx, "k", []byte("mine"), id, api.Write{Flags: 7}); !ok || err != nil {
		t.Errorf("Acquire = %v, %v", ok, err)
	}
	if ok, err := c.Release(ctx, "k", nil, "another", api.Write{}); ok || err != nil {
		t.Errorf("Release by another = %v, %v", ok, err)
	}
	if s, err := c.SessionRenew(ctx, id, ""); err != nil || s.ID != id {
		t.Errorf("SessionRenew = %+v, %v", s, err)
	}
	must(t, c.SessionDestroy(ctx, id, ""))
	must(t, c.SessionDestroy(ctx, id, ""))
	_, renewed := c.SessionRenew(ctx, id, "")
	_, _, read := c.Session(ctx, id, api.Read{})
	_, acquired := c.Acquire(ctx, "k", nil, id, api.Write{})
	for what, err := range map[string]error{"SessionRenew": renewed, "Session": read, "Acquire": acquired} {
		if !errors.Is(err, api.ErrNoSession) {
			t.Errorf("%s of a destroyed session: %v", what, err)
		}
	}
	if _, _, err := c.Get(ctx, "k", api.Read{}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("its key should be gone: %v", err)
	}
}

func TestTxn(t *testing.T) {
	ctx := t.Context()
	c := client(t, node(t, endpointtest.NewMemory()))
	pairs, err := c.Txn(ctx, []api.TxnOp{
		{Verb: api.VerbCheckNotExists, Key: "a"},
		{Verb: api.VerbSet, Key: "a", Value: []byte("one"), Flags: 3},
		{Verb: api.VerbGet, Key: "a"},
	}, "")
	must(t, err)
	if len(pairs) != 2 || string(pairs[1].Value) != "one" || pairs[1].Flags != 3 || pairs[0].Value != nil {
		t.Errorf("%+v", pairs)
	}
	_, err = c.Txn(ctx, []api.TxnOp{
		{Verb: api.VerbCAS, Key: "a", Index: 99},
		{Verb: api.VerbSet, Key: "b"},
		{Verb: api.VerbGet, Key: "c"},
	}, "")
	refused, ok := errors.AsType[*api.TxnError](err)
	if !ok || len(refused.Errors) != 2 || refused.Errors[1].OpIndex != 2 {
		t.Fatalf("%v", err)
	}
	if _, _, err := c.Get(ctx, "b", api.Read{}); !errors.Is(err, api.ErrNotFound) {
		t.Errorf("the transaction was partially applied: %v", err)
	}
	_, err = c.Txn(ctx, make([]api.TxnOp, api.MaxTxnOps+1), "")
	if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != 413 {
		t.Errorf("too many operations: %v", err)
	}
}

// TestWait checks that a blocking query returns on a change or when its wait time expires.
func TestWait(t *testing.T) {
	ctx := t.Context()
	c := client(t, node(t, endpointtest.NewMemory()))
	must(t, c.Put(ctx, "k", []byte("1"), api.Write{}))
	_, m, err := c.Get(ctx, "k", api.Read{})
	must(t, err)
	same, unchanged, err := c.Get(ctx, "k", api.Read{Index: m.Index, Wait: time.Millisecond})
	if err != nil || string(same.Value) != "1" || unchanged.Index != m.Index {
		t.Errorf("after the wait time: %+v, %+v, %v", same, unchanged, err)
	}
	put := make(chan error, 1)
	go func() { put <- c.Put(ctx, "k", []byte("2"), api.Write{}) }()
	p, next, err := c.Get(ctx, "k", api.Read{Index: m.Index})
	if err != nil || string(p.Value) != "2" || next.Index <= m.Index {
		t.Errorf("after a change: %+v, %+v, %v", p, next, err)
	}
	must(t, <-put)
}

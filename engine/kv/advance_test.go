// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestAdvance(t *testing.T) {
	const theirs = 1_000_000
	register, err := Register(&api.CatalogRegistration{Node: "n", Service: &api.NodeService{Service: "web"}})
	if err != nil {
		t.Fatal(err)
	}
	m := New()
	apply(t, m, Command{Op: OpLevel, Index: LatestLevel()}, register, Command{Op: OpPut, Key: "old"})
	apply(t, m, Advance(theirs, []Entry{{Key: "new", LockIndex: 7}, {Key: "old", LockIndex: 3}}), Advance(5, []Entry{{Key: "new", LockIndex: 2}}))
	apply(t, m, Command{Op: OpPut, Key: "new"})
	if e := m.Read(Query{Kind: QueryGet, Key: "new"}).Entries[0]; e.CreateIndex <= theirs || e.LockIndex != 7 {
		t.Errorf("a new key: %+v", e)
	}
	if e := m.Read(Query{Kind: QueryGet, Key: "old"}).Entries[0]; e.ModifyIndex > theirs || e.LockIndex != 3 {
		t.Errorf("an existing key: %+v", e)
	}
	apply(t, m, AdvanceQueries(2*theirs))
	for _, q := range []Query{
		{Kind: QueryGet, Key: "missing"}, {Kind: QueryList}, {Kind: QueryList, Key: "o"}, {Kind: QuerySessions}, {Kind: QueryNodes}, {Kind: QueryServices},
		{Kind: QueryChecks}, {Kind: QueryACL}, {Kind: QueryPrepared}, {Kind: QueryService, Key: "web"}, {Kind: QueryService, Key: "missing"}, {Kind: QueryNode, Key: "n"},
	} {
		if index := m.Read(q).Index; index <= 2*theirs {
			t.Errorf("%+v has index %d", q, index)
		}
	}
	for _, c := range []Command{Advance(1<<60, nil), Advance(1, []Entry{{Key: "k", LockIndex: 1 << 60}}), Advance(1, []Entry{{}}), {Op: OpAdvance, Value: []byte{9}}} {
		if err := c.Validate(); !errors.Is(err, ErrInvalid) {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

// A follower that has learned the leader's index of the catalog waits until its own has reached it.
func TestAdvanceWakesCatalogQueries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const theirs = 1_000_000
		m := New()
		apply(t, m, Command{Op: OpLevel, Index: LatestLevel()})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		woken := make(chan error, 1)
		go func() {
			_, err := m.Wait(ctx, Query{Kind: QueryCatalog}, theirs)
			woken <- err
		}()
		synctest.Wait()
		apply(t, m, Advance(theirs, nil))
		if err := <-woken; err != nil {
			t.Errorf("the index is %d, but the wait has ended with %v", m.Catalog().Index(Query{Kind: QueryCatalog}), err)
		}
	})
}

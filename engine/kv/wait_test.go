// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
)

// TestWait checks which changes wake which blocking queries.
func TestWait(t *testing.T) {
	subjects := map[string]Query{
		"key a/b":      {Kind: QueryGet, Key: "a/b"},
		"key a/bc":     {Kind: QueryGet, Key: "a/bc"},
		"prefix a/":    {Kind: QueryList, Key: "a/"},
		"keys of a/b":  {Kind: QueryKeys, Key: "a/b", Separator: "/"},
		"prefix x/":    {Kind: QueryList, Key: "x/"},
		"all":          {Kind: QueryList},
		"all sessions": {Kind: QuerySessions},
		"session s":    {Kind: QuerySession, Key: "s"},
	}
	for _, tc := range []struct {
		name string
		do   []Command
		wake []string
	}{
		{"a put", []Command{{Op: OpPut, Key: "a/b"}}, []string{"key a/b", "prefix a/", "keys of a/b", "all"}},
		{"a put of a longer key", []Command{{Op: OpPut, Key: "a/bc"}}, []string{"key a/bc", "prefix a/", "keys of a/b", "all"}},
		{"a new key", []Command{{Op: OpPut, Key: "x/new"}}, []string{"prefix x/", "all"}},
		{"nothing", []Command{{Op: OpBarrier}, {Op: OpCAS, Key: "a/b", Index: 99}, {Op: OpDelete, Key: "x/none"}, {Op: OpTxn, Value: AppendTxn(nil, []TxnOp{{Verb: VerbSet, Key: "a/b"}, {Verb: VerbGet, Key: "none"}})}}, nil},
		{"a deletion", []Command{{Op: OpDelete, Key: "a/b"}}, []string{"key a/b", "prefix a/", "keys of a/b", "all"}},
		{"a deleted tree", []Command{{Op: OpDeleteTree, Key: "a/b"}}, []string{"key a/b", "key a/bc", "prefix a/", "keys of a/b", "all"}},
		{"everything deleted", []Command{{Op: OpDeleteTree}}, []string{"key a/b", "key a/bc", "prefix a/", "keys of a/b", "prefix x/", "all"}},
		{"a session", []Command{NewSession(&Session{ID: "t"})}, []string{"all sessions"}},
		{"the end of a session", []Command{{Op: OpEndSession, Key: "s"}}, []string{"key a/b", "prefix a/", "keys of a/b", "all", "all sessions", "session s"}},
		{"a transaction", []Command{{Op: OpTxn, Value: AppendTxn(nil, []TxnOp{{Verb: VerbSet, Key: "x/y"}})}}, []string{"prefix x/", "all"}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := New()
				apply(t, m, Command{Op: OpPut, Key: "a/bc"}, NewSession(&Session{ID: "s"}), Command{Op: OpLock, Key: "a/b", Session: "s"})
				ctx, cancel := context.WithCancel(t.Context())
				woken := map[string]chan error{}
				for name, q := range subjects {
					woken[name] = make(chan error, 1)
					index := m.Read(q).Index
					go func() {
						_, err := m.Wait(ctx, q, index)
						woken[name] <- err
					}()
				}
				synctest.Wait()
				apply(t, m, tc.do...)
				synctest.Wait()
				got := map[string]bool{}
				for name := range subjects {
					select {
					case err := <-woken[name]:
						if got[name] = true; err != nil {
							t.Errorf("%s: %v", name, err)
						}
					default:
					}
				}
				for _, name := range tc.wake {
					if !got[name] {
						t.Errorf("%s was not woken", name)
					}
					delete(got, name)
				}
				for name := range got {
					t.Errorf("%s was woken", name)
				}
				cancel()
				synctest.Wait()
				for name := range subjects {
					select {
					case err := <-woken[name]:
						if !errors.Is(err, context.Canceled) {
							t.Errorf("%s: %v", name, err)
						}
					default:
					}
				}
				if n := m.waits.n.Load(); n != 0 || len(m.waits.mu.subjects) != 0 || len(m.waits.mu.lengths) != 0 {
					t.Errorf("%d clients, %d subjects and %d lengths are left", n, len(m.waits.mu.subjects), len(m.waits.mu.lengths))
				}
			})
		})
	}
}

// TestWaitMissesNothing follows keys with blocking queries during writes. Every client must see the final state. It
// fails if Wait checks the state before it registers.
func TestWaitMissesNothing(t *testing.T) {
	m := New()
	const last = 2000
	done := make(chan error, 4) // one result per client
	for _, q := range []Query{{Kind: QueryGet, Key: "k"}, {Kind: QueryList, Key: "k"}, {Kind: QueryGet, Key: "k"}, {Kind: QueryKeys}} {
		go func() {
			for index := uint64(1); index < last; {
				seen, err := m.Wait(t.Context(), q, index)
				if err != nil {
					done <- err
					return
				}
				index = max(m.Read(q).Index, min(seen, last-1))
			}
			done <- nil
		}()
	}
	for range last {
		apply(t, m, Command{Op: OpPut, Key: "k"})
	}
	for range 4 {
		if err := <-done; err != nil {
			t.Error(err)
		}
	}
}

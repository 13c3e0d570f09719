// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// The partition has no history, so only the level gives its entries a time.
func TestLockTimes(t *testing.T) {
	r := &recording{StateMachine: New(), t: t, now: historyEpoch}
	lock := func(key, session string) Command { return Command{Op: OpLock, Key: key, Session: session} }
	inTxn := func(op Op, key string) Command {
		return Command{Op: op, Value: AppendTxn(nil, []TxnOp{{Verb: VerbLock, Key: key, Session: "s"}})}
	}
	expect := func(when string, want ...api.HeldLock) {
		t.Helper()
		for _, m := range []*StateMachine{r.StateMachine, throughSnapshot(t, r.StateMachine)} {
			if diff := cmp.Diff(want, slices.Collect(m.Keyspace().Locks(""))); diff != "" {
				t.Fatalf("%s (-want +got):\n%s", when, diff)
			}
			for _, l := range want {
				holder, since := m.Keyspace().Get(l.Key).Entries[0].Session, m.Keyspace().LockedSince(l.Key)
				if holder != l.Session || !since.Equal(l.Since) {
					t.Errorf("%s, %q is held by %q since %v", when, l.Key, holder, since)
				}
			}
		}
	}
	r.do(Command{Op: OpLevel, Index: formatlevel.V17}, NewSession(&Session{ID: "s"}), NewSession(&Session{ID: "t"}), lock("early", "s"))
	r.do(Command{Op: OpLevel, Index: lockTimeLevel})
	r.do(lock("kept", "s"), inTxn(OpObjects, "migrated"), inTxn(OpTxn, "passed"))
	acquired := r.now
	r.now = r.now.Add(48 * time.Hour)
	r.do(lock("early", "s"), lock("kept", "s"), setKey("kept", "v"), lock("kept", "t"))
	all := []api.HeldLock{
		{Key: "early", Session: "s"}, {Key: "kept", Session: "s", Since: acquired},
		{Key: "migrated", Session: "s"}, {Key: "passed", Session: "s", Since: acquired},
	}
	expect("after further writes", all...)
	golden(t, "snapshot.level18.locks.golden", snapshotOf(t, r.StateMachine))

	export := r.Export()
	defer export.Close()
	saved, _, err := export.Next(nil, 1<<20)
	if err != nil || bytes.Contains(saved, []byte("s/")) {
		t.Fatalf("the export is %q, %v", saved, err)
	}
	r.do(Command{Op: OpUnlock, Key: "passed", Session: "s"}, lock("passed", "t"))
	all[3] = api.HeldLock{Key: "passed", Session: "t", Since: r.now}
	expect("after another acquisition", all...)

	r.do(Command{Op: OpLoad, Key: "load", Value: saved},
		Command{Op: OpSwitch, Key: "load", Index: uint64(export.Keys + export.Rows), Value: AppendLoadSum(nil, LoadSum(0, saved))})
	all[3] = api.HeldLock{Key: "passed", Session: "s"}
	expect("after a restore", all...)

	r.StateMachine = throughSnapshot(t, r.StateMachine)
	r.do(Command{Op: OpEndSession, Key: "s"})
	expect("after the end of the session")
}

// With a history, entries have a time at level 17 too. A server of the previous release must reach the same state from them.
func TestLockHasNoTimeBelowItsLevel(t *testing.T) {
	r := newRecording(t, 1<<20)
	r.do(Command{Op: OpLevel, Index: formatlevel.V17}, NewSession(&Session{ID: "s"}), Command{Op: OpLock, Key: "k", Session: "s"})
	if got := r.state.Load().tables[tableLocks].get([]byte("k")).value; string(got) != "s" {
		t.Errorf("the row is %q", got)
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestRestoreDisplacesLock(t *testing.T) {
	for name, saved := range map[string]Command{
		"key is missing":         {Op: OpBarrier},
		"key is free":            {Op: OpPut, Key: "k"},
		"key has another holder": acquire("b"),
	} {
		t.Run(name, func(t *testing.T) {
			m := contenders(t, 6)
			apply(t, m, saved)
			restore := loadOf(t, "load", m, 1<<20)
			apply(t, m, acquire("b"), Command{Op: OpUnlock, Key: "k", Session: "b"}, acquire("a"))
			for range 2 { // a running delay also survives a restore
				apply(t, m, restore...)
				m = throughSnapshot(t, m)
				if holder := m.state.Load().holder([]byte("k")); holder != nil || apply(t, m, acquire("b"))[0].OK {
					t.Fatalf("the delay does not apply; holder %q", holder)
				}
			}
			expireDelays(t, m)
			apply(t, m, acquire("b"))
			if e := m.Read(Query{Kind: QueryGet, Key: "k"}).Entries[0]; e.Session != "b" || e.LockIndex != 3 {
				t.Errorf("the third acquisition: %+v", e)
			}
		})
	}
}

func TestRestoredHolderAdvancesLockIndex(t *testing.T) {
	m := contenders(t, 6)
	apply(t, m, acquire("a"))
	restore := loadOf(t, "load", m, 1<<20)
	apply(t, m, Command{Op: OpUnlock, Key: "k", Session: "a"}, acquire("b")) // b has no lock delay
	for range 2 {                                                            // the second restore does not change the holder
		apply(t, m, restore...)
		if e := m.Read(Query{Kind: QueryGet, Key: "k"}).Entries[0]; e.Session != "a" || e.LockIndex != 3 || len(m.LockDelays()) > 0 {
			t.Errorf("%+v, delays %+v", e, m.LockDelays())
		}
	}
}

func TestRestoreRebuildsLocksAndLinks(t *testing.T) {
	source, m := contenders(t, 6), New()
	apply(t, source, acquire("a"))
	apply(t, m, loadOf(t, "load", source, 1<<20)...)
	apply(t, m, checkStatus(t, api.HealthCritical))
	if _, ok := m.Session("a"); ok {
		t.Error("a restored session outlives its check")
	}
	if e := m.Read(Query{Kind: QueryGet, Key: "k"}).Entries[0]; e.Session != "" {
		t.Errorf("a restored lock outlives its session: %+v", e)
	}
}

func TestRestoreACLs(t *testing.T) {
	object := func(name string) TxnOp { return ACL.Set(&Object{Name: name, Alias: name, JSON: []byte("{}")}) }
	source := New()
	apply(t, source, transaction(object("source")))
	for _, tc := range []struct {
		level, flags       uint64
		kept, bootstrapped bool
	}{{6, 0, false, true}, {6, KeepACLs, true, true}, {5, KeepACLs, false, false}} {
		m := contenders(t, tc.level)
		apply(t, m, transaction(object("target"), ACL.Set(&Object{Name: BootstrapName, JSON: []byte("{}")})))
		restore := loadOf(t, "load", source, 1<<20)
		restore[len(restore)-1].Flags = tc.flags
		apply(t, m, restore...)
		_, kept := m.Catalog().Aliased(ACL, "target")
		_, restored := m.Catalog().Aliased(ACL, "source")
		_, bootstrapped := m.Catalog().Object(ACL, BootstrapName)
		if kept != tc.kept || restored == tc.kept || bootstrapped != tc.bootstrapped {
			t.Errorf("%+v: kept %t, restored %t, bootstrapped %t", tc, kept, restored, bootstrapped)
		}
	}
}

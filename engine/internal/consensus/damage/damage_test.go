// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package damage

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const dir = "/store/raft/default"

func finding(path string, rounds int) Finding {
	if !filepath.IsAbs(path) {
		path = filepath.Join(dir, path)
	}
	return Finding{Err: &vfs.CorruptError{Path: path, Err: errors.New("checksum mismatch")}, Rounds: rounds}
}

func TestNext(t *testing.T) {
	for name, tc := range map[string]struct {
		findings []Finding
		disabled bool
		want     Action
		kinds    []Kind
	}{
		"nothing":             {},
		"nothing, disabled":   {disabled: true},
		"disabled":            {findings: []Finding{finding("raft.db", 0)}, disabled: true, want: Report},
		"disabled, persists":  {findings: []Finding{finding("raft.db", MaxRounds)}, disabled: true, want: Report},
		"two segments":        {findings: []Finding{finding("wal/1.wal", 0), finding("wal/2.wal", MaxRounds-1)}, want: FromMemory, kinds: []Kind{Log}},
		"journal":             {findings: []Finding{finding("/side/side/s/default/000001.jnl", 0)}, want: FromMemory, kinds: []Kind{Failover}},
		"snapshot and fence":  {findings: []Finding{finding("snapshots/1-2-3/meta.json", 0), finding("fence", 0)}, want: FromMemory, kinds: []Kind{Snapshot, Failover}},
		"lineage":             {findings: []Finding{finding("lineage.json", 0)}, want: FromMemory, kinds: []Kind{Lineage}},
		"persists":            {findings: []Finding{finding("wal/wal-meta.db", MaxRounds)}, want: Rejoin},
		"memory comes first":  {findings: []Finding{finding("raft.db", MaxRounds), finding("failover.json", 0)}, want: FromMemory, kinds: []Kind{Failover}},
		"identity, no rejoin": {findings: []Finding{finding("/store/holdfast-store.json", MaxRounds)}, want: FromMemory, kinds: []Kind{Identity}},
	} {
		if p := Next(tc.findings, dir, !tc.disabled); p.Action != tc.want || !slices.Equal(p.Kinds, tc.kinds) || (p.Cause.Err != nil) != (tc.want == Rejoin) {
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

func TestRegistry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var reported int
		r := NewRegistry(func(*vfs.CorruptError) { reported++ })
		a, b, c := finding("a", 0).Err, finding("b", 0).Err, finding("c", 0).Err
		r.Report(fmt.Errorf("reading: %w", errors.Join(a, errors.New("other"), b)))
		r.Report(a)
		started := time.Now()
		time.Sleep(time.Second)
		r.Report(c)
		if gone := r.Scrubbed(nil, started, false); len(gone) != 0 {
			t.Errorf("an incomplete scrub removed %v", gone)
		}
		// The scrub confirms file a. It may have passed file c before a read found the damage, so only b is removed.
		if gone := r.Scrubbed([]*vfs.CorruptError{a}, started, true); len(gone) != 1 || gone[0].Err != b || len(r.All()) != 2 || reported != 3 {
			t.Errorf("the scrub removed %v and left %v, after %d reports", gone, r.All(), reported)
		}
	})
}

// TestCorruptReplacements models a disk on which each repair replaces a corrupt segment with another.
func TestCorruptReplacements(t *testing.T) {
	r := NewRegistry(func(*vfs.CorruptError) {})
	segment := func(n int) []*vfs.CorruptError {
		return []*vfs.CorruptError{finding(fmt.Sprintf("wal/%d.wal", n), 0).Err}
	}
	r.Scrubbed(segment(0), time.Now(), true)
	for round := range MaxRounds {
		before := r.All()
		if p := Next(before, dir, true); p.Action != FromMemory {
			t.Fatalf("round %d has the plan %+v", round, p)
		}
		r.Scrubbed(segment(round+1), time.Now(), true)
		r.CountRound(before, Log, dir)
	}
	if p := Next(r.All(), dir, true); p.Action != Rejoin {
		t.Errorf("after %d rounds, the plan is %+v", MaxRounds, p)
	}
}

func TestKeep(t *testing.T) {
	store := t.TempDir()
	e := EvidenceOf(store, "default", time.Now())
	const full = 0
	segment, database := filepath.Join(store, "1.wal"), filepath.Join(store, "raft.db")
	if err := errors.Join(os.WriteFile(segment, []byte("bad"), 0o600), os.WriteFile(database, []byte("bad"), 0o600)); err != nil {
		t.Fatal(err)
	}
	if err := e.Keep(database, full); !errors.Is(err, ErrNoSpace) {
		t.Errorf("a copy to a full disk returned %v", err)
	}
	err := errors.Join(e.Keep(segment, full), e.Keep(segment, full), e.Keep(database, 1<<20), e.Keep(database+".missing", full))
	if err := errors.Join(err, os.Remove(segment), os.WriteFile(database, []byte("new"), 0o600)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"1.wal", "raft.db"} {
		dirs, err := ListEvidence(store)
		if err != nil {
			t.Fatal(err)
		}
		if kept, err := os.ReadFile(filepath.Join(dirs[0], name)); string(kept) != "bad" {
			t.Errorf("%s is kept as %q, %v", name, kept, err)
		}
	}
}

func FuzzCondemned(f *testing.F) {
	f.Add([]byte(`{"version":1,"path":"/store/raft/default/raft.db","error":"checksum mismatch"}`))
	f.Add([]byte{})
	f.Fuzz(func(t *testing.T, data []byte) {
		dir := t.TempDir()
		if err := errors.Join(Condemned(dir), os.WriteFile(filepath.Join(dir, RecordFile), data, 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := Condemned(dir); !errors.Is(err, vfs.ErrCorrupt) {
			t.Errorf("a partition with a record is not condemned: %v", err)
		}
	})
}

func TestUnlistedEvidencePreventsARepair(t *testing.T) {
	store := t.TempDir()
	if err := CheckRecurring(store); err != nil {
		t.Errorf("without evidence: %v", err)
	}
	if err := os.Symlink(EvidenceDir, filepath.Join(store, EvidenceDir)); err != nil {
		t.Fatal(err)
	}
	if err := CheckRecurring(store); !errors.Is(err, syscall.ELOOP) {
		t.Errorf("with a directory that cannot be listed: %v", err)
	}
}

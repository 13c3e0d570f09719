// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
)

// replacedLog writes a log whose terms are 1122333, one entry per commit. Entries 3 and 4 were first written in term 1, and
// entry 5 in term 2, so a wal has three segments.
func replacedLog(t *testing.T, backend logstore.Backend) (dir string) {
	t.Helper()
	dir = t.TempDir()
	s, _, err := logstore.Open(dir, logstore.Options{Backend: backend, WALSegmentSizeMB: 1})
	if err != nil {
		t.Fatal(err)
	}
	for _, run := range []struct{ term, first, last uint64 }{{1, 1, 4}, {2, 3, 5}, {3, 5, 7}} {
		err = errors.Join(err, s.DeleteRange(run.first, 9))
		for index := run.first; index <= run.last; index++ {
			err = errors.Join(err, s.StoreLog(&raft.Log{Index: index, Term: run.term, Data: make([]byte, 1000)}))
		}
	}
	if _, err := logstore.OpenRemains(dir); !errors.Is(err, logstore.ErrLocked) {
		t.Errorf("an open log: %v", err)
	}
	if err := errors.Join(err, s.Close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// remainingTerms has "-" for a lost entry, "|" for a seam and "?" for an unknown end.
func remainingTerms(t *testing.T, dir string) (terms string) {
	t.Helper()
	log, err := logstore.OpenRemains(dir)
	if err != nil {
		t.Fatal(err)
	}
	defer log.Close()
	for index := uint64(1); index <= log.Last; index++ {
		if slices.Contains(log.Seams, index) {
			terms += "|"
		}
		var e raft.Log
		if log.GetLog(index, &e) == nil {
			terms += fmt.Sprint(e.Term)
		} else {
			terms += "-"
		}
	}
	if !log.EndKnown {
		terms += "?"
	}
	return terms
}

func TestRemainsOfWAL(t *testing.T) {
	dir := replacedLog(t, logstore.WAL)
	segments, _ := filepath.Glob(filepath.Join(dir, "wal/*.wal"))
	step := func(what string, err error, want string) {
		t.Helper()
		if got := remainingTerms(t, dir); err != nil || got != want {
			t.Errorf("%s: got %s, want %s: %v", what, got, want, err)
		}
	}
	step("an interrupted rewrite", os.Rename(segments[1], segments[1]+".rewritten"), "1122333")
	step("a lost segment", os.Rename(segments[1]+".rewritten", segments[1]+".away"), "11--333")
	step("a lost segment and list", os.Remove(filepath.Join(dir, "wal/wal-meta.db")), "1111|333")
	step("a lost list", os.Rename(segments[1]+".away", segments[1]), "1122333")
	step("a lost list and tail", os.Remove(segments[2]), "11222?")
}

// No page of raft.db costs more than its own entries, or the last commit.
func TestRemainsOfBoltDB(t *testing.T) {
	dir := replacedLog(t, logstore.BoltDB)
	path := filepath.Join(dir, "raft.db")
	intact, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	allowed := []string{"1122333", "1122333?", "112233?", "112233-", "--22333", "11--333"}
	for at := 0; at < len(intact); at += os.Getpagesize() {
		damaged := slices.Clone(intact)
		clear(damaged[at:][:64])
		if err := os.WriteFile(path, damaged, 0o600); err != nil {
			t.Fatal(err)
		}
		if got := remainingTerms(t, dir); !slices.Contains(allowed, got) {
			t.Errorf("without the page at %d: %s", at, got)
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

const salvageEntries = 60

func salvageEntry(index uint64) *raft.Log {
	return &raft.Log{Index: index, Term: 1 + index/20, Data: bytes.Repeat([]byte{byte(index)}, int(index*index*37%1500))}
}

func salvageBatches(yield func([]*raft.Log, error) bool) {
	for i := uint64(1); i <= salvageEntries; i += 2 {
		if !yield([]*raft.Log{salvageEntry(i), salvageEntry(i + 1)}, nil) {
			return
		}
	}
}

func requireNoError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// salvageFixture writes a log, and returns its directory and the file with its entries.
func salvageFixture(t *testing.T, o Options) (dir, path string) {
	t.Helper()
	dir = t.TempDir()
	s, _, err := Open(dir, o)
	requireNoError(t, err)
	for batch, err := range salvageBatches {
		requireNoError(t, err)
		requireNoError(t, s.StoreLogs(batch))
	}
	requireNoError(t, errors.Join(s.SetUint64([]byte(raftkey.CurrentTerm), 7), s.Set([]byte(raftkey.LastVoteCandidate), []byte("b")), s.Close()))
	segments, _ := filepath.Glob(filepath.Join(dir, "wal", "*.wal"))
	return dir, append(segments, filepath.Join(dir, "raft.db"))[0]
}

// TestSalvageClaimsOnlyWhatItHas damages random places. A salvage may lose entries, but must not return a wrong one, or
// claim that a shorter log is complete.
func TestSalvageClaimsOnlyWhatItHas(t *testing.T) {
	t.Parallel()
	seeds := uint64(400)
	if !tier.Has(tier.Long) {
		seeds = 40
	}
	for _, backend := range Backends() {
		o := Options{Backend: backend, WALSegmentSizeMB: 1}
		dir, path := salvageFixture(t, o)
		intact, err := os.ReadFile(path)
		requireNoError(t, err)
		used := len(bytes.TrimRight(intact, "\x00"))
		var complete uint64
		for seed := range seeds {
			restore := damageRandomly(t, rand.New(rand.NewPCG(seed, 0)), path, bytes.Clone(intact), used)
			s, err := OpenSalvage(dir, o)
			if err == nil {
				if checkSalvage(t, fmt.Sprint(backend, ", seed ", seed), s) {
					complete++
				}
				requireNoError(t, s.Close())
			} else if !errors.Is(err, vfs.ErrCorrupt) && !errors.Is(err, syscall.EIO) {
				t.Fatalf("%s, seed %d: %v", backend, seed, err)
			}
			restore()
		}
		if complete < seeds/3 {
			t.Errorf("%s: only %d of %d logs showed their end", backend, complete, seeds)
		}
	}
}

func damageRandomly(t *testing.T, random *rand.Rand, path string, data []byte, used int) (restore func()) {
	t.Helper()
	size := len(data)
	unreadable := int64(-4096)
	for range 1 + random.IntN(2) {
		at := used - 1 - random.IntN(1+random.IntN(used)) // more often near the end
		switch random.IntN(7) {
		case 0:
			size = at
		case 1:
			unreadable = int64(at &^ 4095)
		case 2:
			clear(data[at&^4095:][:4096])
		default:
			data[at] ^= 1 << random.IntN(8)
		}
	}
	requireNoError(t, os.WriteFile(path, data[:size], 0o600))
	return iohook.Install(path, func(c iohook.Call) error {
		if c.Op == iohook.Read && c.Off < unreadable+4096 && unreadable < c.Off+c.Len {
			return syscall.EIO
		}
		return nil
	})
}

func checkSalvage(t *testing.T, name string, s Salvage) (exact bool) {
	t.Helper()
	first, last, exact := s.Bounds()
	if s.CurrentTerm() != 7 || (exact && (first != 1 || last != salvageEntries)) {
		t.Fatalf("%s: term %d, entries %d to %d", name, s.CurrentTerm(), first, last)
	}
	for index := first; index <= last; index++ {
		var e raft.Log
		want := salvageEntry(index)
		if s.GetLog(index, &e) == nil && (e.Index != index || e.Term != want.Term || !bytes.Equal(e.Data, want.Data)) {
			t.Fatalf("%s: entry %d is wrong", name, index)
		}
	}
	return exact
}

// TestRewriteStopsAnywhere makes the disk fail for good at each step of a rewrite, which also prevents its cleanup.
func TestRewriteStopsAnywhere(t *testing.T) {
	t.Parallel()
	for _, backend := range Backends() {
		o := Options{Backend: backend, WALSegmentSizeMB: 1}
		dir, _ := salvageFixture(t, o)
		for step, done := 0, false; !done; step++ {
			salvage, err := OpenSalvage(dir, o)
			requireNoError(t, err)
			left := step
			restore := iohook.Install(dir, func(c iohook.Call) error {
				if c.Op == iohook.Read || c.Op == iohook.Write {
					return nil
				}
				left--
				if left < 0 && tier.Has(tier.Long) {
					return syscall.EIO
				}
				return nil
			})
			done = salvage.Rewrite(salvageBatches) == nil
			restore()
			requireNoError(t, salvage.Close())

			s, _, err := Open(dir, o)
			requireNoError(t, err)
			said, err := readVotes(s)
			requireNoError(t, err)
			if said.candidate != "b" || said.term != 7 {
				t.Errorf("%s, step %d: the votes are %+v", backend, step, said)
			}
			for index := range uint64(salvageEntries) {
				requireNoError(t, s.GetLog(index+1, new(raft.Log)))
			}
			if done {
				requireNoError(t, s.StoreLog(salvageEntry(salvageEntries+1)))
			}
			requireNoError(t, s.Close())
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/iohook"
)

var twoServers = raft.Configuration{Servers: []raft.Server{{ID: "a", Address: "10.0.0.1:8300"}, {ID: "b", Address: "10.0.0.2:8300", Suffrage: raft.Nonvoter}}}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// writeSnapshot adds a snapshot of term 1 to the store of the partition in dir, and returns its directory.
func writeSnapshot(tb testing.TB, store raft.SnapshotStore, dir string, index uint64) string {
	tb.Helper()
	_, trans := raft.NewInmemTransport("a")
	sink := must(store.Create(1, index, 1, twoServers, 1, trans))
	must(sink.Write(bytes.Repeat([]byte("state"), readStep/2)))
	if err := sink.Close(); err != nil {
		tb.Fatal(err)
	}
	return filepath.Join(dir, SnapshotDir, sink.ID())
}

func openSnapshots(dir string, reported *[]error) *Snapshots {
	return must(OpenSnapshots(dir, func(err error) { *reported = append(*reported, err) }, hclog.NewNullLogger()))
}

func flipLastBit(tb testing.TB, path string) {
	tb.Helper()
	data := must(os.ReadFile(path))
	data[len(data)-1] ^= 1
	if err := os.WriteFile(path, data, 0o600); err != nil {
		tb.Fatal(err)
	}
}

// logOf returns a log with the entries from first to last, in term 1.
func logOf(first, last uint64) raft.LogStore {
	logs := raft.NewInmemStore()
	for i := first; i > 0 && i <= last; i++ {
		_ = logs.StoreLog(&raft.Log{Index: i, Term: 1})
	}
	return logs
}

// TestSnapshotsOfEarlierVersions checks both directions against raft's own store, which those versions use.
func TestSnapshotsOfEarlierVersions(t *testing.T) {
	dir := t.TempDir()
	earlier := must(raft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, hclog.NewNullLogger()))
	old := writeSnapshot(t, earlier, dir, 10)
	s := openSnapshots(dir, new([]error))
	must(os.Stat(filepath.Join(old, checksumFile)))
	for index := uint64(10); index <= 30; index += 10 {
		if index > 10 {
			writeSnapshot(t, s, dir, index)
		}
		id := must(earlier.List())[0].ID
		wantMeta, want, err := earlier.Open(id)
		gotMeta, got, err2 := s.Open(must(s.List())[0].ID)
		if err := errors.Join(err, err2); err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(wantMeta, gotMeta); diff != "" || !bytes.Equal(must(io.ReadAll(want)), must(io.ReadAll(got))) {
			t.Errorf("snapshot %s differs: %s", id, diff)
		}
		_, _ = want.Close(), got.Close()
	}
	if left := must(os.ReadDir(filepath.Dir(old))); len(left) != snapshotsKept {
		t.Errorf("the directory has %v", left)
	}
}

func TestEveryBitOfMetadataIsChecked(t *testing.T) {
	dir := t.TempDir()
	snapshot := writeSnapshot(t, openSnapshots(dir, new([]error)), dir, 10)
	name, _ := parseSnapshotName(filepath.Base(snapshot))
	for _, file := range []string{metaFile, checksumFile} {
		f := must(os.OpenFile(filepath.Join(snapshot, file), os.O_RDWR, 0))
		for at, b := range must(io.ReadAll(f)) {
			for bit := range 8 {
				must(f.WriteAt([]byte{b ^ 1<<bit}, int64(at)))
				if _, _, err := readMeta(vfs.OS{}.Open, snapshot, name); !errors.Is(err, vfs.ErrCorrupt) {
					t.Errorf("bit %d of byte %d of %s: %v", bit, at, file, err)
				}
			}
			must(f.WriteAt([]byte{b}, int64(at)))
		}
		_ = f.Close()
	}
}

func TestSelect(t *testing.T) {
	for name, tc := range map[string]struct {
		corrupt     []int // of the snapshots at 10 and 20
		first, last uint64
		want        uint64 // the index to start from
		fails       bool
	}{
		"intact":                          {first: 20, last: 25, want: 20},
		"intact, empty log":               {want: 20},
		"older is corrupt":                {corrupt: []int{0}, first: 20, last: 25, want: 20},
		"the log bridges the newer":       {corrupt: []int{1}, first: 11, last: 20, want: 10},
		"the log replaces both":           {corrupt: []int{0, 1}, first: 1, last: 25},
		"the log starts too late":         {corrupt: []int{1}, first: 12, last: 25, fails: true},
		"the log ends too early":          {corrupt: []int{1}, first: 1, last: 19, fails: true},
		"installed, and the log is empty": {corrupt: []int{1}, fails: true},
		"a snapshot is missing":           {first: 22, last: 25, fails: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir, reported := t.TempDir(), new([]error)
			s := openSnapshots(dir, reported)
			dirs := []string{writeSnapshot(t, s, dir, 10), writeSnapshot(t, s, dir, 20)}
			for _, i := range tc.corrupt {
				flipLastBit(t, filepath.Join(dirs[i], []string{metaFile, stateFile}[i]))
			}
			s = openSnapshots(dir, reported)
			if err := s.Select(logOf(tc.first, tc.last)); errors.Is(err, vfs.ErrCorrupt) != tc.fails || err != nil && !tc.fails {
				t.Fatalf("Select returned %v", err)
			}
			if tc.fails {
				return
			}
			var got uint64
			for _, meta := range must(s.List()) {
				got += meta.Index
			}
			if got != tc.want || len(*reported) != len(tc.corrupt) {
				t.Errorf("raft starts from %d, and %v was reported", got, *reported)
			}
		})
	}
}

func TestCorruptSnapshotIsNeitherSentNorDeleted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir, reported := t.TempDir(), new([]error)
		s := openSnapshots(dir, reported)
		bad := writeSnapshot(t, s, dir, 10)
		meta, r, err := s.Open(filepath.Base(bad))
		if err != nil {
			t.Fatal(err)
		}
		flipLastBit(t, filepath.Join(bad, stateFile))
		if n, err := io.Copy(io.Discard, r); !errors.Is(err, vfs.ErrCorrupt) || n >= meta.Size || r.Close() != nil || len(*reported) != 1 {
			t.Errorf("read %d of %d bytes: %v; reported %v", n, meta.Size, err, *reported)
		}
		start := time.Now()
		if _, _, err := s.Open(meta.ID); !errors.Is(err, vfs.ErrCorrupt) || time.Since(start) < corruptPause {
			t.Errorf("Open returned %v after %v", err, time.Since(start))
		}
		var moved []string
		move := func(dir string) error {
			moved = append(moved, dir)
			return os.Rename(dir, dir+".kept")
		}
		if err := s.Retire(move); err != nil || moved != nil {
			t.Errorf("the only snapshot was retired: %v", err)
		}
		for index := range uint64(snapshotsKept + 1) {
			writeSnapshot(t, s, dir, 20+index)
		}
		if err := s.Scrub(unpaced); !errors.Is(err, vfs.ErrCorrupt) {
			t.Errorf("Scrub returned %v", err)
		}
		if err := errors.Join(s.Retire(move), s.Scrub(unpaced)); err != nil || len(moved) != 1 {
			t.Errorf("moved %v: %v", moved, err)
		}
		must(os.Stat(filepath.Join(bad+".kept", stateFile)))
	})
}

func TestCorruptSnapshotsAreLimited(t *testing.T) {
	dir := t.TempDir()
	s := openSnapshots(dir, new([]error))
	intact := writeSnapshot(t, s, dir, 1)
	for index := range uint64(corruptKept + 3) {
		flipLastBit(t, filepath.Join(writeSnapshot(t, s, dir, 10+index), stateFile))
		if err := s.Scrub(unpaced); !errors.Is(err, vfs.ErrCorrupt) {
			t.Fatalf("Scrub returned %v", err)
		}
	}
	must(os.Stat(intact))
	if left := must(os.ReadDir(filepath.Dir(intact))); len(left) != corruptKept+snapshotsKept {
		t.Errorf("the directory has %v", left)
	}
}

// corruptLog is a log whose every entry is corrupt.
type corruptLog struct{ raft.LogStore }

func (corruptLog) GetLog(uint64, *raft.Log) error { return vfs.Corrupt("1.wal", "checksum mismatch") }

func TestCorruptEntry(t *testing.T) {
	const snapshot, applied = 10, 20
	for name, tc := range map[string]struct {
		index             uint64
		starting, follows bool
		want              error // nil: the read does not return
		pause             time.Duration
	}{
		"in the snapshot":    {index: snapshot, want: raft.ErrLogNotFound},
		"after the snapshot": {index: applied, want: vfs.ErrCorrupt, pause: corruptPause},
		"on a follower":      {index: snapshot, follows: true, want: vfs.ErrCorrupt},
		"not applied":        {index: applied + 1, follows: true},
		"at the start":       {index: applied + 1, starting: true, want: vfs.ErrCorrupt},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var reported, refused, got error
				snaps := raft.NewInmemSnapshotStore()
				writeSnapshot(t, snaps, "", snapshot)
				l := &Guard{
					LogStore: corruptLog{}, Snapshots: snaps, Leads: func() bool { return !tc.follows }, Running: func() bool { return !tc.starting },
					Applied: func() uint64 { return applied }, Corrupt: func(err error) { reported = err }, Refused: func(err error) { refused = err },
				}
				start, done := time.Now(), make(chan struct{})
				go func() {
					defer close(done)
					got = l.GetLog(tc.index, new(raft.Log))
				}()
				<-done
				if !errors.Is(got, tc.want) || reported == nil || errors.Is(refused, vfs.ErrCorrupt) != (tc.want == nil) || time.Since(start) != tc.pause {
					t.Errorf("raft gets %v after %v; reported %v; the engine stops with %v", got, time.Since(start), reported, refused)
				}
			})
		})
	}
}

func FuzzParseMeta(f *testing.F) {
	dir := f.TempDir()
	snapshot := writeSnapshot(f, openSnapshots(dir, new([]error)), dir, 10)
	f.Add(filepath.Base(snapshot), must(os.ReadFile(filepath.Join(snapshot, metaFile))))
	f.Fuzz(func(t *testing.T, id string, data []byte) {
		name, ok := parseSnapshotName(id)
		if m, err := parseMeta(data, name); ok && err == nil && (m.ID != id || m.Index != name.index) {
			t.Errorf("%q was accepted for %s", data, id)
		}
	})
}

func TestSnapshotBecomesReadableAgain(t *testing.T) {
	dir := t.TempDir()
	s := openSnapshots(dir, new([]error))
	heal := iohook.Install(writeSnapshot(t, s, dir, 10), func(iohook.Call) error { return syscall.EIO })
	if err := s.Scrub(unpaced); !errors.Is(err, vfs.ErrUnreadable) || len(s.Intact()) != 0 {
		t.Errorf("while reads fail: %v, intact: %v", err, s.Intact())
	}
	heal()
	if err := s.Scrub(unpaced); err != nil || len(s.Intact()) != 1 {
		t.Errorf("afterwards: %v, intact: %v", err, s.Intact())
	}
}

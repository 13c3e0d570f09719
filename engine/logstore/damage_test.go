// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

func must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func unpaced(int) error { return nil }

func openSmall(dir string, b logstore.Backend) (logstore.Store, error) {
	s, _, err := logstore.Open(dir, logstore.Options{Backend: b, WALSegmentSizeMB: 1})
	return s, err
}

func randomEntries(rnd *rand.Rand, first, last, term uint64, maxSize int) (batch []*raft.Log) {
	for i := first; i <= last; i++ {
		data := make([]byte, 1+rnd.IntN(maxSize))
		for j := range data {
			data[j] = byte(rnd.Uint32())
		}
		batch = append(batch, &raft.Log{Index: i, Term: term, Data: data, AppendedAt: time.Unix(int64(i), 0).UTC()})
	}
	return batch
}

// image is the files of a log, and what they hold.
type image struct {
	files       map[string][]byte
	first, last uint64
	entries     map[uint64]raft.Log
	term        uint64
	candidate   string
}

type logReader interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(uint64, *raft.Log) error
}

func readFiles(t *testing.T, dir string) map[string][]byte {
	t.Helper()
	all := map[string][]byte{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && !e.IsDir() && !strings.Contains(name, "spare") {
			all[name], err = os.ReadFile(filepath.Join(dir, name))
		}
		return err
	}))
	return all
}

func writeFiles(t *testing.T, dir string, all map[string][]byte) {
	t.Helper()
	must(t, os.RemoveAll(dir))
	for name, b := range all {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, bytes.TrimRight(b, "\x00"), 0o600), os.Truncate(path, int64(len(b))))
	}
}

// imageOf opens and closes the log in dir.
func imageOf(t *testing.T, dir string) image {
	t.Helper()
	s, err := openSmall(dir, "")
	must(t, err)
	im := image{entries: map[uint64]raft.Log{}}
	var errs [4]error
	var candidate []byte
	im.first, errs[0] = s.FirstIndex()
	im.last, errs[1] = s.LastIndex()
	im.term, errs[2] = s.GetUint64([]byte("CurrentTerm"))
	candidate, errs[3] = s.Get([]byte("LastVoteCand"))
	must(t, errs[:]...)
	for i := im.first; i <= im.last; i++ {
		var e raft.Log
		must(t, s.GetLog(i, &e))
		im.entries[i] = e
	}
	must(t, s.Close())
	im.candidate, im.files = string(candidate), readFiles(t, dir)
	return im
}

// newImage has sealed segments, overwritten entries, a deleted prefix and entries that span pages.
func newImage(t *testing.T, b logstore.Backend) image {
	t.Helper()
	dir, rnd := t.TempDir(), rand.New(rand.NewPCG(1, 1))
	s, err := openSmall(dir, b)
	must(t, err)
	next := uint64(1)
	for term := uint64(1); term <= 3; term++ {
		if term > 1 {
			next -= 2
			must(t, s.DeleteRange(next, next+1))
		}
		must(t, s.(logstore.BatchSetter).SetAll(map[string][]byte{"LastVoteCand": fmt.Appendf(nil, "server-%d", term)}, map[string]uint64{"CurrentTerm": term}))
		for _, size := range []int{50, 300, 5000, 900, 40, 40} {
			last := next + rnd.Uint64N(6)
			must(t, s.StoreLogs(randomEntries(rnd, next, last, term, size)))
			next = last + 1
		}
	}
	must(t, s.DeleteRange(1, 7), s.Close())
	return imageOf(t, dir)
}

// releasedFiles returns the log in a store that a release wrote.
func releasedFiles(t *testing.T, archive string) map[string][]byte {
	t.Helper()
	packed, err := os.ReadFile(archive)
	must(t, err)
	z, err := gzip.NewReader(bytes.NewReader(packed))
	must(t, err)
	all := map[string][]byte{}
	for r := tar.NewReader(z); ; {
		h, err := r.Next()
		if errors.Is(err, io.EOF) {
			return all
		}
		must(t, err)
		_, name, _ := strings.Cut(h.Name, "data/raft/default/")
		if name == "raft.db" || name == "LOCK" || name == "wal/wal-meta.db" || strings.HasSuffix(name, ".wal") {
			all[name], err = io.ReadAll(r)
			must(t, err)
		}
	}
}

// damage is one fault in one file.
type damage struct {
	file, kind string
	offset     int
	bit        uint
}

func (d damage) String() string {
	return fmt.Sprintf("%s: %s at %d (bit %d)", d.file, d.kind, d.offset, d.bit)
}

// apply changes the file in place, so that open handles see it.
func (d damage) apply(t *testing.T, dir string) {
	t.Helper()
	path := filepath.Join(dir, d.file)
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	must(t, err)
	switch d.kind {
	case "flip":
		var b [1]byte
		_, err = f.ReadAt(b[:], int64(d.offset))
		must(t, err)
		_, err = f.WriteAt([]byte{b[0] ^ 1<<d.bit}, int64(d.offset))
	case "zero sector":
		_, err = f.WriteAt(make([]byte, 512), int64(d.offset&^511))
	case "zero block":
		_, err = f.WriteAt(make([]byte, 4096), int64(d.offset&^4095))
	case "truncate":
		err = f.Truncate(int64(d.offset))
	case "remove":
		err = os.Remove(path)
	}
	must(t, err, f.Close())
}

// damages draws about n faults per file, mostly in the bytes that are in use and at the start of pages.
func (im image) damages(seed uint64, n int) (all []damage) {
	rnd := rand.New(rand.NewPCG(seed, 2))
	for _, name := range slices.Sorted(maps.Keys(im.files)) {
		b := im.files[name]
		if len(b) == 0 {
			continue
		}
		var used []int
		for i, c := range b {
			if c != 0 {
				used = append(used, i)
			}
		}
		all = append(all, damage{file: name, kind: "truncate"}, damage{file: name, kind: "flip", offset: len(b) - 1})
		if name != "raft.db" { // without raft.db the directory looks like a new log; only the store knows that it had one
			all = append(all, damage{file: name, kind: "remove"})
		}
		for range min(n, len(used)) {
			at := used[rnd.IntN(len(used))]
			switch rnd.IntN(4) {
			case 0:
				at = at&^4095 + rnd.IntN(128)
			case 1:
				at += rnd.IntN(16)
			}
			kinds := []string{"flip", "flip", "flip", "flip", "flip", "zero sector", "zero block", "truncate"}
			all = append(all, damage{name, kinds[rnd.IntN(len(kinds))], min(at, len(b)-1), rnd.UintN(8)})
		}
	}
	return all
}

// corrupt reports whether err is set, and fails unless it names the damaged file.
func (d damage) corrupt(t *testing.T, dir string, err error) bool {
	t.Helper()
	if c, ok := errors.AsType[*vfs.CorruptError](err); err != nil && (!ok || c.Path != filepath.Join(dir, d.file) || errors.Is(err, raft.ErrLogNotFound)) {
		t.Fatalf("%v: %v; want corruption of that file", d, err)
	}
	return err != nil
}

// verify fails unless every read returns either the correct data or a corruption error. It reports whether any returned
// corruption.
func (im image) verify(t *testing.T, dir string, d damage, r logReader) (found bool) {
	t.Helper()
	first, err1 := r.FirstIndex()
	last, err2 := r.LastIndex()
	if err := errors.Join(err1, err2); err != nil || first != im.first || last != im.last {
		t.Fatalf("%v: the log has %d to %d, %v; want %d to %d", d, first, last, err, im.first, im.last)
	}
	for i := first; i <= last; i++ {
		var got raft.Log
		if want := im.entries[i]; d.corrupt(t, dir, r.GetLog(i, &got)) {
			found = true
		} else if got.Index != i || got.Term != want.Term || got.Type != want.Type || !bytes.Equal(got.Data, want.Data) ||
			!bytes.Equal(got.Extensions, want.Extensions) || !got.AppendedAt.Equal(want.AppendedAt) {
			t.Fatalf("%v: entry %d has changed", d, i)
		}
	}
	if s, ok := r.(logstore.Store); ok {
		term, err1 := s.GetUint64([]byte("CurrentTerm"))
		candidate, err2 := s.Get([]byte("LastVoteCand"))
		if err := errors.Join(err1, err2); err != nil || term != im.term || string(candidate) != im.candidate {
			t.Fatalf("%v: term %d, vote %q, %v; want %d, %q", d, term, candidate, err, im.term, im.candidate)
		}
		scrubbed := d.corrupt(t, dir, s.(logstore.Scrubber).Scrub(t.Context(), unpaced))
		if found && !scrubbed {
			t.Fatalf("%v: a read found it, but the scrub did not", d)
		}
		found = scrubbed
	}
	return found
}

// cases returns how many of n random cases a test tries.
func cases(n int) int {
	if !tier.Has(tier.Long) {
		return max(1, n/6)
	}
	return n
}

// sweep damages the image in many ways. A read-only open is cheap, so it gets most of them.
func (im image) sweep(t *testing.T, n int) {
	n = cases(n)
	dir := filepath.Join(t.TempDir(), "log")
	writeFiles(t, dir, im.files)
	for _, d := range im.damages(1, 12*n) {
		d.apply(t, dir)
		if r, err := logstore.OpenReadOnly(dir); !d.corrupt(t, dir, err) {
			found := im.verify(t, dir, d, r)
			problems, _, err := r.Scan()
			must(t, err, r.Close())
			if !d.corrupt(t, dir, errors.Join(problems...)) && found {
				t.Fatalf("%v: a read found it, but the scan did not", d)
			}
		}
		path, b := filepath.Join(dir, d.file), im.files[d.file]
		must(t, os.WriteFile(path, bytes.TrimRight(b, "\x00"), 0o600), os.Truncate(path, int64(len(b))))
	}
	for _, d := range im.damages(2, n) {
		writeFiles(t, dir, im.files)
		d.apply(t, dir)
		before := readFiles(t, dir)
		if s, err := openSmall(dir, ""); !d.corrupt(t, dir, err) {
			im.verify(t, dir, d, s)
			if last, err := s.LastIndex(); err != nil || last != im.last {
				t.Fatalf("%v: the log ends at %d, %v", d, last, err)
			}
			must(t, s.Close())
		} else if !bytes.Equal(before[d.file], readFiles(t, dir)[d.file]) {
			t.Fatalf("%v: the failed open changed the file", d)
		}
	}
	for _, d := range im.damages(3, n) {
		writeFiles(t, dir, im.files)
		s, err := openSmall(dir, "")
		must(t, err)
		if d.file != "wal/durable-end" {
			d.apply(t, dir)
		}
		im.verify(t, dir, d, s)
		d.corrupt(t, dir, s.StoreLog(&raft.Log{Index: im.last + 1, Term: im.term}))
		d.corrupt(t, dir, s.DeleteRange(im.first, im.last-1))
		must(t, s.Close())
	}
}

// TestDamageSweep checks that no damage to a stopped or running log changes or loses an entry or a vote silently.
func TestDamageSweep(t *testing.T) {
	for b, n := range map[logstore.Backend]int{logstore.WAL: 12, logstore.BoltDB: 60} {
		t.Run(string(b), func(t *testing.T) { newImage(t, b).sweep(t, n) })
	}
}

func eachReleased(t *testing.T, test func(t *testing.T, original map[string][]byte, opened image)) {
	archives, err := filepath.Glob("../../test/released/*/store-*.tar.gz")
	if err != nil || len(archives) < 4 {
		t.Fatalf("released stores: %v, %v", archives, err)
	}
	for _, archive := range archives {
		t.Run(filepath.Base(filepath.Dir(archive))+"/"+filepath.Base(archive), func(t *testing.T) {
			dir, original := filepath.Join(t.TempDir(), "log"), releasedFiles(t, archive)
			writeFiles(t, dir, original)
			test(t, original, imageOf(t, dir))
		})
	}
}

// TestDamageSweepOfReleasedStores checks that released data has the same protection after its first start.
func TestDamageSweepOfReleasedStores(t *testing.T) {
	tier.Costly(t)
	eachReleased(t, func(t *testing.T, _ map[string][]byte, im image) { im.sweep(t, 6) })
}

// TestDamageBeforeTheFirstStart covers released data as the release left it. Values in its databases have no checksum, and
// no file records the end of its last segment.
func TestDamageBeforeTheFirstStart(t *testing.T) {
	eachReleased(t, func(t *testing.T, original map[string][]byte, im image) {
		dir := filepath.Join(t.TempDir(), "log")
		im.files = original
		for _, d := range im.damages(4, cases(25)) {
			writeFiles(t, dir, original)
			d.apply(t, dir)
			s, err := openSmall(dir, "")
			if err != nil {
				if !errors.Is(err, vfs.ErrCorrupt) {
					t.Fatalf("%v: %v", d, err)
				}
				continue
			}
			left := im
			left.last, err = s.LastIndex()
			must(t, err)
			switch {
			case d.kind == "flip" && strings.HasSuffix(d.file, ".db"):
				if err := s.(logstore.Scrubber).Scrub(t.Context(), unpaced); err != nil && !errors.Is(err, vfs.ErrCorrupt) {
					t.Fatalf("%v: %v", d, err)
				}
			case left.last == im.last:
				if strings.HasSuffix(d.file, ".wal") {
					im.verify(t, dir, d, s)
				}
			case d.kind != "flip" && strings.HasSuffix(d.file, ".wal"): // it looks like a torn write, which the vote floor covers
			default:
				t.Fatalf("%v: the log ends at %d instead of %d", d, left.last, im.last)
			}
			must(t, s.Close())
		}
	})
}

// TestFlippedBitIsAChecksumMismatch checks the kind of finding that "holdfast debug log verify -json" prints.
func TestFlippedBitIsAChecksumMismatch(t *testing.T) {
	for _, backend := range logstore.Backends() {
		im := newImage(t, backend)
		for _, index := range []uint64{im.first + 3, im.last} {
			dir, files, data := filepath.Join(t.TempDir(), "log"), map[string][]byte{}, im.entries[index].Data
			for name, b := range im.files {
				files[name] = bytes.ReplaceAll(b, data, append([]byte{data[0] ^ 1}, data[1:]...))
			}
			writeFiles(t, dir, files)
			r, err := logstore.OpenReadOnly(dir)
			must(t, err)
			got, err := verify.Check(t.Context(), r, verify.CheckOptions{})
			must(t, err, r.Close())
			if got.Found == 0 || slices.ContainsFunc(got.Findings, func(f verify.Finding) bool { return f.Kind != verify.Mismatch }) {
				t.Errorf("%s, entry %d: %+v", backend, index, got.Findings)
			}
		}
	}
}

// TestConversionRefusesDamage checks that a damaged entry does not get a valid checksum in the other backend.
func TestConversionRefusesDamage(t *testing.T) {
	for from, to := range map[logstore.Backend]logstore.Backend{logstore.WAL: logstore.BoltDB, logstore.BoltDB: logstore.WAL} {
		im, dir := newImage(t, from), filepath.Join(t.TempDir(), "log")
		data := im.entries[im.first+3].Data
		for name, b := range im.files {
			im.files[name] = bytes.ReplaceAll(b, data, append([]byte{data[0] ^ 1}, data[1:]...))
		}
		writeFiles(t, dir, im.files)
		if _, err := logstore.Convert(t.Context(), dir, logstore.Options{Backend: to, WALSegmentSizeMB: 1}); !errors.Is(err, vfs.ErrCorrupt) {
			t.Errorf("converting a damaged %s log: %v", from, err)
		}
		if b, _, err := logstore.Detect(dir); err != nil || b != from {
			t.Errorf("the log is %q, %v; want %s", b, err, from)
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package backup

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/checksum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

var update = flag.Bool("update", false, "regenerate testdata")

// sample returns an archive of two partitions.
func sample(tb testing.TB) []byte {
	tb.Helper()
	var exports []*kv.Export
	for part := range 2 {
		m := kv.New()
		for i := range 3 {
			cmd := kv.Command{Op: kv.OpPut, Key: fmt.Sprintf("p%d/%d", part, i), Value: []byte(strings.Repeat("v", 40*i)), Flags: uint64(i)}
			if _, err := m.Apply(kv.AppendBatch(nil, cmd)); err != nil {
				tb.Fatal(err)
			}
		}
		exports = append(exports, m.Export())
	}
	var b bytes.Buffer
	err := Write(&b, Meta{Cluster: "orders", ClusterID: "5f1d3c52", Node: "a", Created: time.UnixMilli(1604593650375).UTC(),
		Partitions: []Partition{{Name: "default", Term: 2}, {Name: "p2", Term: 3}}}, exports)
	if err != nil {
		tb.Fatal(err)
	}
	return b.Bytes()
}

// contents reads an archive and renders it as text.
func contents(b []byte) (string, error) {
	var out strings.Builder
	m, err := Read(bytes.NewReader(b), Visitor{Key: func(p *Partition, e *kv.Entry, _ []byte) error {
		fmt.Fprintf(&out, "%s %s=%s flags=%d index=%d\n", p.Name, e.Key, e.Value, e.Flags, e.ModifyIndex)
		return nil
	}})
	if err != nil {
		return "", err
	}
	meta, err := json.MarshalIndent(m, "", "  ")
	return string(meta) + "\n" + out.String(), err
}

// Every release must read the archives of earlier ones. Each fixture was written once, with -update, by the version
// that introduced its format.
func TestVersions(t *testing.T) {
	for v := firstVersion; v <= version; v++ {
		name, current := fmt.Sprintf("testdata/archive.v%d", v), v == version
		if *update && current {
			if err := os.WriteFile(name+".snap", sample(t), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		old, err := os.ReadFile(name + ".snap")
		if err != nil {
			t.Fatal(err)
		}
		got, err := contents(old)
		if err != nil {
			t.Fatal(err)
		}
		if *update && current {
			if err := os.WriteFile(name+".golden", []byte(got), 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want, err := os.ReadFile(name + ".golden")
		if err != nil {
			t.Fatal(err)
		}
		if d := cmp.Diff(string(want), got); d != "" {
			t.Error(d)
		}
		if now, err := contents(sample(t)); current && (err != nil || now != got) {
			t.Errorf("a newly written archive differs from the fixture:\n%s%v", now, err)
		}
	}
}

// Any flipped bit, truncation or appended data is detected. Without the seal this test fails, because gzip ignores the
// timestamp in its header and padding bits.
func TestEveryBitCounts(t *testing.T) {
	whole := withState(t, nil, Partition{Name: "p"})
	for i := range whole {
		for bit := range 8 {
			b := bytes.Clone(whole)
			b[i] ^= 1 << bit
			if _, err := contents(b); err == nil {
				t.Errorf("flipping bit %d of byte %d was not detected", bit, i)
			}
			if _, err := ReadMeta(bytes.NewReader(b)); err == nil {
				t.Errorf("ReadMeta missed the flip of bit %d of byte %d", bit, i)
			}
		}
	}
	for i := range whole {
		if _, err := ReadFile(bytes.NewReader(whole[:i]), Visitor{}); err == nil {
			t.Errorf("truncation to %d of %d bytes was not detected", i, len(whole))
		}
		if _, err := ReadMeta(bytes.NewReader(whole[:i])); err == nil {
			t.Errorf("ReadMeta missed the truncation to %d of %d bytes", i, len(whole))
		}
	}
	for _, more := range [][]byte{{0}, whole} {
		if _, err := contents(append(bytes.Clone(whole), more...)); err == nil {
			t.Errorf("%d appended bytes were not detected", len(more))
		}
		if _, err := ReadMeta(bytes.NewReader(append(bytes.Clone(whole), more...))); err == nil {
			t.Errorf("ReadMeta missed %d appended bytes", len(more))
		}
	}
	if m, err := ReadMeta(bytes.NewReader(whole)); err != nil || len(m.Partitions) != 1 || m.Partitions[0].Name != "p" {
		t.Errorf("ReadMeta of the intact archive: %+v, %v", m, err)
	}
}

type file struct {
	name     string
	contents []byte
}

// pack returns a correctly sealed archive of arbitrary files.
func pack(tb testing.TB, files ...file) []byte {
	tb.Helper()
	var b bytes.Buffer
	zip := gzip.NewWriter(&b)
	w := tar.NewWriter(zip)
	for _, f := range files {
		err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: f.name, Size: int64(len(f.contents)), Mode: 0o600})
		if err == nil {
			_, err = w.Write(f.contents)
		}
		if err != nil {
			tb.Fatal(err)
		}
	}
	if err := errors.Join(w.Close(), zip.Close()); err != nil {
		tb.Fatal(err)
	}
	sum := sha256.Sum256(b.Bytes())
	return append(b.Bytes(), checksum.Of(sum[:])...)
}

// withState returns an archive with the given state.bin, whose meta.json declares partition p.
func withState(tb testing.TB, state []byte, p Partition) []byte {
	tb.Helper()
	m := Meta{Created: time.UnixMilli(1), Partitions: []Partition{p}}
	m.complete()
	meta, err := json.Marshal(m)
	if err != nil {
		tb.Fatal(err)
	}
	sums := fmt.Sprintf("%x  %s\n%x  %s\n", sha256.Sum256(meta), metaName, sha256.Sum256(state), stateName)
	return pack(tb, file{metaName, meta}, file{stateName, state}, file{sumsName, []byte(sums)})
}

// Foreign and malicious files are rejected with the right error and without large allocations.
func TestRefuses(t *testing.T) {
	const gb = 1 << 30
	consul := []byte(`{"Version":1,"ID":"2-12426-1604593650375","Index":12426,"Term":2,"Size":4}`)
	for _, tc := range []struct {
		name string
		file []byte
		want error
		text string
	}{
		{"nothing", nil, checksum.ErrDamaged, "truncated"},
		{"text", bytes.Repeat([]byte("no archive "), 20), ErrForeign, "gzip"},
		{"another tar", pack(t, file{"etc/passwd", []byte("root")}), ErrForeign, `has "etc/passwd" where meta.json should be`},
		{"Consul's", pack(t, file{metaName, consul}, file{stateName, []byte("\x81\xa9")}), ErrForeign, "Consul"},
		{"newer", pack(t, file{metaName, []byte(`{"Version":3,"Format":"holdfast","Partitions":"other"}`)}), ErrVersion, "version 3"},
		{"path traversal", pack(t, file{"../../" + metaName, consul}), ErrForeign, "../../meta.json"},
		{"a huge meta.json", pack(t, file{metaName, make([]byte, 8<<20)}), ErrForeign, "8388608 bytes"},
		{"larger than declared", withState(t, make([]byte, 8<<20), Partition{Name: "p", Size: 1}), checksum.ErrDamaged, "state.bin has"},
		{"zeros", withState(t, make([]byte, 8<<20), Partition{Name: "p", Size: 8 << 20, Keys: 1}), checksum.ErrDamaged, "key 0"},
		{"a key of a gigabyte", withState(t, []byte{0x80, 0x80, 0x80, 0x80, 0x04, 0}, Partition{Name: "p", Size: 6, Keys: 1}), checksum.ErrDamaged, "declares"},
		{"fewer keys", withState(t, nil, Partition{Name: "p", Keys: gb}), checksum.ErrDamaged, "has 0 keys"},
		{"negative size", withState(t, nil, Partition{Name: "p", Size: -1}), checksum.ErrDamaged, "inconsistent"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			_, err := ReadFile(bytes.NewReader(tc.file), Visitor{})
			runtime.ReadMemStats(&after)
			if !errors.Is(err, tc.want) || !strings.Contains(err.Error(), tc.text) {
				t.Errorf("got %v", err)
			}
			if n := after.TotalAlloc - before.TotalAlloc; n > 2<<20 {
				t.Errorf("allocated %d bytes", n)
			}
		})
	}
}

// FuzzRead checks that the reader never panics and accepts only sealed archives. FuzzState covers the contents that the
// checksums protect.
func FuzzRead(f *testing.F) {
	whole := sample(f)
	f.Add(whole)
	f.Add(whole[:len(whole)/2])
	f.Add(withState(f, nil, Partition{Name: "p"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if _, err := contents(b); err != nil {
			return
		}
		// The seal is a hash, so random mutations cannot produce a valid one.
		if end := len(b) - checksum.Size; !bytes.Equal(b[end:], checksum.Of(sum(b[:end]))) {
			t.Error("bytes without a seal are taken for an archive")
		}
	})
}

func sum(b []byte) []byte {
	s := sha256.Sum256(b)
	return s[:]
}

// FuzzState checks that, for any state.bin and meta.json with valid checksums, an accepted archive has the declared
// numbers of table rows and keys. The rows come first, and the keys are sorted.
func FuzzState(f *testing.F) {
	m := kv.New()
	if _, err := m.Apply(kv.AppendBatch(nil, kv.Command{Op: kv.OpPut, Key: "a", Value: []byte("v")}, kv.Command{Op: kv.OpPut, Key: "b"})); err != nil {
		f.Fatal(err)
	}
	state, _, err := m.Export().Next(nil, 1<<20)
	if err != nil {
		f.Fatal(err)
	}
	// A table row has an empty key. The reader does not decode its value.
	row := []byte{7, 0, 1, 'r', 0, 0, 0, 0}
	for _, s := range [][]byte{slices.Concat(row, row, state), slices.Concat(row, state, row)} {
		f.Add(s, int64(len(s)), int64(2), int64(2))
	}
	f.Add(state, int64(len(state)), int64(0), int64(2))
	f.Add(state, int64(len(state)), int64(1), int64(2))
	f.Add(state, int64(1), int64(0), int64(0))
	f.Add([]byte{0}, int64(1), int64(0), int64(1))
	f.Fuzz(func(t *testing.T, state []byte, size, rows, keys int64) {
		declared, found := Partition{Name: "p", Size: size, Rows: rows, Keys: keys}, Partition{Name: "p", Size: int64(len(state))}
		last := ""
		_, err := Read(bytes.NewReader(withState(t, state, declared)), Visitor{Key: func(_ *Partition, e *kv.Entry, _ []byte) error {
			if found.Keys > 0 && e.Key <= last {
				t.Errorf("%q follows %q", e.Key, last)
			}
			if e.Key == "" {
				found.Rows++
			} else {
				found.Keys++
			}
			last = e.Key
			return nil
		}})
		if d := cmp.Diff(declared, found); err == nil && d != "" {
			t.Errorf("the archive was accepted, but differs from its meta.json (-declared +found):\n%s", d)
		}
	})
}

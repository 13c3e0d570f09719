// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs_test

import (
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

const numberFile = "/node/spec.json"

func writeNumber(fsys vfs.FS, n int) error {
	return vfs.WriteFileAtomic(fsys, numberFile, []byte(strconv.Itoa(n)))
}

// readNumber returns the number in the file, or 0 if the file does not exist.
func readNumber(t *testing.T, fsys vfs.FS) int {
	t.Helper()
	f, err := fsys.Open(numberFile)
	if errors.Is(err, fs.ErrNotExist) {
		return 0
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()
	size, err := f.Size()
	if err != nil {
		t.Fatal(err)
	}
	b, err := io.ReadAll(io.NewSectionReader(f, 0, size))
	if err != nil {
		t.Fatal(err)
	}
	var n int
	if err := json.Unmarshal(b, &n); err != nil {
		t.Fatalf("a file of %q: %v", b, err)
	}
	return n
}

// After a power cut at any point, the file holds the old or the new record, never one older than the last acknowledged.
// The next write succeeds.
func TestWriteFileAtomicAcrossPowerCuts(t *testing.T) {
	mem := vfstest.NewMem("/node")
	acked := 0
	err := vfstest.CrashPoints(mem, 3, func(fsys vfs.FS) error {
		for n := 1; n <= 3; n++ {
			if err := writeNumber(fsys, n); err != nil {
				return err
			}
			acked = n
		}
		return nil
	}, func(p vfstest.Point, after *vfstest.Mem) {
		if got := readNumber(t, after); got != acked && got != acked+1 {
			t.Errorf("%v: %d, acknowledged was %d", p, got, acked)
		}
		if err := writeNumber(after, 9); err != nil || readNumber(t, after) != 9 {
			t.Errorf("%v: the next write: %v", p, err)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
}

// A failure at any step is returned, leaves the record intact, and does not affect the next write.
func TestWriteFileAtomicFailures(t *testing.T) {
	failed := 0
	for step := 1; ; step++ {
		mem := vfstest.NewMem("/node")
		if err := writeNumber(mem, 1); err != nil {
			t.Fatal(err)
		}
		faults := vfstest.NewFaults(mem)
		in := faults.Add(vfstest.Fault{Skip: step - 1, Times: 1, Err: unix.EIO})
		err := writeNumber(faults, 2)
		if in.Hits() == 0 {
			break // the write has fewer steps
		}
		if !errors.Is(err, unix.EIO) {
			t.Errorf("step %d failed: %v", step, err)
		}
		failed++
		if got := readNumber(t, mem); got != 1 && got != 2 {
			t.Errorf("step %d failed: the file has %d", step, got)
		}
		if err := writeNumber(faults, 3); err != nil || readNumber(t, mem) != 3 {
			t.Errorf("after step %d failed: %v", step, err)
		}
	}
	if failed < 5 {
		t.Errorf("%d steps failed: create, write, sync, rename and the directory's sync can", failed)
	}
}

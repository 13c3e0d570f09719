// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package scratch

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"golang.org/x/sys/unix"
)

// A program creates files in a mounted directory for as long as the directory exists.
func TestWipe(t *testing.T) {
	dir := t.TempDir()
	point := filepath.Join(dir, "nodes", "disk")
	store := filepath.Join(point, "store")
	if err := os.MkdirAll(point, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := unix.Mount("test", point, "tmpfs", 0, "size=1m"); err != nil {
		t.Skip("needs root: a file system is mounted")
	}
	t.Cleanup(func() { _ = unix.Unmount(point, unix.MNT_DETACH) })
	if err := errors.Join(os.Mkdir(store, 0o700), os.WriteFile(filepath.Join(dir, "record"), nil, 0o600)); err != nil {
		t.Fatal(err)
	}
	writing, done := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(done)
		for i := 0; i < 2000 && os.WriteFile(filepath.Join(store, strconv.Itoa(i)), nil, 0o600) == nil; i++ {
			if i == 100 {
				close(writing)
			}
		}
	}()
	<-writing
	if err := Wipe(dir); err != nil {
		t.Error(err)
	}
	<-done
	for path, want := range map[string]int{dir: 1, point: 0} {
		if left, err := os.ReadDir(path); err != nil || len(left) != want {
			t.Errorf("%s has %v, %v, want %d entries", path, left, err, want)
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package destination_test

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/destinationtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/destination/drivers"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

func open(t *testing.T, b options.Backup) destination.Store {
	t.Helper()
	s, err := drivers.Open(t.Context(), b)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil {
			t.Error(err)
		}
	})
	return s
}

func TestDirectory(t *testing.T) {
	dir := t.TempDir()
	s := open(t, options.Backup{Destination: "file://" + dir})
	destinationtest.Keeps(t, s)

	// The next write removes the partial file of a killed agent, and leaves unrelated files alone.
	for _, name := range []string{"x.snap.partial-1", "x.partial-1", "x.snap.partial-notes"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte("x"), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	if err := s.Write(t.Context(), "y.snap", destinationtest.Fill(nil, nil), destinationtest.Same(nil)); err != nil {
		t.Fatal(err)
	}
	if left, err := filepath.Glob(filepath.Join(dir, "*partial*")); err != nil || len(left) != 2 || filepath.Base(left[0]) != "x.partial-1" {
		t.Errorf("remaining files: %v, %v", left, err)
	}
}

// A missing directory and a full disk are reported with the operating system's errors.
func TestDirectoryRefuses(t *testing.T) {
	none := open(t, options.Backup{Destination: "file://" + filepath.Join(t.TempDir(), "none")})
	if _, err := none.List(t.Context()); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("missing directory: got %v, want ErrNotExist", err)
	}
	if os.Getuid() != 0 {
		t.Skip("requires root to mount a small disk")
	}
	dir := t.TempDir()
	if err := syscall.Mount("none", dir, "tmpfs", 0, "size=64k"); err != nil {
		t.Skip("cannot mount a tmpfs: ", err)
	}
	t.Cleanup(func() {
		if err := syscall.Unmount(dir, syscall.MNT_DETACH); err != nil {
			t.Error(err)
		}
	})
	small := open(t, options.Backup{Destination: "file://" + dir})
	if err := small.Write(t.Context(), "a.snap", destinationtest.Fill(make([]byte, 1<<20), nil), destinationtest.Same(nil)); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("full disk: got %v, want ENOSPC", err)
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) != 0 {
		t.Errorf("remaining files: %v, %v", files, err)
	}
}

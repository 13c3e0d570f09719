// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs_test

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs/vfstest"
)

func TestOpenUncached(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "file")
	want := make([]byte, 20_001)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want) // never fails
	if err := errors.Join(vfs.WriteFileAtomic(vfs.OS{}, path, want), vfs.DropCache(dir)); err != nil {
		t.Fatal(err)
	}
	f, err := vfs.OpenUncached(vfs.OS{}, path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close() //nolint:errcheck // read only
	for _, r := range [][2]int{{0, 0}, {0, 4096}, {1, 1}, {4095, 2}, {100, 19_901}, {100, 30_000}, {20_001, 1}, {20_100, 1}, {50_000, 8}} {
		got, expected := make([]byte, r[1]), make([]byte, r[1])
		n, err := f.ReadAt(got, int64(r[0]))
		wantN, wantErr := bytes.NewReader(want).ReadAt(expected, int64(r[0]))
		if n != wantN || errors.Is(err, io.EOF) != (wantErr != nil) || !bytes.Equal(got, expected) {
			t.Errorf("%d bytes at %d: read %d, %v; want %d, %v", r[1], r[0], n, err, wantN, wantErr)
		}
	}
	if cached, _ := vfstest.Cached(t, path); cached > 0 {
		t.Errorf("%d pages were read through the page cache", cached)
	}
}

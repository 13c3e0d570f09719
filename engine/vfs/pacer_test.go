// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs_test

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// TestPacer checks that a file is written back in steps of 2 MiB.
func TestPacer(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "long"))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }() // a temporary file
	p, part := vfs.NewPacer(f), make([]byte, 1<<20)
	for i, want := range []int64{0, 2 << 20, 2 << 20, 4 << 20} {
		n, err := f.Write(part)
		if err != nil {
			t.Fatal(err)
		}
		if p.Wrote(n); p.Sent() != want {
			t.Errorf("after %d MiB the disk was given %d bytes, not %d", i+1, p.Sent(), want)
		}
	}
}

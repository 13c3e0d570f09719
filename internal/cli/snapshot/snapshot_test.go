// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package snapshot

import (
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/offline"
)

// A truncated download must leave the previous file intact and no other file behind, whether or not the transfer
// reports an error.
func TestSaveCutOff(t *testing.T) {
	whole, err := os.ReadFile("../../../engine/internal/backup/testdata/archive.v1.snap")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	name := filepath.Join(dir, "backup.snap")
	save := func(b []byte, end error) (*offline.ArchiveMeta, error) {
		return offline.SaveArchive(t.Context(), name, func(w io.Writer) error {
			_, err := w.Write(b)
			return errors.Join(err, end)
		})
	}
	if m, err := save(whole, nil); err != nil || m.Cluster != "orders" {
		t.Fatalf("%+v, %v", m, err)
	}
	for n := 0; n < len(whole); n += 7 {
		for _, end := range []error{nil, io.ErrUnexpectedEOF} {
			if _, err := save(whole[:n], end); err == nil {
				t.Errorf("%d of %d bytes were accepted as a complete archive", n, len(whole))
			}
		}
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 1 {
		t.Errorf("directory contents: got %v, %v; want only the previous file", entries, err)
	}
	if b, err := os.ReadFile(name); err != nil || !bytes.Equal(b, whole) {
		t.Errorf("the previous file was changed: %d bytes, %v", len(b), err)
	}
}

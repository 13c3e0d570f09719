// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"errors"
	"io"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// badSector fails the reads that start at one offset.
type badSector struct {
	io.ReaderAt
	offset int64
}

func (b badSector) ReadAt(p []byte, off int64) (int, error) {
	if off == b.offset {
		return 0, syscall.EIO
	}
	return b.ReaderAt.ReadAt(p, off)
}

// TestUnreadableMetaPage checks that no transaction starts, because bbolt would access the page through its mapping.
func TestUnreadableMetaPage(t *testing.T) {
	path, layout := filepath.Join(t.TempDir(), "a.db"), Layout{Small: []string{"small"}}
	if err := Create(path, path+".tmp", layout); err != nil {
		t.Fatal(err)
	}
	db, err := Open(path, Options{Layout: layout})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close() //nolint:errcheck // nothing was written
	for page := range int64(2) {
		db.r = badSector{db.file, page * db.pageSize}
		if err := db.View(func(*ReadTx) error { return nil }); !errors.Is(err, syscall.EIO) || !errors.Is(err, vfs.ErrUnreadable) {
			t.Errorf("reading with meta page %d unreadable: %v", page, err)
		}
		if err := db.Update(func(*Tx) error { return nil }); !errors.Is(err, syscall.EIO) {
			t.Errorf("writing with meta page %d unreadable: %v", page, err)
		}
		db.failed = nil
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Settle makes durable what opening the database at path will find; nothing where there is none.
//
// bbolt syncs a transaction's pages, writes one of two meta pages and syncs that. Where the last sync
// failed, the transaction is in the page cache and not on the disk, and bbolt would write the next one over pages
// that the disk's meta page still needs. So the two are written again. The name may not be durable either.
func Settle(path string) error {
	f, err := (vfs.OS{}).OpenReadWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// bbolt's own lock, which a tool may hold: opening the database says so then.
	lock, err := (vfs.OS{}).Lock(path)
	if errors.Is(err, vfs.ErrLocked) {
		return f.Close()
	}
	if err != nil {
		return errors.Join(err, f.Close())
	}
	size, err := f.Size()
	if err == nil {
		err = vfs.Rewrite(f, 0, min(size, 2*int64(os.Getpagesize())))
	}
	if err := errors.Join(err, f.Close(), lock.Close()); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}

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

// Settle makes the visible state of the database at path durable. It does nothing if the file does not exist.
//
// bbolt syncs a transaction's pages, and then writes and syncs one of two meta pages. If that last sync failed, the
// transaction is in the page cache but not on disk, and the next one would overwrite pages that the durable meta page
// still needs. Settle therefore rewrites both meta pages. It also syncs the directory, because the file's name may not
// be durable.
func Settle(path string) error {
	f, err := (vfs.OS{}).OpenReadWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	// Take bbolt's own lock. If another process holds it, opening the database reports the error later.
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

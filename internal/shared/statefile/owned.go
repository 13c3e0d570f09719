// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package statefile

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Owner is the ownership and mode of a file. A negative UID or GID keeps that of the writing process.
type Owner struct {
	UID, GID int
	Mode     fs.FileMode
}

// Mine returns the Owner for a file that belongs to the writing process.
func Mine(mode fs.FileMode) Owner { return Owner{-1, -1, mode} }

// WriteOwned atomically and durably replaces a file that another process reads. The new file never appears under that name
// with partial content or with another owner or mode. A symbolic link at path is replaced, not followed. A path must not be
// written concurrently. The engine must not call it, because no simulated disk fault reaches it.
func WriteOwned(path string, data []byte, o Owner) (err error) {
	temp := path + ".new"
	if err := os.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := os.OpenFile(temp, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	defer func() {
		if err != nil {
			_ = os.Remove(temp) // the original error is more useful
		}
	}()
	_, err = f.Write(data)
	if err == nil {
		err = f.Chown(o.UID, o.GID)
	}
	if err == nil {
		err = f.Chmod(o.Mode) // after chown, which clears the setuid and setgid bits
	}
	if err == nil {
		err = f.Sync()
	}
	if err = errors.Join(err, f.Close()); err != nil {
		return err
	}
	if err := os.Rename(temp, path); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(filepath.Dir(path))
}

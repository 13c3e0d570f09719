// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package store

import (
	"errors"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// LockName is the lock file's name in a store's directory.
const LockName = "holdfast.lock"

const tmpName = FileName + ".tmp"

// write atomically replaces the identity file. A crash may also leave the temporary file, which the next write
// overwrites.
func write(dir string, id Identity) error {
	data, err := encode(id)
	if err != nil {
		return err
	}
	tmp := filepath.Join(dir, tmpName)
	if err := writeSynced(tmp, data); err != nil {
		return err
	}
	if err := (vfs.OS{}).Rename(tmp, filepath.Join(dir, FileName)); err != nil {
		return err
	}
	return vfs.OS{}.SyncDir(dir)
}

func writeSynced(path string, data []byte) error {
	f, err := vfs.OS{}.Overwrite(path)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(data, 0)
	if err == nil {
		err = f.SyncData()
	}
	return errors.Join(err, f.Close())
}

// mkdirAll creates dir and its missing parents, and syncs the parent of each new directory.
func mkdirAll(dir string) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	parent := filepath.Dir(dir)
	if parent != dir {
		if err := mkdirAll(parent); err != nil {
			return err
		}
	}
	if err := os.Mkdir(dir, 0o700); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	return vfs.OS{}.SyncDir(parent)
}

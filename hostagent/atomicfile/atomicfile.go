// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package atomicfile atomically replaces small files: the records of the agent and the local platform, and the files
// that the agent writes for other processes. After a crash at any point, a file has either its old or its new content.
// Once a write has returned, the new content is durable.
//
// Records are readable only by their owner. The temporary file path.new exists during a write and may remain after a
// crash. The next write replaces it.
package atomicfile

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// WriteJSON replaces the file at path with the JSON encoding of v. A path must not be written concurrently.
func WriteJSON(path string, v any) error { return write(vfs.OS{}, path, v) }

func write(fsys vfs.FS, path string, v any) error {
	b, err := json.MarshalIndent(v, "", "  ")
	if err != nil {
		return fmt.Errorf("encode %s: %w", path, err)
	}
	if err := vfs.WriteFileAtomic(fsys, path, append(b, '\n')); err != nil {
		return fmt.Errorf("write %s: %w", path, err)
	}
	return nil
}

// Owner is the ownership and mode of a file. A negative UID or GID keeps that of the writing process.
type Owner struct {
	UID, GID int
	Mode     fs.FileMode
}

// Mine returns the Owner for a file that belongs to the writing process.
func Mine(mode fs.FileMode) Owner { return Owner{-1, -1, mode} }

// Write atomically and durably replaces the file at path. The new file never appears under that name with partial
// content or with another owner or mode. A symbolic link at path is replaced, not followed. A path must not be written
// concurrently.
func Write(path string, data []byte, o Owner) (err error) {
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

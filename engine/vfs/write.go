// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package vfs

import (
	"errors"
	"io/fs"
	"path/filepath"
)

// WriteFileAtomic makes data the content of a file, by way of a second one:
// after a crash the old content is there or the new, whole. Durable when it
// returns. The caller serialises calls for one name.
func WriteFileAtomic(fsys FS, name string, data []byte) error {
	temp := name + ".new"
	if err := fsys.Remove(temp); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	f, err := fsys.Create(temp)
	if err != nil {
		return err
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.SyncData(); err != nil {
		return errors.Join(err, f.Close())
	}
	if err := f.Close(); err != nil {
		return err
	}
	if err := fsys.Rename(temp, name); err != nil {
		return err
	}
	return fsys.SyncDir(filepath.Dir(name))
}

// Truncate makes a file shorter, or fails with errors.ErrUnsupported where it is no Truncater.
func Truncate(f File, size int64) error {
	t, ok := f.(Truncater)
	if !ok {
		return errors.ErrUnsupported
	}
	return t.Truncate(size)
}

// FillZero writes zeros up to size and makes them durable, so that no later
// write below size has to allocate a block or commit metadata.
func FillZero(f File, size int64) error {
	if err := WriteZeros(f, 0, size); err != nil {
		return err
	}
	return f.SyncData()
}

// zeros is never written to.
var zeros [1 << 20]byte

// folioBytes is how many zeros the operating system gets at a time. Linux may keep what one write
// brought as one unit of its page cache, and then looks at every block of the unit whenever a few
// bytes in it are written or synced.
const folioBytes = 16 << 10

// WriteZeros writes zeros over [from, to), for short writes to replace later. It syncs nothing.
func WriteZeros(f File, from, to int64) error {
	piece := int64(len(zeros))
	if _, cached := f.(osFile); cached {
		piece = folioBytes
	}
	for at := from; at < to; at += piece {
		if _, err := f.WriteAt(zeros[:min(piece, to-at)], at); err != nil {
			return err
		}
	}
	return nil
}

// Rewrite writes back what reading [from, to) of a file gives, and makes it durable. After a failed
// sync the pages that it was about read as written, and no later sync brings them to the disk: what was not
// acknowledged when it was written must not be relied on when it is read, but for this.
func Rewrite(f File, from, to int64) error {
	buf := make([]byte, min(to-from, 1<<20))
	for at := from; at < to; at += int64(len(buf)) {
		part := buf[:min(int64(len(buf)), to-at)]
		if _, err := f.ReadAt(part, at); err != nil {
			return err
		}
		if _, err := f.WriteAt(part, at); err != nil {
			return err
		}
	}
	return f.SyncData()
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const (
	spareName    = "spare"
	spareTmpName = "spare.tmp"

	// firstSegmentSize is the length of segments that are created before the first spare is ready. It takes a few
	// milliseconds to zero-fill, and lasts for the seconds that the spare takes.
	firstSegmentSize = 4 << 20
)

// files implements types.VFS for the directory of one log. raft-wal calls it from one goroutine at a time, except that
// any goroutine may open a reader of an old segment, or delete a file as its last reader.
type files struct {
	fs           vfs.FS
	dir          string
	preallocator *preallocator
	marker       *marker
	log          hclog.Logger

	// tail describes the tail segment from its repair until raft-wal opens it.
	tail *survey
}

var _ types.VFS = (*files)(nil)

// path returns the path of a file in the log's directory.
func (f *files) path(name string) string { return filepath.Join(f.dir, name) }

// ListDir implements types.VFS.
func (f *files) ListDir(dir string) ([]string, error) {
	names, err := f.fs.List(dir)
	if err != nil {
		return nil, err
	}
	// Return only segments, because raft-wal deletes files that it does not know.
	return slices.DeleteFunc(names, func(n string) bool { return !strings.HasSuffix(n, ".wal") }), nil
}

// Create implements types.VFS. size is the segment limit that the filer chose. The name is durable on return.
//
// The file may already exist, because an earlier attempt may have failed after creating it, and raft-wal derives the
// name from its committed state. No entry in such a file was ever acknowledged.
func (f *files) Create(dir, name string, size uint64) (types.WritableFile, error) {
	path := filepath.Join(dir, name)
	if f.preallocator.takeSpare(int64(size), path) {
		file, err := f.fs.OpenReadWrite(path)
		if err != nil {
			return nil, err
		}
		if err := f.fs.SyncDir(dir); err != nil {
			return nil, errors.Join(err, file.Close())
		}
		f.preallocator.prepare()
		return segmentFile{file}, nil
	}
	file, err := f.fs.Create(path)
	if err != nil {
		return nil, err
	}
	if err := f.fill(file, int64(size)); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	if err := f.fs.SyncDir(dir); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	f.preallocator.prepare()
	return segmentFile{file}, nil
}

// fill prepares a segment that does not come from the spare. A short one is zero-filled immediately. A full-size one is
// needed only if appends outrun the background zero-filling. Writing every byte twice would slow them further, so its
// blocks are only reserved.
func (f *files) fill(file vfs.File, size int64) error {
	if err := file.Allocate(size); err != nil {
		return err
	}
	if size <= firstSegmentSize {
		if err := vfs.WriteZeros(file, 0, size); err != nil {
			return err
		}
	}
	return file.SyncData()
}

// Delete implements types.VFS. It removes the file in the background, because removing 64 MiB can take longer than an
// append, and raft-wal calls Delete under its write lock. wal-meta.db no longer lists the segment, so if a crash brings
// the file back, the next open removes it.
func (f *files) Delete(dir, name string) error {
	f.preallocator.remove(filepath.Join(dir, name))
	return nil
}

// OpenReader implements types.VFS.
func (f *files) OpenReader(dir, name string) (types.ReadableFile, error) {
	return f.fs.Open(filepath.Join(dir, name))
}

// OpenWriter implements types.VFS.
func (f *files) OpenWriter(dir, name string) (types.WritableFile, error) {
	file, err := f.fs.OpenReadWrite(filepath.Join(dir, name))
	if err != nil {
		return nil, err
	}
	return segmentFile{file}, nil
}

// segmentFile is a segment that is being appended to.
type segmentFile struct{ vfs.File }

// Sync implements types.WritableFile. Create has already made the name durable.
func (s segmentFile) Sync() error { return s.SyncData() }

// removeIfExists removes a file, and ignores a missing one.
func removeIfExists(fsys vfs.FS, path string) error {
	if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("removing leftover file: %w", err)
	}
	return nil
}

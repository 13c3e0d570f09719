// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"syscall"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// filer creates and opens segments for raft-wal (types.SegmentFiler). It chooses the length of a new segment, and
// leaves the format to raft-wal's own filer.
type filer struct {
	*segment.Filer
	files *files
	fail  func(error)
}

var _ types.SegmentFiler = (*filer)(nil)

// Create implements types.SegmentFiler.
//
// The reduced SizeLimit is not stored, so a segment may be shorter than wal-meta.db records. RecoverTail takes the
// length from the file.
func (f *filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	if !f.files.preallocator.hadSpare() {
		info.SizeLimit = min(info.SizeLimit, firstSegmentSize)
	}
	w, err := f.Filer.Create(info)
	if errors.Is(err, syscall.ENOSPC) {
		w, err = f.createShort(info)
	}
	if err == nil {
		w, err = f.files.newSegmentWriter(w, info, &survey{base: info.BaseIndex})
	}
	if err != nil {
		// raft-wal only logs errors of its background rotation, so record this one.
		f.fail(err)
		return nil, err
	}
	return w, nil
}

// Open implements types.SegmentFiler. The segment is verified when it is first read.
func (f *filer) Open(info types.SegmentInfo) (types.SegmentReader, error) {
	r, err := openSegment(f.files.fs, f.files.path(segment.FileName(info)), info, nil)
	if err != nil {
		return nil, err
	}
	return r, nil
}

// createShort creates a segment on a disk that has no space for a full one, so that the log can continue until a
// snapshot frees space.
func (f *filer) createShort(info types.SegmentInfo) (types.SegmentWriter, error) {
	if err := removeIfExists(f.files.fs, f.files.path(segment.FileName(info))); err != nil {
		return nil, err
	}
	if !f.files.preallocator.freeSpace() {
		info.SizeLimit = min(info.SizeLimit, firstSegmentSize)
	}
	return f.Filer.Create(info)
}

// RecoverTail implements types.SegmentFiler. The file has already been repaired.
func (f *filer) RecoverTail(info types.SegmentInfo) (types.SegmentWriter, error) {
	file, err := f.files.fs.Open(f.files.path(segment.FileName(info)))
	if err != nil {
		return nil, err
	}
	size, err := file.Size()
	_ = file.Close() // was open for reading only
	if err != nil {
		return nil, err
	}
	// Limit the segment to the file's length, unless the file is empty. A full disk may have kept repair from extending
	// it, and it then grows with each append.
	if size >= minSegmentSize && size < int64(info.SizeLimit) {
		info.SizeLimit = uint32(size)
	}
	w, err := f.Filer.RecoverTail(info)
	if err != nil {
		return nil, err
	}
	found := f.files.tail
	f.files.tail = nil
	if found == nil { // repair has just listed the segment
		found = &survey{base: info.BaseIndex}
	}
	return f.files.newSegmentWriter(w, info, found)
}

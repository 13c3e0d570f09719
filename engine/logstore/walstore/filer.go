// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"syscall"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// filer makes and opens segments for raft-wal (types.SegmentFiler). It chooses
// how long a new segment is; the format is left to raft-wal's own filer.
type filer struct {
	*segment.Filer
	files *files
	fail  func(error)
}

var _ types.SegmentFiler = (*filer)(nil)

// Create implements types.SegmentFiler.
//
// SizeLimit is a soft limit kept in memory only, so a segment may be shorter
// than wal-meta.db says; RecoverTail learns its length from the file.
func (f *filer) Create(info types.SegmentInfo) (types.SegmentWriter, error) {
	if !f.files.keeper.hadSpare() {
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
		// raft-wal only logs it when it happens in its rotation.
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

// createShort makes a segment on a disk that has no room for a whole one: the log
// goes on, and the snapshot that frees room can be reached.
func (f *filer) createShort(info types.SegmentInfo) (types.SegmentWriter, error) {
	if err := removeIfExists(f.files.fs, f.files.path(segment.FileName(info))); err != nil {
		return nil, err
	}
	if !f.files.keeper.makeRoom() {
		info.SizeLimit = min(info.SizeLimit, firstSegmentSize)
	}
	return f.Filer.Create(info)
}

// RecoverTail implements types.SegmentFiler. The file has been through repair.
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
	// An empty file that a full disk kept repair from extending grows with the appends.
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

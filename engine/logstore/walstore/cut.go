// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// raft-wal seals a segment wherever a truncation of the log's end falls into it,
// and begins another. The sealed one would keep the length that was reserved for
// it until a snapshot drops it: some conflicts with a new leader, and the disk is full.

// ForceSeal implements types.SegmentWriter, and frees the space that the segment does not need.
func (w *segmentWriter) ForceSeal() (uint64, error) {
	indexStart, err := w.SegmentWriter.ForceSeal()
	if err == nil {
		w.info.IndexStart = indexStart
		w.files.cut(w.info)
	}
	return indexStart, err
}

// cutSealed cuts every sealed segment: an earlier version did not, and a crash
// can have undone it.
func (f *files) cutSealed(segments []types.SegmentInfo) {
	for _, s := range segments {
		if !s.SealTime.IsZero() {
			f.cut(s)
		}
	}
}

// cut makes a sealed segment as long as what it holds. Its seal is durable, and
// nobody reads behind that, nor asks for the file's length. So the cut need not be
// durable: the next open does again what a crash undoes. A failure costs room, not data.
func (f *files) cut(info types.SegmentInfo) {
	path := f.path(segment.FileName(info))
	if err := cutFile(f.fs, path, int64(info.IndexStart)); err != nil { //nolint:gosec // an offset of 32 bits
		f.log.Warn("a sealed segment uses more disk space than it needs", "path", path, "error", err)
	}
}

func cutFile(fsys vfs.FS, path string, indexStart int64) (err error) {
	file, err := fsys.OpenReadWrite(path)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.Close()) }()
	size, err := file.Size()
	if err != nil {
		return err
	}
	end, err := sealEnd(file, indexStart)
	if err != nil || end >= size {
		return err
	}
	return vfs.Truncate(file, end)
}

// sealEnd is where a segment ends whose index has its payload at indexStart:
// behind the commit that follows the index.
func sealEnd(r io.ReaderAt, indexStart int64) (int64, error) {
	var h [frameHeaderLen]byte
	if _, err := r.ReadAt(h[:], indexStart-frameHeaderLen); err != nil {
		return 0, err
	}
	length := int64(binary.LittleEndian.Uint32(h[4:]))
	if h[0] != frameIndex {
		return 0, fmt.Errorf("%w: no index at offset %d", types.ErrCorrupt, indexStart)
	}
	commit := indexStart + length + padding(length)
	if _, err := r.ReadAt(h[:], commit); err != nil {
		return 0, err
	}
	if h[0] != frameCommit {
		return 0, fmt.Errorf("%w: no commit at offset %d, after the index", types.ErrCorrupt, commit)
	}
	return commit + frameHeaderLen, nil
}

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

// When a suffix truncation falls inside a segment, raft-wal seals that segment and starts another. The sealed segment
// would keep its preallocated length until a snapshot drops it, so a few conflicts with new leaders could fill the
// disk.

// ForceSeal implements types.SegmentWriter, and frees the space that the segment does not need.
func (w *segmentWriter) ForceSeal() (uint64, error) {
	indexStart, err := w.SegmentWriter.ForceSeal()
	if err == nil {
		w.info.IndexStart = indexStart
		w.files.cut(w.info)
	}
	return indexStart, err
}

// cutSealed shrinks every sealed segment. Earlier versions did not shrink them, and a crash may have undone a shrink.
func (f *files) cutSealed(segments []types.SegmentInfo) {
	for _, s := range segments {
		if !s.SealTime.IsZero() {
			f.cut(s)
		}
	}
}

// cut truncates a sealed segment to the end of its seal. The seal is durable, and readers use neither the bytes after
// it nor the file's length. The truncation therefore need not be durable: the next open repeats it. A failure wastes
// space but loses no data.
func (f *files) cut(info types.SegmentInfo) {
	path := f.path(segment.FileName(info))
	if err := cutFile(f.fs, path, int64(info.IndexStart)); err != nil {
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

// sealEnd returns the end of a sealed segment, which is the offset after the commit that follows its index. indexStart
// is the offset of the index's payload.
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

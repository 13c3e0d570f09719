// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/guard"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// stepper runs one read of a scrub, and then paces it.
type stepper func(read func() (int, error)) error

// Scrub implements logstore.Scrubber. It covers the segments that the log has when it starts.
func (s *Store) Scrub(ctx context.Context, pace func(bytes int) error) error {
	step := func(read func() (int, error)) error { return guard.Step(ctx, s.Guard, pace, read) }
	if db, ok := s.meta.MetaStore.(*metaDB); ok {
		if err := step(db.Scrub); err != nil {
			return err
		}
	}
	for _, info := range s.meta.segments() {
		if err := s.scrubSegment(info.ID, step); err != nil {
			return err
		}
	}
	return nil
}

// scrubSegment verifies the durable part of a segment, which never changes. It uses its own handle, so the log may seal or
// delete the segment meanwhile.
func (s *Store) scrubSegment(id uint64, step stepper) error {
	durable := s.meta.files.marker.current()
	info, listed := s.meta.segment(id)
	sealed := !info.SealTime.IsZero()
	if !listed || !sealed && durable.of(id).last == 0 {
		return nil
	}
	path := filepath.Join(s.dir, segment.FileName(info))
	found, err := s.surveyUncached(path, info, durable.end, step)
	now, listed := s.meta.segment(id)
	switch gone := errors.Is(err, errGone); {
	case err != nil && !gone:
		return err
	case !listed:
		return nil
	case gone:
		return missing(path)
	case sealed:
		return found.requireSealed(path, now)
	case !now.SealTime.IsZero():
		durable.last = min(durable.last, now.MaxIndex)
	}
	if err := found.require(path, now.MinIndex, durable.last); err != nil {
		return err
	}
	s.acceptLength(path, durable)
	return nil
}

// acceptLength updates the mark if the tail was truncated while the log was open, and has lost nothing that the log still needs.
// The file now ends with its last batch, so the next Open would otherwise report missing entries. The next scrub retries a failure.
func (s *Store) acceptLength(path string, verified mark) {
	file, err := s.meta.files.fs.Open(path)
	if err != nil {
		return
	}
	defer file.Close() //nolint:errcheck // read only
	if size, err := file.Size(); err == nil && verified.end <= size && size < verified.length {
		s.meta.files.marker.shorten(verified)
	}
}

var errGone = errors.New("the segment does not exist")

// surveyUncached surveys a sealed segment, or the tail up to tailEnd.
func (s *Store) surveyUncached(path string, info types.SegmentInfo, tailEnd int64, step stepper) (*survey, error) {
	file, err := vfs.OpenUncached(s.meta.files.fs, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, errGone
	}
	if err != nil {
		return nil, err
	}
	defer file.Close() //nolint:errcheck // read only
	f, err := framesOf(file)
	if err != nil {
		return nil, err
	}
	f.r = pacedReader{file, step}
	if info.SealTime.IsZero() {
		f.size = min(f.size, tailEnd)
		return f.survey(info)
	}
	return f.surveySealed(info)
}

type pacedReader struct {
	r    io.ReaderAt
	step stepper
}

// ReadAt returns no error at the end of the file.
func (p pacedReader) ReadAt(b []byte, off int64) (n int, err error) {
	err = p.step(func() (int, error) {
		if n, err = p.r.ReadAt(b, off); errors.Is(err, io.EOF) {
			return n, nil
		}
		return n, err
	})
	return n, err
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"hash/crc32"
	"io"
	"io/fs"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// raft-wal verifies nothing when it reads an entry, so this package reads segments itself. The file has only one checksum
// per batch. To verify an entry without reading its whole batch, a segment keeps a checksum per entry in memory. These are
// computed when entries are appended, or when an existing batch is verified.

// segmentReader reads the entries of a segment and verifies each (types.SegmentReader).
type segmentReader struct {
	path string
	info types.SegmentInfo
	file vfs.File

	// survey is nil until the first read of a segment that was sealed before Open. A stored value is immutable.
	survey atomic.Pointer[survey]
	// surveying holds a token while the segment is surveyed.
	surveying chan struct{}
}

func openSegment(fsys vfs.FS, path string, info types.SegmentInfo, known *survey) (*segmentReader, error) {
	file, err := fsys.Open(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, missing(path)
	}
	if err != nil {
		return nil, err
	}
	r := &segmentReader{path: path, info: info, file: file, surveying: make(chan struct{}, 1)}
	r.survey.Store(known)
	return r, nil
}

func missing(path string) error { return corrupt(path, "it is missing") }

func framesOf(file vfs.File) (*frames, error) {
	size, err := file.Size()
	return &frames{r: file, size: size}, err
}

func (r *segmentReader) surveyed() (*survey, error) {
	if s := r.survey.Load(); s != nil {
		return s, nil
	}
	r.surveying <- struct{}{}
	defer func() { <-r.surveying }()
	if s := r.survey.Load(); s != nil {
		return s, nil
	}
	f, err := framesOf(r.file)
	if err != nil {
		return nil, err
	}
	s, err := f.surveySealed(r.info)
	if err != nil {
		return nil, err
	}
	if s.unreadable != nil {
		s.expires = time.Now().Add(resurveyAfter)
	}
	r.survey.Store(s)
	return s, nil
}

// GetLog implements types.SegmentReader, for an index that the segment must hold.
func (r *segmentReader) GetLog(index uint64) (*types.PooledBuffer, error) {
	s, err := r.surveyed()
	if err != nil {
		return nil, err
	}
	if err := s.require(r.path, index, index); err != nil {
		if !s.expires.IsZero() && time.Now().After(s.expires) {
			r.survey.CompareAndSwap(s, nil) // the failure may be temporary
		}
		return nil, err
	}
	at := s.entries[index-s.base]
	b := make([]byte, at.length)
	n, err := r.file.ReadAt(b, int64(at.offset)+frameHeaderLen)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if n < len(b) || crc32.Checksum(b, castagnoli) != at.crc {
		return nil, corrupt(r.path, "entry %d at offset %d %w", index, at.offset, vfs.ErrChecksum)
	}
	return &types.PooledBuffer{Bs: b}, nil
}

// Close implements io.Closer.
func (r *segmentReader) Close() error { return r.file.Close() }

// segmentWriter is raft-wal's writer with verified reads (types.SegmentWriter).
type segmentWriter struct {
	types.SegmentWriter
	files  *files
	info   types.SegmentInfo
	reader *segmentReader
}

// newSegmentWriter wraps w, whose file is durable and holds what s describes.
func (f *files) newSegmentWriter(w types.SegmentWriter, info types.SegmentInfo, s *survey) (types.SegmentWriter, error) {
	reader, err := openSegment(f.fs, f.path(segment.FileName(info)), info, s)
	if err != nil {
		return nil, errors.Join(err, w.Close())
	}
	writer := &segmentWriter{SegmentWriter: w, files: f, info: info, reader: reader}
	if writer.LastIndex() != w.LastIndex() {
		return nil, errors.Join(corrupt(reader.path, "two reads of it differ"), writer.Close())
	}
	length, err := reader.file.Size()
	if err != nil {
		return nil, errors.Join(err, writer.Close())
	}
	f.marker.begin(mark{segment: info.ID, last: writer.LastIndex(), length: length, end: s.end})
	return writer, nil
}

// Append implements types.SegmentWriter.
func (w *segmentWriter) Append(entries []types.LogEntry) error {
	if err := w.SegmentWriter.Append(entries); err != nil || len(entries) == 0 {
		return err
	}
	s := *w.reader.survey.Load()
	s.end = max(s.end, fileHeaderLen)
	for _, e := range entries {
		length := int64(len(e.Data))
		s.entries = append(s.entries, locate(s.end, length, crc32.Checksum(e.Data, castagnoli)))
		s.end += frameLen(length)
	}
	sealed, indexStart, err := w.Sealed()
	if sealed {
		s.end += frameLen(4 * int64(len(s.entries)))
		w.retire(indexStart)
	}
	s.end += frameHeaderLen
	w.reader.survey.Store(&s)
	w.files.marker.advance(s.next()-1, s.end)
	return err
}

// retire releases raft-wal's writer of a sealed segment. raft-wal reads the segment through w until it is deleted, and its
// writer keeps a buffer for the largest batch, so memory would grow with the log.
func (w *segmentWriter) retire(indexStart uint64) {
	_ = w.SegmentWriter.Close() // everything is synced
	w.SegmentWriter = sealedWriter{indexStart: indexStart}
}

// sealedWriter stands in for the writer of a sealed segment. segmentWriter implements the other methods.
type sealedWriter struct {
	types.SegmentWriter
	indexStart uint64
}

func (sealedWriter) Append([]types.LogEntry) error   { return types.ErrSealed }
func (s sealedWriter) Sealed() (bool, uint64, error) { return true, s.indexStart, nil }
func (s sealedWriter) ForceSeal() (uint64, error)    { return s.indexStart, nil }
func (sealedWriter) Close() error                    { return nil }

// LastIndex implements types.SegmentWriter.
func (w *segmentWriter) LastIndex() uint64 {
	if s := w.reader.survey.Load(); len(s.entries) > 0 {
		return s.next() - 1
	}
	return 0
}

// GetLog implements types.SegmentReader. raft-wal tries the tail first for every index.
func (w *segmentWriter) GetLog(index uint64) (*types.PooledBuffer, error) {
	if index < w.info.MinIndex || index > w.LastIndex() {
		return nil, types.ErrNotFound
	}
	return w.reader.GetLog(index)
}

// Close implements io.Closer.
func (w *segmentWriter) Close() error { return errors.Join(w.SegmentWriter.Close(), w.reader.Close()) }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// corruptError makes a vfs.CorruptError also match raft-wal's ErrCorrupt.
type corruptError struct{ error }

func (e corruptError) Unwrap() []error { return []error{e.error, types.ErrCorrupt} }

func corrupt(path, format string, args ...any) error {
	return corruptError{vfs.Corrupt(path, format, args...)}
}

// matchBoth makes an error that matches vfs.ErrCorrupt also match raft-wal's ErrCorrupt.
func matchBoth(err error) error {
	if errors.Is(err, vfs.ErrCorrupt) {
		return corruptError{err}
	}
	return err
}

// A survey is the result of verifying every batch of a segment.
type survey struct {
	base uint64
	// entries has one location per index from base on.
	entries []location
	// gaps are the damaged parts that a later batch follows.
	gaps []gap
	// last and end are the offsets at which the last sound batch starts and ends. indexStart is set if that batch seals
	// the segment.
	last, end  int64
	indexStart uint64
	// rest is what follows the last gap or sound batch, unless the segment is sealed.
	rest batch
	// dirty is the offset after the last non-zero byte, or rest.start if that is later. It is 0 for an intact sealed
	// segment.
	dirty int64
	// foreign is true if the file is intact but holds a different segment.
	foreign bool
	// unreadable is set if the disk failed to read a block. A later survey may find more entries.
	unreadable error
	// expires is when a survey with unreadable blocks may be repeated. It is zero for any other.
	expires time.Time
}

// A gap is a damaged part of a segment. next is the index of the first entry after it.
type gap struct {
	offset int64
	next   uint64
}

// next returns the index after the last entry.
func (s *survey) next() uint64 { return s.base + uint64(len(s.entries)) }

// survey reads a segment once. It continues after a damaged batch, so that damage to deleted entries costs nothing.
func (f *frames) survey(info types.SegmentInfo) (*survey, error) {
	s := &survey{base: info.BaseIndex}
	if h := f.at(0, fileHeaderLen); len(h) == fileHeaderLen && !bytes.Equal(h, fileHeader(info)) {
		base := binary.LittleEndian.Uint64(h[8:])
		s.foreign = f.batch(0, base, base).sound
	}
	for off := int64(0); !s.foreign && s.indexStart == 0; {
		b := f.batch(off, s.next(), s.base)
		if b.sound {
			s.entries = append(s.entries, b.entries...)
			s.last, s.end, s.indexStart, off = b.start, b.end, b.indexStart, b.end
			continue
		}
		if s.dirty == 0 {
			_, s.dirty = f.written(off, f.size)
		}
		start, index := f.laterBatch(b, s.next(), s.base, s.dirty)
		if index == 0 {
			s.rest = b
			break
		}
		s.gaps = append(s.gaps, gap{off, index})
		s.entries = append(s.entries, make([]location, index-s.next())...)
		off = start
	}
	s.unreadable = f.bad.cause
	return s, f.err
}

// laterBatch finds the first batch that starts after a bad one and before end, and returns its offset and first index, or zeros. A batch
// is recognized by its checksum or by the commit before it.
func (f *frames) laterBatch(bad batch, badIndex, base uint64, end int64) (start int64, index uint64) {
	// The damage may be in the length field of the last entry that was read, so the search resumes inside that entry.
	resume := func(b batch) int64 {
		if len(b.entries) == 0 {
			return b.start + frameHeaderLen
		}
		return int64(b.entries[len(b.entries)-1].offset) + frameHeaderLen
	}
	for off := resume(bad); off < end && f.err == nil; {
		index, _ := f.varint(off + frameHeaderLen)
		fit := uint64((off - bad.start) / frameLen(minEntryLen)) // off is above bad.start
		if index <= badIndex || index-badIndex > fit || !f.looksLikeEntry(off) {
			off += frameHeaderLen
			continue
		}
		if f.looksLikeCommit(off - frameHeaderLen) {
			return off, index
		}
		b := f.batch(off, index, base)
		if b.sound {
			return off, index
		}
		off = resume(b)
	}
	return 0, 0
}

// surveySealed is survey for a segment that wal-meta.db lists as sealed.
func (f *frames) surveySealed(info types.SegmentInfo) (*survey, error) {
	s, err := f.survey(info)
	if err != nil || len(s.gaps) == 0 {
		return s, err
	}
	// A batch that the search found after a gap may really be data inside an entry, so the segment's index must confirm
	// the offset of each such entry.
	for i := s.gaps[0].next - s.base; i < uint64(len(s.entries)); i++ {
		listed := f.at(int64(info.IndexStart+4*i), 4) // checkSegments bounds IndexStart
		if len(listed) < 4 || binary.LittleEndian.Uint32(listed) != s.entries[i].offset {
			s.entries[i] = location{}
		}
	}
	s.unreadable = f.bad.cause
	return s, f.err
}

// problem explains why an entry is unreadable, or returns nil if it is intact.
func (s *survey) problem(index uint64) error {
	switch {
	case s.foreign:
		return errors.New("the file header belongs to another segment")
	case index >= s.next() && s.rest.committed:
		return fmt.Errorf("the batch at offset %d %w, but was written completely", s.rest.start, vfs.ErrChecksum)
	case index >= s.next():
		return fmt.Errorf("the batch at offset %d is damaged or missing, but was written completely", s.rest.start)
	case s.entries[index-s.base] != location{}:
		return nil
	}
	offset := s.gaps[0].offset
	for _, g := range s.gaps {
		if index < g.next {
			offset = g.offset
			break
		}
	}
	return fmt.Errorf("the batch at offset %d %w and is not the last one", offset, vfs.ErrChecksum)
}

// require returns an error unless the entries first to last are intact.
func (s *survey) require(path string, first, last uint64) error {
	for index := first; index <= last; index++ {
		if problem := s.problem(index); problem != nil {
			return corrupt(path, "entry %d: %w", index, cmp.Or(s.unreadable, problem))
		}
	}
	return nil
}

// requireSealed returns an error unless the entries of a sealed segment and its index are intact.
func (s *survey) requireSealed(path string, info types.SegmentInfo) error {
	if err := s.require(path, info.MinIndex, info.MaxIndex); err != nil {
		return err
	}
	// If the index was written as a separate batch, checking the entries has not verified it.
	if s.indexStart == 0 && uint64(s.rest.start+frameHeaderLen) == info.IndexStart {
		return corrupt(path, "the index at offset %d fails its checksum", info.IndexStart)
	}
	return nil
}

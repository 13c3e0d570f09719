// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"io/fs"
	"path/filepath"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// ReadOnly is a log that is open for reading. It creates, modifies and removes no file, and does not repair the effects
// of a crash.
type ReadOnly struct{ *contents } // a pointer keeps the type comparable

type contents struct {
	// segments are those with entries. MaxIndex is set for the tail too.
	segments []*segmentReader
	tail     tailScan
}

// OpenReadOnly opens the existing log in dir for reading. The caller must ensure that no engine opens it. GetLog and
// Scan report damaged entries.
func OpenReadOnly(dir string) (*ReadOnly, error) {
	db := &metaDB{readOnly: true}
	state, err := db.Load(dir)
	if err := errors.Join(err, db.Close()); err != nil {
		return nil, err
	}
	durable, err := readMark(vfs.Classified(vfs.OS{}), dir)
	if err != nil {
		return nil, err
	}
	if err := checkSegments(vfs.Classified(vfs.OS{}), dir, state, durable); err != nil {
		return nil, err
	}
	r := &ReadOnly{&contents{}}
	for _, info := range state.Segments {
		if err := r.add(filepath.Join(dir, segment.FileName(info)), info, durable); err != nil {
			return nil, errors.Join(err, r.Close())
		}
	}
	return r, nil
}

func (r *ReadOnly) add(path string, info types.SegmentInfo, durable *mark) error {
	var known *survey
	if info.SealTime.IsZero() {
		file, err := vfs.Classified(vfs.OS{}).Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return nil // a crash came before it was created
		}
		if err != nil {
			return err
		}
		defer file.Close() //nolint:errcheck // read only
		f, err := framesOf(file)
		if err != nil {
			return err
		}
		if r.tail, err = scanTail(f, path, info, durable.of(info.ID)); err != nil || r.tail.lastIndex == 0 {
			return err
		}
		known, info.MaxIndex = r.tail.survey, r.tail.lastIndex
	}
	s, err := openSegment(vfs.Classified(vfs.OS{}), path, info, known)
	if err == nil {
		r.segments = append(r.segments, s)
	}
	return err
}

// FirstIndex is as in raft.LogStore.
func (r *ReadOnly) FirstIndex() (uint64, error) {
	if len(r.segments) == 0 {
		return 0, nil
	}
	return r.segments[0].info.MinIndex, nil
}

// LastIndex is as in raft.LogStore.
func (r *ReadOnly) LastIndex() (uint64, error) {
	if len(r.segments) == 0 {
		return 0, nil
	}
	return r.segments[len(r.segments)-1].info.MaxIndex, nil
}

// GetLog is as in raft.LogStore.
func (r *ReadOnly) GetLog(index uint64, log *raft.Log) error {
	for _, s := range r.segments {
		if s.info.MinIndex <= index && index <= s.info.MaxIndex {
			b, err := s.GetLog(index)
			if err != nil {
				return err
			}
			return new(wal.BinaryCodec).Decode(b.Bs, log)
		}
	}
	return raft.ErrLogNotFound
}

// Scan verifies every batch that holds an entry of the log. damage has one
// error per segment.
//
// torn is the length of an incomplete batch at the end, which the next Open
// removes. It is 0 after a clean stop.
func (r *ReadOnly) Scan() (damage []error, torn int64, err error) {
	for _, s := range r.segments {
		found, err := s.surveyed()
		if err != nil {
			return damage, 0, err
		}
		if err := found.requireSealed(s.path, s.info); err != nil {
			damage = append(damage, err)
		}
	}
	if r.tail.truncated {
		damage = append(damage, r.tail.damage)
	}
	if r.tail.torn && r.tail.damage == nil {
		torn = r.tail.dirty - r.tail.rest.start
	}
	return damage, torn, nil
}

// Close implements io.Closer.
func (r *ReadOnly) Close() error {
	var errs []error
	for _, s := range r.segments {
		if err := s.Close(); !errors.Is(err, fs.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

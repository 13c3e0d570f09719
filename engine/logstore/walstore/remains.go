// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"

	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// OpenRemains implements logstore.OpenRemains. Without wal-meta.db, it takes the list of segments from their names.
func OpenRemains(dir string) (remains.Log, error) {
	s := &Salvage{fs: rewrittenFS{vfs.Classified(vfs.OS{})}, dir: dir, meta: &metaDB{readOnly: true}}
	log, err := s.loadRemains()
	if err != nil {
		return remains.Log{}, errors.Join(err, s.Close())
	}
	return log, nil
}

func (s *Salvage) loadRemains() (remains.Log, error) {
	log := remains.Log{Entries: s}
	durable, err := readMark(s.fs, s.dir)
	if err != nil {
		return log, err
	}
	err = s.readList(durable)
	inferred := errors.Is(err, vfs.ErrCorrupt)
	if inferred {
		log.Damage = append(log.Damage, err)
		var names []string
		names, err = s.fs.List(s.dir)
		s.state.Segments, log.Seams = inferSegments(names)
	}
	if err != nil || len(s.state.Segments) == 0 {
		return log, err
	}
	for _, info := range s.state.Segments {
		// A segment replaces whatever the earlier ones hold from its base on, and only the last one shows the end.
		s.last = max(info.BaseIndex-1, durable.of(info.ID).last)
		s.exact = false
		if err := s.add(info, durable.of(info.ID)); err != nil {
			return log, err
		}
	}
	// Compacted entries stay until their whole segment is deleted, and may replace a damaged snapshot.
	s.state.Segments[0].MinIndex = s.state.Segments[0].BaseIndex
	log.First, log.Last, _ = s.Bounds()
	doubt := s.checkEnd(durable, inferred)
	log.EndKnown = doubt == nil
	if doubt != nil {
		log.Damage = append(log.Damage, doubt)
	}
	return log, nil
}

func (s *Salvage) readList(durable *mark) (err error) {
	s.state, err = s.meta.Load(s.dir)
	if err != nil {
		return vfs.RequiredError(filepath.Join(s.dir, MetaFileName), err)
	}
	return checkList(s.fs, s.dir, s.state, durable)
}

// checkEnd returns the reason why the log may have been longer, or nil.
func (s *Salvage) checkEnd(durable *mark, inferred bool) error {
	info := s.state.Segments[len(s.segments)-1]
	tail := s.segments[len(s.segments)-1]
	if tail == nil {
		return missing(s.path(info))
	}
	found := tail.survey.Load()
	sealed := found.indexStart > 0
	switch {
	case !s.exact:
		return corrupt(tail.path, "its end is truncated, damaged or unreadable")
	case !sealed && s.last < found.next() && found.dirty > found.rest.start:
		return corrupt(tail.path, "the batch at offset %d is damaged, or a crash interrupted its write", found.rest.start)
	case inferred && (sealed || durable.of(info.ID) == mark{}):
		return corrupt(s.dir, "nothing shows that %s is the last segment", filepath.Base(tail.path))
	}
	return nil
}

// inferSegments returns the segments that the files of a directory form. None is marked as sealed, because the offset of its
// index is unknown. IDs are consecutive, so a gap means that a segment is gone, which may have replaced earlier entries.
func inferSegments(names []string) (segments []types.SegmentInfo, seams []uint64) {
	var files []types.SegmentInfo
	for _, name := range names {
		base, id, ok := parseSegmentName(name)
		if ok && base > 0 {
			files = append(files, types.SegmentInfo{ID: id, BaseIndex: base, MinIndex: base, Codec: wal.CodecBinaryV1})
		}
	}
	slices.SortFunc(files, func(a, b types.SegmentInfo) int { return cmp.Compare(a.ID, b.ID) })
	for _, file := range files {
		// The files that a truncation has dropped are removed in the background, so they may still exist.
		segments = slices.DeleteFunc(segments, func(s types.SegmentInfo) bool { return s.BaseIndex >= file.BaseIndex })
		if len(segments) > 0 && segments[len(segments)-1].ID+1 != file.ID {
			seams = append(seams, file.BaseIndex)
		}
		segments = append(segments, file)
	}
	return segments, seams
}

// rewrittenFS opens the segments of an interrupted rewrite under the names that settleRewrite would give them.
type rewrittenFS struct{ vfs.FS }

func (r rewrittenFS) Open(name string) (vfs.File, error) {
	file, err := r.FS.Open(name)
	if errors.Is(err, fs.ErrNotExist) {
		return r.FS.Open(name + rewrittenSuffix)
	}
	return file, err
}

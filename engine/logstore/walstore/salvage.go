// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"cmp"
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"sort"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/remains"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Salvage implements logstore.Salvage.
type Salvage struct {
	fs          vfs.FS
	dir         string
	meta        types.MetaStore
	segmentSize int

	state    types.PersistentState
	segments []*segmentReader // one per segment of state; nil if the file is missing
	term     uint64
	last     uint64
	exact    bool
}

// OpenSalvage reads all segments of the existing log in dir. The caller must ensure that no engine opens it.
func OpenSalvage(dir string, o Options) (*Salvage, error) {
	return SalvageOn(vfs.OS{}, dir, cmp.Or(o.SegmentSizeMB, DefaultSegmentSizeMB)<<20, &metaDB{})
}

// SalvageOn is OpenSalvage with the arguments of OpenOn.
func SalvageOn(fsys vfs.FS, dir string, segmentSize int, meta types.MetaStore) (*Salvage, error) {
	s := &Salvage{fs: vfs.Classified(fsys), dir: dir, meta: meta, segmentSize: segmentSize}
	if err := s.load(); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

func (s *Salvage) path(info types.SegmentInfo) string {
	return filepath.Join(s.dir, segment.FileName(info))
}

func (s *Salvage) load() (err error) {
	s.state, err = s.meta.Load(s.dir)
	if err != nil {
		return err
	}
	s.term, err = (&meta{MetaStore: s.meta}).term()
	if err != nil {
		return err
	}
	durable, err := readMark(s.fs, s.dir)
	if err != nil {
		return err
	}
	if err := checkList(s.fs, s.dir, s.state, durable); err != nil {
		return err
	}
	if err := settleRewrite(s.fs, s.dir, s.state); err != nil {
		return err
	}
	for _, info := range s.state.Segments {
		if err := s.add(info, durable.of(info.ID)); err != nil {
			return err
		}
	}
	return nil
}

// add surveys the next segment.
func (s *Salvage) add(info types.SegmentInfo, durable mark) error {
	s.last = max(s.last, info.MaxIndex)
	file, err := s.fs.Open(s.path(info))
	if errors.Is(err, fs.ErrNotExist) || errors.Is(err, vfs.ErrCorrupt) {
		s.segments = append(s.segments, nil)
		return nil
	}
	if err != nil {
		return err
	}
	r := &segmentReader{path: s.path(info), info: info, file: file}
	s.segments = append(s.segments, r)
	size, err := file.Size()
	if err != nil {
		return err
	}
	disk := &remains.LossyReader{File: file}
	f := &frames{r: disk, size: size}
	if !info.SealTime.IsZero() {
		found, err := f.surveySealed(info)
		r.survey.Store(found)
		return err
	}
	tail, err := scanTail(f, r.path, info, durable)
	if err != nil {
		return err
	}
	r.survey.Store(tail.survey)
	confirmed := tail.dropUnconfirmed(f)
	shortened := size < cmp.Or(durable.length, int64(min(info.SizeLimit, firstSegmentSize))) && tail.endUnknown(size)
	s.last = max(s.last, tail.lastIndex)
	s.exact = confirmed && !shortened && tail.showsEnd(f, disk)
	return nil
}

// showsEnd reports whether lastIndex is the last entry that was completely written to a tail of full length.
func (t tailScan) showsEnd(f *frames, disk *remains.LossyReader) bool {
	switch {
	case t.foreign:
		return false
	case t.indexStart > 0:
		return true
	case t.lastIndex < t.next(): // only unused space or a torn write follows the last entry, as at any start
		return t.rest.start == t.end && !disk.Lost(t.end, max(t.dirty, fileHeaderLen)+frameHeaderLen)
	}
	// The last batch is damaged, but its frames can still be counted if they lead to the last word that was written.
	_, counted := t.tornEntries()
	misframed := slices.ContainsFunc(t.rest.entries, func(e location) bool { return !f.looksLikeEntry(int64(e.offset)) })
	return counted == t.lastIndex && !misframed && !disk.Lost(t.dirty, t.dirty+frameHeaderLen)
}

// dropUnconfirmed marks as damaged the batches after a gap that could really be a client's data inside a damaged entry.
// The tail has no index to confirm them. They count if unbroken frames connect them to the start of the file or to the
// last word that was written, which no entry's data reaches. It reports whether the last batch counts.
func (t tailScan) dropUnconfirmed(f *frames) bool {
	var broken []gap
	for _, g := range t.gaps {
		if !t.framed(f, g) {
			broken = append(broken, g)
		}
	}
	if len(broken) == 0 {
		return true
	}
	to := t.next()
	reachesEnd := t.end == t.dirty || (t.rest.committed && t.rest.end == t.dirty)
	if reachesEnd {
		to = broken[len(broken)-1].next
	}
	clear(t.entries[broken[0].next-t.base : to-t.base])
	return reachesEnd
}

// framed reports whether a gap is one batch whose frames lead exactly to the entry after it.
func (t tailScan) framed(f *frames, g gap) bool {
	first, _ := f.varint(max(g.offset, fileHeaderLen) + frameHeaderLen)
	b := f.batch(g.offset, first, t.base)
	if !b.committed || first+uint64(len(b.entries)) != g.next {
		return false
	}
	if g.next == t.next() {
		return b.end == t.rest.start
	}
	return b.end == int64(t.entries[g.next-t.base].offset) || slices.ContainsFunc(t.gaps, func(next gap) bool { return next.offset == b.end })
}

// Bounds implements logstore.Salvage.
func (s *Salvage) Bounds() (first, last uint64, exact bool) {
	if s.last == 0 {
		return 0, 0, s.exact
	}
	return s.state.Segments[0].MinIndex, s.last, s.exact
}

// GetLog implements logstore.Salvage.
func (s *Salvage) GetLog(index uint64, log *raft.Log) error {
	i := sort.Search(len(s.segments), func(i int) bool { return s.state.Segments[i].MinIndex > index }) - 1
	if i < 0 || index > s.last {
		return raft.ErrLogNotFound
	}
	if s.segments[i] == nil {
		return missing(s.path(s.state.Segments[i]))
	}
	b, err := s.segments[i].GetLog(index)
	if err != nil {
		return err
	}
	return new(wal.BinaryCodec).Decode(b.Bs, log)
}

// Terms implements logstore.Salvage. Only the entries have their terms.
func (s *Salvage) Terms() map[uint64]uint64 { return nil }

// CurrentTerm implements logstore.Salvage.
func (s *Salvage) CurrentTerm() uint64 { return s.term }

// Close implements io.Closer.
func (s *Salvage) Close() error {
	err := s.meta.Close()
	for _, r := range s.segments {
		if r != nil {
			err = errors.Join(err, r.Close())
		}
	}
	return err
}

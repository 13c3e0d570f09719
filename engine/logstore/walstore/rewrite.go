// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"errors"
	"hash/crc32"
	"iter"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A rewrite replaces all segments, and keeps wal-meta.db with its term and vote:
//
//  1. It writes sealed segments and an empty tail, with new IDs and with rewrittenSuffix, which every release ignores.
//  2. One commit of wal-meta.db lists them instead of the old ones.
//  3. It removes the suffixes.
//
// The next Open completes or undoes an interrupted rewrite, and deletes the segments that are no longer listed.
const rewrittenSuffix = ".rewritten"

// Rewrite implements logstore.Salvage.
func (s *Salvage) Rewrite(batches iter.Seq2[[]*raft.Log, error]) error {
	w := rewriter{Salvage: s, next: types.PersistentState{NextSegmentID: s.state.NextSegmentID}}
	err := w.writeAll(batches)
	if err != nil {
		return errors.Join(err, w.closeFile(), settleRewrite(s.fs, s.dir, s.state))
	}
	if err := s.meta.CommitState(w.next); err != nil {
		return err // the commit may still be durable, so the files stay
	}
	return settleRewrite(s.fs, s.dir, w.next)
}

// settleRewrite gives the rewritten segments that state lists their names, and deletes the others.
func settleRewrite(fsys vfs.FS, dir string, state types.PersistentState) error {
	names, err := fsys.List(dir)
	if err != nil {
		return err
	}
	rewritten := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !strings.HasSuffix(name, rewrittenSuffix) })
	if len(rewritten) == 0 {
		return nil
	}
	for _, name := range rewritten {
		final := strings.TrimSuffix(name, rewrittenSuffix)
		listed := slices.ContainsFunc(state.Segments, func(s types.SegmentInfo) bool { return segment.FileName(s) == final })
		if listed && !slices.Contains(names, final) { // an earlier release may have created it since
			err = fsys.Rename(filepath.Join(dir, name), filepath.Join(dir, final))
		} else {
			err = fsys.Remove(filepath.Join(dir, name))
		}
		if err != nil {
			return err
		}
	}
	return fsys.SyncDir(dir)
}

// A rewriter writes the new segments.
type rewriter struct {
	*Salvage
	next types.PersistentState

	// The last segment of next, while it is open.
	file    vfs.File
	end     int64
	entries []location
}

func (w *rewriter) current() *types.SegmentInfo { return &w.next.Segments[len(w.next.Segments)-1] }

func (w *rewriter) writeAll(batches iter.Seq2[[]*raft.Log, error]) error {
	next := uint64(1)
	for batch, err := range batches {
		if err != nil {
			return err
		}
		for _, e := range batch {
			if err := w.append(e); err != nil {
				return err
			}
			next = e.Index + 1
		}
	}
	if err := w.seal(); err != nil {
		return err
	}
	if err := w.create(next); err != nil {
		return err
	}
	tail := w.current()
	tail.SizeLimit = min(tail.SizeLimit, firstSegmentSize)
	if err := vfs.FillZero(w.file, int64(tail.SizeLimit)); err != nil {
		return err
	}
	return errors.Join(w.closeFile(), w.fs.SyncDir(w.dir))
}

func (w *rewriter) create(base uint64) error {
	info := types.SegmentInfo{
		ID: w.next.NextSegmentID, BaseIndex: base, MinIndex: base, Codec: wal.CodecBinaryV1, CreateTime: time.Now(),
		SizeLimit: uint32(w.segmentSize), // validated with the configuration
	}
	file, err := w.fs.Create(w.path(info) + rewrittenSuffix)
	if err != nil {
		return err
	}
	w.next.NextSegmentID++
	w.next.Segments = append(w.next.Segments, info)
	w.file = file
	w.end = 0
	w.entries = nil
	return nil
}

// append writes an entry as a batch of its own, so that later damage costs no other entry.
func (w *rewriter) append(e *raft.Log) error {
	var b []byte
	if w.file == nil {
		if err := w.create(e.Index); err != nil {
			return err
		}
		b = fileHeader(*w.current())
	}
	var payload bytes.Buffer
	if err := new(wal.BinaryCodec).Encode(e, &payload); err != nil {
		return err
	}
	at := locate(w.end+int64(len(b)), int64(payload.Len()), 0)
	b = append(appendFrameHeader(b, frameEntry, at.length), payload.Bytes()...)
	b = append(b, make([]byte, padding(int64(at.length)))...)
	b = appendFrameHeader(b, frameCommit, crc32.Checksum(b, castagnoli))
	if _, err := w.file.WriteAt(b, w.end); err != nil {
		return err
	}
	w.entries = append(w.entries, at)
	w.end += int64(len(b))
	w.current().MaxIndex = e.Index
	if w.end < int64(w.segmentSize) {
		return nil
	}
	return w.seal()
}

// seal makes the open segment durable, if there is one.
func (w *rewriter) seal() error {
	if w.file == nil {
		return nil
	}
	if _, err := w.file.WriteAt(sealBatch(w.entries), w.end); err != nil {
		return err
	}
	w.current().SealTime = time.Now()
	w.current().IndexStart = uint64(w.end + frameHeaderLen)
	return errors.Join(w.file.SyncData(), w.closeFile())
}

func (w *rewriter) closeFile() error {
	file := w.file
	if file == nil {
		return nil
	}
	w.file = nil
	return file.Close()
}

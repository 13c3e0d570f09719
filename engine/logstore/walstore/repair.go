// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/raftkey"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// meta wraps raft-wal's meta database, and repairs the tail segment when the database is loaded.
type meta struct {
	types.MetaStore
	files       *files
	segmentSize uint32
	fail        func(error)

	// state is the last one that was loaded or committed.
	state atomic.Pointer[types.PersistentState]
}

// Load implements types.MetaStore. raft-wal calls it once, before it opens any segment.
func (m *meta) Load(dir string) (types.PersistentState, error) {
	state, err := m.MetaStore.Load(dir)
	if err != nil {
		return state, err
	}
	if err := settleRewrite(m.files.fs, dir, state); err != nil {
		return state, err
	}
	durable, err := readMark(m.files.fs, dir)
	if err != nil {
		return state, err
	}
	if err := checkSegments(m.files.fs, dir, state, durable); err != nil {
		return state, err
	}
	repaired, changed, err := m.repair(state, durable)
	if err != nil {
		return state, err
	}
	m.files.cutSealed(repaired.Segments) // free space first, because the next steps need some
	m.state.Store(&repaired)
	if !changed {
		return state, nil
	}
	if err := m.MetaStore.CommitState(repaired); err != nil {
		return state, err
	}
	return repaired, nil
}

// CommitState implements types.MetaStore.
func (m *meta) CommitState(state types.PersistentState) error {
	err := m.MetaStore.CommitState(state)
	if err != nil {
		// raft-wal only logs errors of its background rotation, so record this one.
		m.fail(fmt.Errorf("list of segments: %w", err))
		return err
	}
	m.state.Store(&state)
	return nil
}

// term returns the stored term, or 0.
func (m *meta) term() (uint64, error) {
	raw, err := m.GetStable([]byte(raftkey.CurrentTerm))
	if len(raw) != 8 {
		return 0, err
	}
	return binary.LittleEndian.Uint64(raw), err
}

// segments returns the current list of segments. A segment leaves it before its file is removed.
func (m *meta) segments() []types.SegmentInfo { return m.state.Load().Segments }

func (m *meta) segment(id uint64) (info types.SegmentInfo, listed bool) {
	for _, s := range m.segments() {
		if s.ID == id {
			return s, true
		}
	}
	return info, false
}

// repair completes the operation that a crash interrupted in the tail segment of state.
//
// It changes nothing if the tail is corrupt (see scanTail). A torn batch is copied and then overwritten with
// zeros. raft-wal would only skip it, and a later, shorter batch would be followed by frames of the old one.
//
// If the last batch's sync failed, the batch may exist only in the page cache. It is rewritten, so that no later write
// depends on data that is not on disk.
//
// A tail that ends in a committed index was sealed, but the crash came before wal-meta.db recorded the seal. raft-wal
// 0.4.1 opens it as a tail and then rejects every append ("segment is sealed"). repair records the seal in the state
// and adds a new tail, as the interrupted rotation would have done. raft-wal then creates the file.
func (m *meta) repair(state types.PersistentState, durable *mark) (_ types.PersistentState, changed bool, err error) {
	f := m.files
	last := len(state.Segments) - 1
	if last < 0 || !state.Segments[last].SealTime.IsZero() {
		return state, false, nil
	}
	tail := state.Segments[last]
	path := f.path(segment.FileName(tail))
	file, err := f.fs.OpenReadWrite(path)
	if errors.Is(err, fs.ErrNotExist) {
		return state, false, nil // raft-wal creates it
	}
	if err != nil {
		return state, false, err
	}
	defer func() { err = errors.Join(err, file.Close()) }()

	scan, err := m.repairTail(file, path, tail, durable)
	if err != nil {
		return state, false, err
	}
	if scan.indexStart == 0 {
		f.tail = scan
		return state, false, nil
	}
	now := time.Now()
	tail.SealTime = now
	tail.MaxIndex = scan.next() - 1
	tail.IndexStart = scan.indexStart
	next := types.SegmentInfo{
		ID:         state.NextSegmentID,
		BaseIndex:  tail.MaxIndex + 1,
		MinIndex:   tail.MaxIndex + 1,
		SizeLimit:  m.segmentSize,
		Codec:      tail.Codec,
		CreateTime: now,
	}
	f.log.Info("completed a segment rotation that was interrupted by a crash", "path", path, "next_index", next.BaseIndex)
	return types.PersistentState{
		NextSegmentID: state.NextSegmentID + 1,
		Segments:      append(append([]types.SegmentInfo(nil), state.Segments[:last]...), tail, next),
	}, true, nil
}

// repairTail leaves the file durable, with only zeros after its last sound batch.
func (m *meta) repairTail(file vfs.File, path string, info types.SegmentInfo, durable *mark) (*survey, error) {
	in, err := framesOf(file)
	if err != nil {
		return nil, err
	}
	scan, err := scanTail(in, path, info, durable.of(info.ID))
	if err != nil {
		return nil, fmt.Errorf("segment %s: %w", path, err)
	}
	if scan.damage != nil {
		return nil, fmt.Errorf("%w; this server's vote is in the log, so it must not start with an empty one while it is a voter", scan.damage)
	}
	if scan.torn {
		if err := m.files.keepRemains(file, path, scan.end, scan.dirty); err != nil {
			m.files.log.Warn("cannot keep a copy of the incomplete batch", "path", path, "error", err)
		}
		m.files.log.Info("removing an incomplete batch left by a crash", "path", path, "offset", scan.end,
			"bytes", scan.dirty-scan.end, "first_index", scan.next())
	}
	// Preallocate the tail, because a file that grows with its appends has no known length to check later. If the disk
	// is full, the error is ignored and the file grows with its appends after all.
	if least := int64(min(info.SizeLimit, firstSegmentSize)); in.size < least && scan.indexStart == 0 {
		if err := file.Allocate(least); err != nil && !errors.Is(err, syscall.ENOSPC) {
			return nil, fmt.Errorf("extending segment %s: %w", path, err)
		}
	}
	if err := vfs.WriteZeros(file, scan.end, min(scan.dirty, in.size)); err != nil {
		return nil, fmt.Errorf("clearing a torn write in segment %s: %w", path, err)
	}
	if err := vfs.Rewrite(file, scan.last, scan.end); err != nil {
		return nil, fmt.Errorf("syncing the last write in segment %s: %w", path, err)
	}
	// Only deleted entries are damaged, but raft-wal would take the damage for the end of the log.
	if len(scan.gaps) > 0 && scan.indexStart == 0 {
		if _, err := file.WriteAt(sealBatch(scan.entries), scan.end); err != nil {
			return nil, err
		}
		scan.indexStart = uint64(scan.end + frameHeaderLen)
		return scan.survey, file.SyncData()
	}
	return scan.survey, nil
}

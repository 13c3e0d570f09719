// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
	wal "github.com/hashicorp/raft-wal"
	"github.com/hashicorp/raft-wal/metrics"
	"github.com/hashicorp/raft-wal/segment"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/guard"
)

// maxBatchBytes limits the size of a batch, because raft-wal uses 32-bit offsets and does not check for overflow. Raft's
// batches are much smaller.
const maxBatchBytes = 1 << 30

// Store is a raft-wal log. It implements the methods of logstore.Store under their contract.
//
// raft-wal does not support every use that the contract allows: Close races with readers, an append that is waiting for
// a rotation hangs if the log is closed, and a handle must not be used after a failure. Store prevents these uses.
type Store struct {
	*guard.Guard

	dir          string
	wal          *wal.WAL
	meta         *meta
	preallocator *preallocator
	metrics      metrics.Collector

	// write serializes mutations of the log, so that each is validated against the state that it will modify. It is
	// held during disk I/O.
	write sync.Mutex
}

// IsMonotonic implements raft.MonotonicLogStore.
func (s *Store) IsMonotonic() bool { return true }

// FirstIndex implements raft.LogStore.
func (s *Store) FirstIndex() (uint64, error) {
	if err := s.Enter(); err != nil {
		return 0, err
	}
	defer s.Leave()
	return s.wal.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (s *Store) LastIndex() (uint64, error) {
	if err := s.Enter(); err != nil {
		return 0, err
	}
	defer s.Leave()
	return s.wal.LastIndex()
}

// GetLog implements raft.LogStore.
func (s *Store) GetLog(index uint64, log *raft.Log) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	// raft-wal still returns deleted entries if the log's first segment is also its last.
	first, err := s.wal.FirstIndex()
	if err != nil {
		return err
	}
	if index < first || first == 0 {
		return raft.ErrLogNotFound
	}
	err = s.wal.GetLog(index, log)
	if errors.Is(err, fs.ErrClosed) {
		// In raft-wal, a truncation can close a segment after a reader has loaded the list of segments but before it
		// has taken a reference. A retry loads a newer list.
		err = s.wal.GetLog(index, log)
	}
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("reading entry %d of raft log %s: %w", index, s.dir, err)
	}
	return err
}

// StoreLog implements raft.LogStore.
func (s *Store) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// StoreLogs implements raft.LogStore.
func (s *Store) StoreLogs(logs []*raft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	return s.mutate("appending to", func() error { return s.checkAppend(logs) }, func() error {
		return s.wal.StoreLogs(logs)
	})
}

// checkAppend rejects batches that raft-wal would fail on partway through, or would write but be unable to read.
func (s *Store) checkAppend(logs []*raft.Log) error {
	last, err := s.wal.LastIndex()
	if err != nil {
		return err
	}
	first := logs[0].Index
	if first == 0 || last > 0 && first != last+1 {
		return fmt.Errorf("entry %d does not follow the last one, %d", first, last)
	}
	total := 0
	for i, l := range logs {
		if l.Index != first+uint64(i) {
			return fmt.Errorf("entry %d of the batch has index %d, not %d", i, l.Index, first+uint64(i))
		}
		// 1 KiB is more than the codec adds.
		size := len(l.Data) + len(l.Extensions) + 1024
		if size > segment.MaxEntrySize {
			return fmt.Errorf("entry %d: %w", l.Index, segment.ErrTooBig)
		}
		total += size
	}
	if total > maxBatchBytes {
		return fmt.Errorf("batch of %d bytes exceeds the limit of %d", total, maxBatchBytes)
	}
	return nil
}

// DeleteRange implements raft.LogStore.
func (s *Store) DeleteRange(first, last uint64) error {
	return s.mutate("truncating", func() error { return s.checkDelete(first, last) }, func() error {
		return s.wal.DeleteRange(first, last)
	})
}

func (s *Store) checkDelete(first, last uint64) error {
	logFirst, err := s.wal.FirstIndex()
	if err != nil {
		return err
	}
	logLast, err := s.wal.LastIndex()
	if err != nil {
		return err
	}
	if first <= last && first > logFirst && last < logLast {
		return fmt.Errorf("entries %d to %d are in the middle of %d to %d; only a prefix or a suffix can be deleted",
			first, last, logFirst, logLast)
	}
	return nil
}

// mutate runs one mutation of the log. An error of check leaves the store usable, but an error of do is sticky.
func (s *Store) mutate(what string, check, do func() error) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	s.write.Lock()
	defer s.write.Unlock()
	return s.Mutate(what, check, do)
}

// Set implements raft.StableStore. It does not wait for appends.
func (s *Store) Set(key, val []byte) error {
	return s.set(func() error { return s.wal.Set(key, val) })
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, val uint64) error {
	return s.set(func() error { return s.wal.SetUint64(key, val) })
}

// SetAll implements logstore.BatchSetter.
func (s *Store) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	all := make(map[string][]byte, len(values)+len(numbers))
	maps.Copy(all, values)
	for key, n := range numbers {
		all[key] = binary.LittleEndian.AppendUint64(nil, n)
	}
	return s.set(func() error {
		s.metrics.IncrementCounter("stable_sets", 1)
		if db, ok := s.meta.MetaStore.(interface{ SetAllStable(map[string][]byte) error }); ok {
			return db.SetAllStable(all)
		}
		// This is the order in which raft stores a term and a vote.
		for _, key := range append(slices.Sorted(maps.Keys(numbers)), slices.Sorted(maps.Keys(values))...) {
			if err := s.meta.SetStable([]byte(key), all[key]); err != nil {
				return err
			}
		}
		return nil
	})
}

func (s *Store) set(do func() error) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	return s.Mutate("storing a vote or term in", nil, do)
}

// Get implements raft.StableStore.
func (s *Store) Get(key []byte) ([]byte, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	defer s.Leave()
	val, err := s.wal.Get(key)
	if err == nil && len(val) == 0 {
		return nil, guard.ErrKeyNotFound
	}
	return val, err
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	if _, err := s.Get(key); err != nil {
		return 0, err
	}
	if err := s.Enter(); err != nil {
		return 0, err
	}
	defer s.Leave()
	return s.wal.GetUint64(key)
}

// Close implements io.Closer.
func (s *Store) Close() error {
	if !s.Guard.Close() {
		return nil
	}
	// Close raft-wal first, because it may still schedule segments for removal.
	err := s.wal.Close()
	s.preallocator.close()
	s.meta.files.marker.close()
	return err
}

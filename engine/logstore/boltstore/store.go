// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"
	bolterrors "go.etcd.io/bbolt/errors"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/guard"
)

const (
	// FileName is the name of the database in the partition's directory.
	FileName = "raft.db"

	newFileName = FileName + ".new"

	// entryOverhead is enough for the field names and numbers of an encoded entry.
	entryOverhead = 112
)

// ErrTimeout is returned by Open when another process holds the file.
var ErrTimeout = bolterrors.ErrTimeout

// Options configure how a log is opened. The zero value is usable.
type Options struct {
	// NoFreelistSync omits the list of free pages from commits. The next open rebuilds it by reading the whole file.
	NoFreelistSync bool
}

// Store is a log in raft-boltdb's format. It implements the methods of logstore.Store under
// their contract.
type Store struct {
	*guard.Guard

	log *reader
}

// Open opens raft.db in dir, which must exist. If the file is missing or has length 0, Open creates an empty log. It
// reads every page that is in use, and adds checksums to entries that lack them.
func Open(dir string, o Options) (*Store, error) {
	path := filepath.Join(dir, FileName)
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() == 0 {
		err = boltfile.Create(path, filepath.Join(dir, newFileName), layout)
	}
	if err != nil {
		return nil, err
	}
	log, err := openReader(path, boltfile.Options{NoFreelistSync: o.NoFreelistSync})
	if err != nil {
		return nil, err
	}
	if err := log.protect(); err != nil {
		return nil, errors.Join(fmt.Errorf("adding checksums to %s: %w", path, err), log.Close())
	}
	return &Store{Guard: guard.New(path), log: log}, nil
}

// IsMonotonic implements raft.MonotonicLogStore.
func (s *Store) IsMonotonic() bool { return false }

// FirstIndex implements raft.LogStore.
func (s *Store) FirstIndex() (uint64, error) {
	if err := s.Enter(); err != nil {
		return 0, err
	}
	defer s.Leave()
	return s.log.FirstIndex()
}

// LastIndex implements raft.LogStore.
func (s *Store) LastIndex() (uint64, error) {
	if err := s.Enter(); err != nil {
		return 0, err
	}
	defer s.Leave()
	return s.log.LastIndex()
}

// GetLog implements raft.LogStore.
func (s *Store) GetLog(index uint64, log *raft.Log) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	err := s.log.GetLog(index, log)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		return fmt.Errorf("reading entry %d of raft log %s: %w", index, s.log.path, err)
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
	start, size := time.Now(), 0
	err := s.mutate("appending to", func(tx *boltfile.Tx) error {
		rs := decodeRuns(tx.Before().Summary())
		pairs := make([]boltfile.Pair, len(logs))
		encoder := codec.NewEncoderBytes(new([]byte), encoding)
		for i, log := range logs {
			body := make([]byte, 0, len(log.Data)+len(log.Extensions)+entryOverhead+crc32.Size)
			encoder.ResetBytes(&body)
			if err := encoder.Encode(log); err != nil {
				return err
			}
			key := keyOf(log.Index)
			pairs[i] = boltfile.Pair{Key: key, Value: seal(key, body)}
			rs = rs.with(log.Index, log.Term)
			size += len(body)
			metrics.AddSample([]string{"raft", "boltdb", "logSize"}, float32(len(body)))
		}
		tx.SetSummary(rs.encode())
		return tx.Put(pairs)
	})
	if err != nil {
		return err
	}
	metrics.AddSample([]string{"raft", "boltdb", "logsPerBatch"}, float32(len(logs)))
	metrics.AddSample([]string{"raft", "boltdb", "logBatchSize"}, float32(size))
	metrics.AddSample([]string{"raft", "boltdb", "writeCapacity"}, float32(float64(len(logs))/max(time.Since(start), 1).Seconds()))
	metrics.MeasureSince([]string{"raft", "boltdb", "storeLogs"}, start)
	return nil
}

// DeleteRange implements raft.LogStore.
func (s *Store) DeleteRange(first, last uint64) error {
	if first > last {
		return nil
	}
	return s.mutate("truncating", func(tx *boltfile.Tx) error {
		tx.SetSummary(decodeRuns(tx.Before().Summary()).without(first, last).encode())
		return tx.DeleteRange(keyOf(first), keyOf(last))
	})
}

// Set implements raft.StableStore.
func (s *Store) Set(key, val []byte) error {
	return s.SetAll(map[string][]byte{string(key): val}, nil)
}

// SetUint64 implements raft.StableStore.
func (s *Store) SetUint64(key []byte, val uint64) error {
	return s.SetAll(nil, map[string]uint64{string(key): val})
}

// SetAll implements logstore.BatchSetter.
func (s *Store) SetAll(values map[string][]byte, numbers map[string]uint64) error {
	all := make(map[string][]byte, len(values)+len(numbers))
	maps.Copy(all, values)
	for key, n := range numbers {
		all[key] = binary.BigEndian.AppendUint64(nil, n)
	}
	return s.mutate("storing a vote or term in", func(tx *boltfile.Tx) error { return tx.Set(confBucket, all) })
}

// mutate commits one mutation.
func (s *Store) mutate(what string, change func(*boltfile.Tx) error) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Leave()
	return s.Mutate(what, nil, func() error { return s.log.db.Update(change) })
}

// Get implements raft.StableStore. It returns what Open verified or what was set since.
func (s *Store) Get(key []byte) ([]byte, error) {
	if err := s.Enter(); err != nil {
		return nil, err
	}
	defer s.Leave()
	val := s.log.db.Get(confBucket, key)
	if len(val) == 0 {
		return nil, guard.ErrKeyNotFound
	}
	return val, nil
}

// GetUint64 implements raft.StableStore.
func (s *Store) GetUint64(key []byte) (uint64, error) {
	val, err := s.Get(key)
	if err != nil {
		return 0, err
	}
	if len(val) != 8 {
		return 0, fmt.Errorf("the value of %q in %s is not a number", key, s.log.path)
	}
	return binary.BigEndian.Uint64(val), nil
}

// Close implements io.Closer.
func (s *Store) Close() error {
	if !s.Guard.Close() {
		return nil
	}
	return s.log.Close()
}

// scrubStep is roughly how many bytes a scrub reads within one transaction.
const scrubStep = 128 << 10

// Scrub implements logstore.Scrubber. It covers the entries that the log has when it starts.
func (s *Store) Scrub(ctx context.Context, pace func(bytes int) error) error {
	last, err := s.LastIndex()
	if err != nil {
		return err
	}
	if err := guard.Step(ctx, s.Guard, pace, s.log.db.Scrub); err != nil {
		return err
	}
	from, more := uint64(0), true
	entries := func(v *boltfile.ReadTx, bytes func() int) error {
		more = false
		return s.log.walk(v, from, last, func(index, term uint64, value []byte) error {
			if _, err := s.log.verify(v, index, term, value); err != nil {
				return err
			}
			if bytes() >= scrubStep && index < last {
				from, more = index+1, true
				return boltfile.SkipRest
			}
			return nil
		})
	}
	for more {
		if err := guard.Step(ctx, s.Guard, pace, func() (int, error) { return s.log.db.ScrubView(entries) }); err != nil {
			return err
		}
	}
	return nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"encoding/binary"
	"math"
	"slices"
	"time"

	metrics "github.com/hashicorp/go-metrics"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/internal/boltfile"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// raft-boltdb's buckets.
const (
	logsBucket = "logs"
	confBucket = "conf"
)

var layout = boltfile.Layout{Small: []string{confBucket}, Large: logsBucket}

// reader reads and verifies entries.
type reader struct {
	path string
	db   *boltfile.DB
	// found lists the entries of a file that had no summary when it was opened.
	found runs
}

func openReader(path string, o boltfile.Options) (*reader, error) {
	r := &reader{path: path}
	o.Layout, o.Inspect = layout, r.inspect
	var err error
	r.db, err = boltfile.Open(path, o)
	return r, err
}

// inspect checks that no entry is missing. If another program was the last to write the file, it builds the list of entries
// instead. A damaged value is left to the read that needs it, because a snapshot may cover it.
func (r *reader) inspect(v *boltfile.ReadTx) error {
	if len(v.Summary()) > 0 {
		return r.walk(v, 0, math.MaxUint64, func(_, _ uint64, _ []byte) error { return nil })
	}
	return v.Walk(nil, nil, func(key, value []byte) error {
		if len(key) != keyLen {
			return vfs.Corrupt(r.path, "an entry has the invalid key %x", key)
		}
		index := binary.BigEndian.Uint64(key)
		log, _, err := decodeAny(key, value)
		if _, last := r.found.bounds(); err != nil && index != last+1 {
			// The damage may be in the key, and the real index would then be taken for a gap.
			return r.damaged(index, err)
		}
		r.found = r.found.with(index, log.Term)
		return nil
	})
}

func (r *reader) damaged(index uint64, err error) error {
	return vfs.Corrupt(r.path, "entry %d: %w", index, err)
}

func (r *reader) runs(summary []byte) runs {
	if len(summary) == 0 {
		return r.found
	}
	return decodeRuns(summary)
}

// walk visits the entries first to last, and checks that they are exactly those that the log must hold.
func (r *reader) walk(v *boltfile.ReadTx, first, last uint64, visit func(index, term uint64, value []byte) error) error {
	rs := r.runs(v.Summary())
	want, term, more := rs.seek(first)
	var from, to []byte // open at the extremes, to find keys of other lengths
	if first > 0 {
		from = keyOf(first)
	}
	if last < math.MaxUint64 {
		to = keyOf(last)
	}
	err := v.Walk(from, to, func(key, value []byte) error {
		if len(key) != keyLen || !more || binary.BigEndian.Uint64(key) != want {
			return vfs.Corrupt(r.path, "an entry has the unexpected key %x", key)
		}
		if err := visit(want, term, value); err != nil || want == last {
			more = false
			return err
		}
		want, term, more = rs.seek(want + 1)
		return nil
	})
	if err == nil && more && want <= last {
		return vfs.Corrupt(r.path, "entry %d is missing", want)
	}
	return err
}

// verify decodes an entry of a view.
func (r *reader) verify(v *boltfile.ReadTx, index, term uint64, value []byte) (raft.Log, error) {
	key := keyOf(index)
	body, sealed := unseal(key, value)
	if !sealed {
		if len(v.Summary()) > 0 {
			return raft.Log{}, r.damaged(index, errChecksum)
		}
		body = value
	}
	log, err := decode(body, index)
	if err != nil {
		return raft.Log{}, r.damaged(index, err)
	}
	if log.Term != term {
		return raft.Log{}, vfs.Corrupt(r.path, "entry %d has term %d, but was written with %d", index, log.Term, term)
	}
	return log, nil
}

// FirstIndex is as in raft.LogStore.
func (r *reader) FirstIndex() (uint64, error) {
	first, _ := r.runs(r.db.Summary()).bounds()
	return first, nil
}

// LastIndex is as in raft.LogStore.
func (r *reader) LastIndex() (uint64, error) {
	_, last := r.runs(r.db.Summary()).bounds()
	return last, nil
}

// GetLog is as in raft.LogStore.
func (r *reader) GetLog(index uint64, log *raft.Log) error {
	defer metrics.MeasureSince([]string{"raft", "boltdb", "getLog"}, time.Now())
	return r.db.View(func(v *boltfile.ReadTx) error { return r.get(v, index, log) })
}

func (r *reader) get(v *boltfile.ReadTx, index uint64, log *raft.Log) error {
	if next, _, found := r.runs(v.Summary()).seek(index); !found || next != index {
		return raft.ErrLogNotFound
	}
	return r.walk(v, index, index, func(_, term uint64, value []byte) (err error) {
		*log, err = r.verify(v, index, term, value)
		return err
	})
}

// Close implements io.Closer.
func (r *reader) Close() error { return r.db.Close() }

// protectStep is how many bytes of entries get their checksums in one commit. It bounds memory and the file's growth.
const protectStep = 16 << 20

// protect adds checksums to the entries that raft-boltdb wrote. The summary is stored last, so the next Open resumes
// after a crash. An entry that does not decode gets no checksum, and stays unreadable.
func (r *reader) protect() error {
	var from []byte
	for len(r.db.Summary()) == 0 {
		err := r.db.Update(func(tx *boltfile.Tx) error {
			var pairs []boltfile.Pair
			size, done := 0, true
			err := tx.Before().Walk(from, nil, func(key, value []byte) error {
				if size >= protectStep {
					from, done = key, false
					return boltfile.SkipRest
				}
				if _, sealed := unseal(key, value); sealed || len(key) != keyLen {
					return nil
				}
				if _, err := decode(value, binary.BigEndian.Uint64(key)); err == nil {
					pairs = append(pairs, boltfile.Pair{Key: key, Value: seal(key, slices.Clip(value))})
					size += len(value)
				}
				return nil
			})
			if err != nil {
				return err
			}
			if done {
				tx.SetSummary(r.found.encode())
			}
			return tx.Put(pairs)
		})
		if err != nil {
			return err
		}
	}
	return nil
}

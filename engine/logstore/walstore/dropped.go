// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// KeyDroppedTail is the key in the stable store under which a DroppedTail is stored as JSON. Earlier releases ignore
// it.
const KeyDroppedTail = "HoldfastDroppedTail"

// keyTerm is raft's stable key of the current term.
const keyTerm = "CurrentTerm"

// DroppedTail describes an incomplete last batch that Open removed, and that may have been acknowledged.
type DroppedTail struct {
	// Path is the segment that held the batch.
	Path string `json:"path"`
	// First is the index of the first removed entry.
	First uint64 `json:"first"`
	// Last is the index of the last removed entry, or math.MaxUint64 if the end of the batch was unreadable.
	Last uint64 `json:"last"`
	// Term is the server's current term at that time. No removed entry has a higher one.
	Term uint64 `json:"term"`
}

// ReadDroppedTail returns the record in a store, if it has one.
func ReadDroppedTail(s raft.StableStore) (tail DroppedTail, dropped bool) {
	raw, err := s.Get([]byte(KeyDroppedTail))
	dropped = err == nil && json.Unmarshal(raw, &tail) == nil
	return tail, dropped
}

// DroppedTail implements logstore.TailReporter.
func (s *Store) DroppedTail() (tail DroppedTail, dropped bool) { return ReadDroppedTail(s) }

// ForgetDroppedTail implements logstore.TailReporter.
func (s *Store) ForgetDroppedTail() error {
	if _, dropped := s.DroppedTail(); !dropped {
		return nil
	}
	return s.Set([]byte(KeyDroppedTail), nil)
}

// term returns the stored term, or 0.
func (m *meta) term() (uint64, error) {
	raw, err := m.GetStable([]byte(keyTerm))
	if len(raw) != 8 {
		return 0, err
	}
	return binary.LittleEndian.Uint64(raw), err
}

// recordDropped durably adds entries to the record.
func (m *meta) recordDropped(path string, first, last uint64) error {
	term, err := m.term()
	if err != nil {
		return err
	}
	raw, err := m.GetStable([]byte(KeyDroppedTail))
	if err != nil {
		return err
	}
	tail := DroppedTail{Path: path, First: first, Last: last, Term: term}
	if old := (DroppedTail{}); json.Unmarshal(raw, &old) == nil {
		tail.First, tail.Last = min(first, old.First), max(last, old.Last)
	}
	if raw, err = json.Marshal(tail); err != nil {
		return err
	}
	return m.SetStable([]byte(KeyDroppedTail), raw)
}

// keepRemains copies a torn batch to a file next to its segment, for a person to inspect. It keeps an existing copy, which
// may be from before an interrupted removal.
func (f *files) keepRemains(file vfs.File, path string, start, end int64) error {
	name := fmt.Sprintf("%s.dropped-%d", path, start)
	if old, err := f.fs.Open(name); !errors.Is(err, fs.ErrNotExist) {
		if err != nil {
			return err
		}
		return old.Close()
	}
	b := make([]byte, min(end-start, maxRemains))
	if n, err := file.ReadAt(b, start); n == 0 {
		return err
	}
	return vfs.WriteFileAtomic(f.fs, name, b)
}

// maxRemains bounds the copy of a torn batch.
const maxRemains = 16 << 20

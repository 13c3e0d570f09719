// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// KeyDroppedTail is the key in the stable store under which release 0.3.0 stored a DroppedTail as JSON.
//
// Deprecated: Nothing is recorded any more. Assume after every start that the last batch may have been lost.
const KeyDroppedTail = "HoldfastDroppedTail"

// DroppedTail describes an incomplete last batch that release 0.3.0 removed.
//
// Deprecated: Nothing is recorded any more. Assume after every start that the last batch may have been lost.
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
//
// Deprecated: Nothing is recorded any more. Assume after every start that the last batch may have been lost.
func ReadDroppedTail(s raft.StableStore) (tail DroppedTail, dropped bool) {
	raw, err := s.Get([]byte(KeyDroppedTail))
	dropped = err == nil && json.Unmarshal(raw, &tail) == nil
	return tail, dropped
}

// DroppedTail implements logstore.TailReporter.
//
// Deprecated: Nothing is recorded any more. Assume after every start that the last batch may have been lost.
func (s *Store) DroppedTail() (tail DroppedTail, dropped bool) { return ReadDroppedTail(s) }

// ForgetDroppedTail implements logstore.TailReporter.
//
// Deprecated: Nothing is recorded any more. Assume after every start that the last batch may have been lost.
func (s *Store) ForgetDroppedTail() error {
	if _, dropped := s.DroppedTail(); !dropped {
		return nil
	}
	return s.Set([]byte(KeyDroppedTail), nil)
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

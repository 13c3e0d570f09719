// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"errors"
	"fmt"
	"io"
	"iter"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/boltstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
)

// A Salvage is a log that may be too damaged to open, but whose term and vote are intact. It reads the entries that are
// left, and can replace all entries. Reads are safe for concurrent use, and see the old log until Close.
type Salvage interface {
	// Bounds returns the first and last index that the log held, or zeros. If exact is false, it may have been longer.
	Bounds() (first, last uint64, exact bool)

	// GetLog returns an error for an entry that is damaged or outside of the log.
	GetLog(index uint64, log *raft.Log) error

	// Terms returns the last index of each term, if the backend records that apart from the entries.
	Terms() map[uint64]uint64

	// CurrentTerm returns raft's stored term.
	CurrentTerm() uint64

	// Rewrite atomically and durably replaces all entries with consecutive batches, in new files. It keeps the
	// term, the vote and all other stable values. It holds one batch in memory, and changes nothing if
	// batches yields an error. After any other result, it must not be called again.
	Rewrite(batches iter.Seq2[[]*raft.Log, error]) error

	io.Closer
}

// OpenSalvage locks the log in dir, a partition's directory. It returns ErrNoLog if there is no log, and a
// vfs.CorruptError if the term, the vote or the list of entries is damaged.
func OpenSalvage(dir string, o Options) (Salvage, error) {
	backend, found, err := Detect(dir)
	if err != nil {
		return nil, err
	}
	if !found {
		return nil, fmt.Errorf("%w in %s", ErrNoLog, dir)
	}
	held, err := lock(dir)
	if err != nil {
		return nil, err
	}
	s := lockedSalvage{lock: held}
	if backend == BoltDB {
		s.Salvage, err = boltstore.OpenSalvage(dir)
	} else {
		s.Salvage, err = walstore.OpenSalvage(filepath.Join(dir, walstore.DirName), walstore.Options{SegmentSizeMB: o.WALSegmentSizeMB})
	}
	if err != nil {
		return nil, errors.Join(err, held.Close())
	}
	return s, nil
}

type lockedSalvage struct {
	Salvage
	lock *os.File
}

func (s lockedSalvage) Close() error { return errors.Join(s.Salvage.Close(), s.lock.Close()) }

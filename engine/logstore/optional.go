// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logstore

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore/walstore"
)

// A Scrubber is a Store that can verify its files while it is in use.
type Scrubber interface {
	// Scrub reads the log's files from the disk rather than the page cache and verifies them. It returns a
	// *vfs.CorruptError for the first damaged file. Damage to deleted entries and unused space is not an error.
	//
	// It reads in small steps and calls pace with the size of each. While pace runs, Scrub holds nothing that delays
	// appends, truncations or Close. An error of pace or ctx stops it and is returned, as is ErrClosed after Close.
	Scrub(ctx context.Context, pace func(bytes int) error) error
}

// A BatchSetter is a Store that can store several stable values atomically.
type BatchSetter interface {
	// SetAll stores values as Set does and numbers as SetUint64 does, at the cost of a single Set. After a crash,
	// either all of them are stored or none is.
	SetAll(values map[string][]byte, numbers map[string]uint64) error
}

// DroppedTail describes an incomplete last batch that Open removed from a log.
type DroppedTail = walstore.DroppedTail

// A TailReporter is a Store that reports when Open may have shortened its log.
//
// After a crash, a last batch with unwritten sectors is almost always a write that was never acknowledged. It can also be
// an acknowledged batch of which the disk lost a sector, and the file does not show which. Open removes such a batch
// and records that durably. The boltdb backend commits atomically and never removes one.
type TailReporter interface {
	// DroppedTail returns what was removed since the last ForgetDroppedTail, across restarts. It does no I/O.
	DroppedTail() (tail DroppedTail, dropped bool)

	// ForgetDroppedTail durably deletes the record. Call it once the log has caught up with a leader's.
	ForgetDroppedTail() error
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

// DroppedTail describes an incomplete last batch that Open removed, and that may have been acknowledged.
type DroppedTail struct {
	// Path is the segment that held the batch.
	Path string
	// First is the index of the first removed entry.
	First uint64
	// Last is the index of the last removed entry, or math.MaxUint64 if the end of the batch was unreadable.
	Last uint64
	// Term is the server's current term at that time. No removed entry has a higher one.
	Term uint64
}

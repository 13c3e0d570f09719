// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package remains

import (
	"errors"
	"io"
	"slices"
)

// blockLen is the unit in which reads fail.
const blockLen = 4096

// A LossyReader returns zeros for the blocks that cannot be read, so that they cost only the records in them. It
// has no limit, because no client waits for it and the rest of the file may be the last copy.
type LossyReader struct {
	File io.ReaderAt
	bad  []int64 // offsets of those blocks
}

// ReadAt implements io.ReaderAt.
func (r *LossyReader) ReadAt(b []byte, off int64) (int, error) {
	n, err := r.File.ReadAt(b, off)
	if err == nil || errors.Is(err, io.EOF) {
		return n, err
	}
	for rest := b; len(rest) > 0; {
		part := rest[:min(int64(len(rest)), blockLen-off%blockLen)]
		if n, _ := r.File.ReadAt(part, off); n < len(part) {
			clear(part)
			r.bad = append(r.bad, off-off%blockLen)
		}
		rest = rest[len(part):]
		off += int64(len(part))
	}
	return len(b), nil
}

// Lost reports whether a read of a byte in [from, to) has failed.
func (r *LossyReader) Lost(from, to int64) bool {
	return slices.ContainsFunc(r.bad, func(block int64) bool { return block < to && from < block+blockLen })
}

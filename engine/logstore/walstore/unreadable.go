// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"errors"
	"io"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

const (
	// blockLen is the unit in which reads fail.
	blockLen = 4096
	// maxBadBlocks limits the failed reads in one segment, because a disk may take seconds for each.
	maxBadBlocks = 8
	// resurveyAfter is how long a reader remembers unreadable blocks before it tries them again.
	resurveyAfter = 30 * time.Second
	// badByte replaces unreadable bytes. It is not a frame type, and unlike zero it does not look like unused space.
	badByte = 0xa5
)

// badBlocks are the unreadable blocks of a segment. Like a flipped bit, such a block costs only the batches that it is a
// part of, and nothing once their entries are deleted.
type badBlocks struct {
	offsets []int64
	cause   error // of the last one; it matches vfs.ErrUnreadable
}

// readAround is like r.ReadAt, but fills unreadable blocks with badByte and records them.
func (b *badBlocks) readAround(r io.ReaderAt, p []byte, off int64) (int, error) {
	n, err := r.ReadAt(p, off)
	if !errors.Is(err, vfs.ErrUnreadable) {
		return n, err
	}
	for done := 0; done < len(p); done += n {
		at := off + int64(done)
		end := min(len(p), done+int(blockLen-at%blockLen))
		n, err = b.readBlock(r, p[done:end], at)
		if err != nil || done+n < end {
			return done + n, err
		}
	}
	return len(p), nil
}

// readBlock is readAround within one block.
func (b *badBlocks) readBlock(r io.ReaderAt, p []byte, off int64) (int, error) {
	block := off - off%blockLen
	if !slices.Contains(b.offsets, block) {
		n, err := r.ReadAt(p, off)
		corrupt, ok := errors.AsType[*vfs.CorruptError](err)
		if !ok || len(b.offsets) == maxBadBlocks {
			return n, err
		}
		b.offsets = append(b.offsets, block)
		b.cause = corrupt.Err
	}
	for i := range p {
		p[i] = badByte
	}
	return len(p), nil
}

// after reports whether any byte from an offset on is unreadable.
func (b *badBlocks) after(off int64) bool {
	return len(b.offsets) > 0 && slices.Max(b.offsets)+blockLen > off
}

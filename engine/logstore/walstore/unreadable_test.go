// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"errors"
	"io"
	"os"
	"syscall"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// badBlock fails every read that touches one block.
type badBlock struct {
	io.ReaderAt
	start int64
}

func (b badBlock) ReadAt(p []byte, off int64) (int, error) {
	if off < b.start+blockLen && b.start < off+int64(len(p)) {
		return 0, vfs.ReadError("segment", syscall.EIO)
	}
	return b.ReaderAt.ReadAt(p, off)
}

// An unreadable block of the tail is harmless among deleted entries. Anywhere else it is damage, and never a torn write. It
// fails without readAround, or without the check in scanTail.
func TestUnreadableBlock(t *testing.T) {
	dir := t.TempDir()
	s := testOpen(t, dir, nil, 64<<10)
	for i := range uint64(30) {
		check(t, s.StoreLogs(logs(i+1, i+1)))
	}
	check(t, s.Close())
	b, err := os.ReadFile(segmentPath(t, dir))
	check(t, err)
	info := firstSegment
	info.MinIndex = 15
	needed := int64(scanBytes(t, b).entries[info.MinIndex-1].offset)
	for start := int64(0); start < int64(len(b)); start += blockLen {
		scan, err := scanTail(&frames{r: badBlock{bytes.NewReader(b), start}, size: int64(len(b))}, "segment", info, mark{})
		check(t, err)
		if start+blockLen > needed {
			if !errors.Is(scan.damage, vfs.ErrUnreadable) {
				t.Errorf("the block at %d: got %v, want damage", start, scan.damage)
			}
		} else if scan.damage != nil || scan.lastIndex != 30 {
			t.Errorf("the block at %d: last index %d, %v", start, scan.lastIndex, scan.damage)
		}
	}
}

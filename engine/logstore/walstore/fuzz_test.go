// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"bytes"
	"hash/crc32"
	"testing"
)

// FuzzTail checks that scanTail accepts arbitrary bytes, and that all offsets it reports are within them.
func FuzzTail(f *testing.F) {
	b := fileHeader(firstSegment)
	for index, start := byte(1), 0; index <= 3; index, start = index+1, len(b) {
		b = append(appendFrameHeader(b, frameEntry, 24), index, 1, 0, 4, 'd', 'a', 't', 'a')
		b = append(b, make([]byte, 1+timeLen)...)
		b = appendFrameHeader(b, frameCommit, crc32.Checksum(b[start:], castagnoli))
	}
	f.Add(b)
	f.Add(append(bytes.Clone(b), make([]byte, 100)...))
	f.Add(append(bytes.Clone(b[:50]), b[58:]...))
	scan := func(b []byte) (tailScan, error) {
		return scanTail(&frames{r: bytes.NewReader(b), size: int64(len(b))}, "segment", firstSegment, mark{})
	}
	if s, err := scan(b); err != nil || s.end != int64(len(b)) || s.lastIndex != 3 || s.damage != nil {
		f.Fatalf("the first seed is not a segment: %+v, %v", s, err)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		size := int64(len(b))
		s, err := scan(b)
		if err != nil || s.last < 0 || s.last > s.end || s.end > size || s.indexStart > uint64(size) {
			t.Fatalf("%+v, %v in %d bytes", s, err, size)
		}
		for _, e := range s.entries {
			if e != (location{}) && crc32.Checksum(b[e.offset+frameHeaderLen:][:e.length], castagnoli) != e.crc {
				t.Fatalf("the entry at %+v has another checksum", e)
			}
		}
	})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
)

// Connections for appends and forwarded calls carry frames:
//
//	frame    0        4        8
//	        ┌────────┬────────┬──────┬──────┬───
//	        │ length │ CRC32C │ item │ item │ …    both numbers 4 bytes, little-endian, of the items
//	        └────────┴────────┴──────┴──────┴───
const (
	// FrameHeader is the size of the length and the checksum.
	FrameHeader = 8
	// SoftFrameBytes is the size at which a sender starts a new frame.
	SoftFrameBytes = 1 << 20
	// MaxFrameBytes limits a received frame. A single reply may be a large list.
	MaxFrameBytes = 512 << 20
)

// ErrFrame means that a frame is corrupt.
var ErrFrame = errors.New("corrupt frame")

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// BeginFrame appends space for the header.
func BeginFrame(b []byte) []byte {
	var head [FrameHeader]byte
	return append(b, head[:]...)
}

// SealFrame fills in the header.
func SealFrame(b []byte) {
	binary.LittleEndian.PutUint32(b, uint32(len(b)-FrameHeader))
	binary.LittleEndian.PutUint32(b[4:], crc32.Checksum(b[FrameHeader:], castagnoli))
}

// ReadFrame reads a frame's items into buf. It grows buf as bytes arrive, and does not trust the length in the header.
func ReadFrame(r *bufio.Reader, buf []byte) ([]byte, error) {
	var head [FrameHeader]byte
	if _, err := io.ReadFull(r, head[:]); err != nil {
		return nil, err
	}
	n := int(binary.LittleEndian.Uint32(head[:]))
	if n > MaxFrameBytes {
		return nil, fmt.Errorf("%w: it declares %d bytes", ErrFrame, n)
	}
	buf = buf[:0]
	for len(buf) < n {
		step := min(n-len(buf), max(SoftFrameBytes, len(buf)))
		at := len(buf)
		if cap(buf) < at+step {
			buf = append(buf, make([]byte, step)...)
		} else {
			buf = buf[:at+step]
		}
		if _, err := io.ReadFull(r, buf[at:]); err != nil {
			return nil, err
		}
	}
	if sum := binary.LittleEndian.Uint32(head[4:]); crc32.Checksum(buf, castagnoli) != sum {
		return nil, fmt.Errorf("%w: its checksum does not match", ErrFrame)
	}
	return buf, nil
}

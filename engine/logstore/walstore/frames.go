// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io"

	"github.com/hashicorp/raft-wal/segment"
	"github.com/hashicorp/raft-wal/types"
)

// raft-wal's segment format, version 0 (its segment/format.go). Numbers are little-endian.
//
//	file header   magic (8) | base index (8) | segment ID (8) | codec (8)
//	frame header   0      1      2      3      4      5      6      7
//	             +------+------+------+------+------+------+------+------+
//	             | type | 0                  | length, or CRC of a commit|
//	             +------+------+------+------+------+------+------+------+
//	payload      length bytes, zero-padded to a multiple of 8; none in a commit
//	entry        index, term, type, length and bytes of the data, the same of the extensions (varints), time
//	index        the offset of each entry's frame (4)
//
// A batch consists of its entries and a commit. The last batch of a segment also has an index before the commit. The
// commit's CRC-32C covers the bytes from the end of the previous commit (or the start of the file) up to its own header.
const (
	fileMagic      = 0x58eb6b0d
	fileHeaderLen  = 32
	frameHeaderLen = 8

	frameEntry  = 1
	frameIndex  = 2
	frameCommit = 3

	// timeLen is the minimum length of an entry's encoded time, which may be one byte longer.
	timeLen = 15
	// minEntryLen is the length of an entry without data.
	minEntryLen = 5 + timeLen

	// minSegmentSize is the length of the shortest file that raft-wal could
	// have committed an entry to.
	minSegmentSize = fileHeaderLen + 2*frameHeaderLen

	// readStep is how much of a segment is read at a time.
	readStep = 256 << 10
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

func padding(n int64) int64 { return -n & (frameHeaderLen - 1) }

func frameLen(payload int64) int64 { return frameHeaderLen + payload + padding(payload) }

func fileHeader(info types.SegmentInfo) []byte {
	var b []byte
	for _, n := range []uint64{fileMagic, info.BaseIndex, info.ID, info.Codec} {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return b
}

func appendFrameHeader(b []byte, typ byte, value uint32) []byte {
	return binary.LittleEndian.AppendUint32(append(b, typ, 0, 0, 0), value)
}

// A location is where an entry's frame starts, and the length and CRC-32C of its payload. The zero value stands for an
// entry of a damaged batch.
type location struct{ offset, length, crc uint32 }

func locate(offset, length int64, crc uint32) location {
	return location{uint32(offset), uint32(length), crc} // raft-wal's offsets have 32 bits
}

// batch is what could be read from one offset on.
type batch struct {
	start   int64
	end     int64 // after the commit, if committed
	entries []location
	// indexStart is the offset of the index's payload if the batch seals the segment.
	indexStart uint64
	// committed is true if the frames end in a commit. sound is true if that commit's type and checksum are also correct.
	committed, sound bool
}

// frames reads a segment through a buffer. A few unreadable blocks appear as damaged ones. After any other error, which
// is kept in err, the file appears to be empty.
type frames struct {
	r    io.ReaderAt
	size int64
	err  error
	bad  badBlocks

	buf []byte
	off int64 // of buf
}

// at returns n bytes at an offset, or fewer at the end of the file. n is at most readStep. The bytes are valid until the
// next call.
func (f *frames) at(off, n int64) []byte {
	if n = min(n, f.size-off); n <= 0 || f.err != nil {
		return nil
	}
	if off < f.off || off+n > f.off+int64(len(f.buf)) {
		if f.buf == nil {
			f.buf = make([]byte, min(readStep, f.size))
		}
		got, err := f.bad.readAround(f.r, f.buf[:min(readStep, f.size-off)], off)
		if err != nil && !errors.Is(err, io.EOF) {
			f.err = err
			return nil
		}
		f.buf, f.off = f.buf[:got], off
		n = min(n, int64(got))
	}
	return f.buf[off-f.off:][:n]
}

// header returns the fields of the frame header at an offset, or zeros at the end of the file.
func (f *frames) header(off int64) (typ byte, value uint32) {
	h := f.at(off, frameHeaderLen)
	if len(h) < frameHeaderLen {
		return 0, 0
	}
	return h[0], binary.LittleEndian.Uint32(h[4:])
}

// looksLikeCommit reports whether the bytes at an offset have the form of a commit.
func (f *frames) looksLikeCommit(off int64) bool {
	h := f.at(off, frameHeaderLen)
	return len(h) == frameHeaderLen && binary.LittleEndian.Uint32(h) == frameCommit && !allZero(h[4:])
}

// varint returns the number at an offset, and the offset after it.
func (f *frames) varint(off int64) (uint64, int64) {
	v, n := binary.Uvarint(f.at(off, binary.MaxVarintLen64))
	return v, off + int64(max(n, 1))
}

// looksLikeEntry reports whether the bytes at an offset have the form of an entry's frame.
func (f *frames) looksLikeEntry(off int64) bool {
	typ, length := f.header(off)
	if typ != frameEntry || length < minEntryLen || length > segment.MaxEntrySize {
		return false
	}
	end := off + frameHeaderLen + int64(length)
	_, off = f.varint(off + frameHeaderLen) // index
	_, off = f.varint(off)                  // term
	_, off = f.varint(off)                  // type
	for range 2 {                           // data and extensions
		var n uint64
		n, off = f.varint(off)
		off += int64(min(n, uint64(length)))
	}
	return end-off == timeLen || end-off == timeLen+1
}

// sum continues both checksums with n bytes at an offset.
func (f *frames) sum(off, n int64, batch, entry *uint32) {
	for n > 0 {
		b := f.at(off, min(n, readStep/4))
		if len(b) == 0 {
			return
		}
		*batch = crc32.Update(*batch, castagnoli, b)
		if entry != nil {
			*entry = crc32.Update(*entry, castagnoli, b)
		}
		off, n = off+int64(len(b)), n-int64(len(b))
	}
}

// batch reads the batch at start, whose first entry must have the given index, in a segment that starts at base.
func (f *frames) batch(start int64, index, base uint64) batch {
	b := batch{start: start}
	var crc uint32
	off := max(start, fileHeaderLen)
	f.sum(start, off-start, &crc, nil)
	for {
		typ, value := f.header(off)
		length := int64(value)
		// A matching checksum identifies a commit whose type is damaged.
		if filled := len(b.entries) > 0 || b.indexStart > 0; filled && (typ == frameCommit || value == crc && !f.looksLikeEntry(off)) {
			b.end, b.committed, b.sound = off+frameHeaderLen, true, typ == frameCommit && value == crc
			return b
		}
		if b.indexStart > 0 || off+frameLen(length) > f.size {
			return b
		}
		switch own, _ := f.varint(off + frameHeaderLen); {
		case typ == frameEntry && length >= minEntryLen && own == index:
			var entry uint32
			f.sum(off, frameHeaderLen, &crc, nil)
			f.sum(off+frameHeaderLen, length, &crc, &entry)
			f.sum(off+frameHeaderLen+length, padding(length), &crc, nil)
			b.entries = append(b.entries, locate(off, length, entry))
			index++
		case typ == frameIndex && uint64(value) == 4*(index-base):
			f.sum(off, frameLen(length), &crc, nil)
			b.indexStart = uint64(off + frameHeaderLen)
		default:
			return b
		}
		off += frameLen(length)
	}
}

// written returns the smallest range of 8-byte words outside which [from, to) has only zeros.
func (f *frames) written(from, to int64) (start, end int64) {
	start, end = from, from
	for off := from; off < to; off += readStep {
		b := f.at(off, min(readStep, to-off))
		if allZero(b) {
			continue
		}
		for i, c := range b {
			if c != 0 {
				word := (off + int64(i)) &^ (frameHeaderLen - 1)
				if end == from {
					start = word
				}
				end = word + frameHeaderLen
			}
		}
	}
	return start, end
}

func allZero(b []byte) bool {
	return len(b) == 0 || b[0] == 0 && string(b[1:]) == string(b[:len(b)-1])
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package wire encodes the fields of commands, queries and snapshots. Each value has exactly one encoding.
package wire

import (
	"encoding/binary"
	"math/bits"
)

// A Reader consumes fields from the front of Rest. After the first missing or malformed field, Failed is set and all reads
// return zero values, so a decoder needs only one check at the end.
type Reader struct {
	Rest   []byte
	Failed bool
}

// Byte reads one byte.
func (r *Reader) Byte() byte {
	if r.Failed || len(r.Rest) == 0 {
		r.Fail()
		return 0
	}
	v := r.Rest[0]
	r.Rest = r.Rest[1:]
	return v
}

// Uint64 reads eight bytes in little-endian order.
func (r *Reader) Uint64() uint64 {
	if r.Failed || len(r.Rest) < 8 {
		r.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint64(r.Rest)
	r.Rest = r.Rest[8:]
	return v
}

// Uint32 reads four bytes in little-endian order.
func (r *Reader) Uint32() uint32 {
	if r.Failed || len(r.Rest) < 4 {
		r.Fail()
		return 0
	}
	v := binary.LittleEndian.Uint32(r.Rest)
	r.Rest = r.Rest[4:]
	return v
}

// Uvarint reads a number of variable length.
func (r *Reader) Uvarint() uint64 {
	if r.Failed {
		return 0
	}
	if len(r.Rest) > 0 && r.Rest[0] < 0x80 { // the common case
		v := uint64(r.Rest[0])
		r.Rest = r.Rest[1:]
		return v
	}
	v, n := binary.Uvarint(r.Rest)
	// Accept only the shortest encoding of a number. Otherwise a command would have several encodings, and a golden
	// file would pin only one of them.
	if n <= 0 || n != UvarintLen(v) {
		r.Fail()
		return 0
	}
	r.Rest = r.Rest[n:]
	return v
}

// Bytes reads a length and that many bytes, which alias Rest.
func (r *Reader) Bytes() []byte {
	n := r.Uvarint()
	if r.Failed || n > uint64(len(r.Rest)) {
		r.Fail()
		return nil
	}
	v := r.Rest[:n:n]
	r.Rest = r.Rest[n:]
	return v
}

// Bool reads 0 or 1.
func (r *Reader) Bool() bool {
	v := r.Byte()
	if v > 1 {
		r.Fail()
	}
	return v == 1 && !r.Failed
}

// Count reads the number of elements that follow, each at least size bytes long. It fails if the remaining bytes cannot
// hold them, before the caller allocates anything.
func (r *Reader) Count(size int) int {
	n := r.Uvarint()
	if n > uint64(len(r.Rest)/size) {
		r.Fail()
		return 0
	}
	return int(n)
}

// Fail marks the input as malformed.
func (r *Reader) Fail() {
	r.Failed, r.Rest = true, nil
}

// AppendString appends a length and that many bytes.
func AppendString[S string | []byte](dst []byte, s S) []byte {
	return append(binary.AppendUvarint(dst, uint64(len(s))), s...)
}

// AppendBool appends 0 or 1.
func AppendBool(dst []byte, v bool) []byte {
	if v {
		return append(dst, 1)
	}
	return append(dst, 0)
}

// UvarintLen returns the encoded length of a number.
func UvarintLen(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// StringLen returns the encoded length of a string of n bytes.
func StringLen(n int) int { return UvarintLen(uint64(n)) + n }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"hash/crc32"
	"sync"
)

// Each segment of a body is compressed on its own, so that a change compresses only the segment that it falls into. The results
// end at a byte boundary, and are joined into a single gzip member (RFC 1952), because some clients read only the first:
//
//	header │ [ │ segment │ , │ segment │ … │ ] │ empty final block │ 4 CRC-32 │ 4 length

var (
	gzipHeader  = []byte{0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 4, 0xff}
	storedComma = stored(comma[0])
	compressors = sync.Pool{New: func() any {
		z, _ := flate.NewWriter(nil, flate.BestSpeed) // the level is valid
		return z
	}}
)

const finalBlock = "\x01\x00\x00\xff\xff"

// deflated is a sequence of blocks (RFC 1951) that refer to no earlier ones, and none of which is final.
type deflated struct {
	blocks []byte
	crc    uint32 // of the uncompressed bytes
	shift  uint32 // crcShift of their length
}

// stored returns an uncompressed block of one byte.
func stored(b byte) *deflated {
	blocks := []byte{0, 1, 0, 0xfe, 0xff, b}
	return &deflated{blocks, crc32.ChecksumIEEE(blocks[5:]), crcShift(1)}
}

// deflate compresses the segment, unless that was done before.
func (s *segment) deflate(work *Work) (*deflated, error) {
	if known := s.deflated.Load(); known != nil {
		return known, nil
	}
	if err := work.Spend(s.length); err != nil {
		return nil, err
	}
	var out bytes.Buffer
	d := &deflated{shift: crcShift(s.length)}
	z, _ := compressors.Get().(*flate.Writer)
	z.Reset(&out)
	write := func(b []byte) {
		_, _ = z.Write(b) // writing to a buffer does not fail
		d.crc = crc32.Update(d.crc, crc32.IEEETable, b)
	}
	for i, element := range s.elements {
		if i > 0 {
			write(comma)
		}
		write(element)
	}
	_ = z.Flush()
	z.Reset(nil)
	compressors.Put(z)
	d.blocks = bytes.Clone(out.Bytes())
	s.deflated.Store(d)
	return d, nil
}

// Gzip returns the compressed form of a body, which is computed once. It fails only if ctx is done.
func (c *Cache) Gzip(ctx context.Context, b *Body) (*Body, error) {
	if compressed := b.compressed.Load(); compressed != nil {
		return compressed, nil
	}
	if err := b.compressing.enter(ctx, nil); err != nil {
		return nil, err
	}
	defer b.compressing.leave()
	if compressed := b.compressed.Load(); compressed != nil {
		return compressed, nil
	}
	work := c.Work(ctx)
	defer work.Done()
	all, err := b.deflate(work)
	if err != nil {
		return nil, err
	}
	compressed := gzipMember(all, b.length)
	if b.contiguous() || compressed.length <= chunkBytes { // one copy now saves a buffer for each reader
		compressed = NewBody(compressed.Bytes())
	}
	b.compressed.Store(compressed)
	return compressed, nil
}

func (b *Body) deflate(work *Work) (all []*deflated, _ error) {
	if b.brackets == nil {
		for _, part := range b.parts {
			d, err := newSegment([][]byte{part}).deflate(work)
			if err != nil {
				return nil, err
			}
			all = append(all, d)
		}
		return all, nil
	}
	all = make([]*deflated, 0, 2*len(b.segments.Results)+2)
	all = append(all, stored(b.brackets[0]))
	for i, s := range b.segments.Results {
		d, err := s.deflate(work)
		if err != nil {
			return nil, err
		}
		if i > 0 {
			all = append(all, storedComma)
		}
		all = append(all, d)
	}
	return append(all, stored(b.brackets[1])), nil
}

// gzipMember frames blocks that decompress to length bytes.
func gzipMember(all []*deflated, length int) *Body {
	b := &Body{parts: make([][]byte, 0, len(all)+2), compressing: make(gate, 1)}
	add := func(part []byte) {
		b.parts = append(b.parts, part)
		b.length += len(part)
	}
	add(gzipHeader)
	var crc uint32
	for _, d := range all {
		add(d.blocks)
		crc = crcProduct(d.shift, crc) ^ d.crc
	}
	trailer := binary.LittleEndian.AppendUint32([]byte(finalBlock), crc)
	add(binary.LittleEndian.AppendUint32(trailer, uint32(length))) //nolint:gosec // the format takes it modulo 2^32
	return b
}

// A CRC is a polynomial over GF(2), modulo crc32.IEEE, with the coefficient of x^0 in the highest bit. That of two concatenated
// strings is crc(a) × x^(8 len(b)) + crc(b), so it needs no pass over their bytes.
const crcOne uint32 = 1 << 31

// crcShift returns x^(8 n).
func crcShift(n int) uint32 {
	result := crcOne
	for power := crcOne >> 8; n > 0; n >>= 1 {
		if n&1 != 0 {
			result = crcProduct(result, power)
		}
		power = crcProduct(power, power)
	}
	return result
}

func crcProduct(a, b uint32) (product uint32) {
	for ; a != 0; a <<= 1 {
		product ^= (a >> 31) * b
		b = (b >> 1) ^ ((b & 1) * crc32.IEEE)
	}
	return product
}

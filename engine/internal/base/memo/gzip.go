// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import (
	"bytes"
	"compress/flate"
	"context"
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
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
func (s *segment) deflate(work *cpugate.Work) (*deflated, error) {
	if known := s.deflated.Load(); known != nil {
		return known, nil
	}
	d, err := deflate(work, s.elements)
	if err == nil {
		s.deflated.Store(d)
	}
	return d, err
}

// deflate compresses elements, with commas between them.
func deflate(work *cpugate.Work, elements [][]byte) (*deflated, error) {
	length := len(elements) - 1
	for _, element := range elements {
		length += len(element)
	}
	if err := work.Spend(min(length, chunkBytes)); err != nil { // work that waits for its first turn must not hold a compressor
		return nil, err
	}
	var out bytes.Buffer
	d := &deflated{shift: crcShift(length)}
	z, _ := compressors.Get().(*flate.Writer)
	z.Reset(&out)
	defer compressors.Put(z)
	defer z.Reset(nil)
	write := func(b []byte) {
		_, _ = z.Write(b) // writing to a buffer does not fail
		d.crc = crc32.Update(d.crc, crc32.IEEETable, b)
	}
	for i, element := range elements {
		if i > 0 {
			write(comma)
		}
		for part := range slices.Chunk(element, chunkBytes) {
			if length > chunkBytes {
				if err := work.Spend(len(part)); err != nil {
					return nil, err
				}
			}
			write(part)
		}
	}
	_ = z.Flush()
	d.blocks = bytes.Clone(out.Bytes())
	return d, nil
}

// Gzipped returns the result of Gzip if that is known, or nil.
func (b *Body) Gzipped() *Body { return b.compressed.Load() }

// Gzip returns the compressed form of a body, which is computed once. It fails only if ctx is done.
func (b *Body) Gzip(ctx context.Context) (*Body, error) {
	if compressed := b.compressed.Load(); compressed != nil {
		return compressed, nil
	}
	ctx, shared := cpugate.Share(ctx)
	defer shared.Finish()
	if err := b.compressing.enter(ctx, shared); err != nil {
		return nil, err
	}
	defer b.compressing.leave(shared)
	if compressed := b.compressed.Load(); compressed != nil {
		return compressed, nil
	}
	work := cpugate.Continue(ctx)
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

func (b *Body) deflate(work *cpugate.Work) (all []*deflated, _ error) {
	if b.brackets == nil {
		for _, part := range b.parts {
			d, err := deflate(work, [][]byte{part})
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
	b := &Body{parts: make([][]byte, 0, len(all)+2)}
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
	add(gzipTrailer(crc, length))
	return b
}

func gzipTrailer(crc uint32, length int) []byte {
	trailer := binary.LittleEndian.AppendUint32([]byte(finalBlock), crc)
	return binary.LittleEndian.AppendUint32(trailer, uint32(length)) // the format takes it modulo 2^32
}

// A GzipStream compresses a response part by part. It holds no compressor in between, so a slow reader costs no memory. The zero
// value is ready for use.
type GzipStream struct {
	started bool
	crc     uint32
	length  int
}

// Next returns what follows in the stream for another part. It fails only if ctx is done.
func (s *GzipStream) Next(ctx context.Context, part []byte) ([]byte, error) {
	work := cpugate.Continue(ctx)
	defer work.Done()
	d, err := deflate(work, [][]byte{part})
	if err != nil {
		return nil, err
	}
	s.crc = crcProduct(d.shift, s.crc) ^ d.crc
	s.length += len(part)
	return s.withHeader(d.blocks), nil
}

// End returns the rest of the stream.
func (s *GzipStream) End() []byte { return s.withHeader(gzipTrailer(s.crc, s.length)) }

func (s *GzipStream) withHeader(b []byte) []byte {
	if s.started {
		return b
	}
	s.started = true
	return slices.Concat(gzipHeader, b)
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

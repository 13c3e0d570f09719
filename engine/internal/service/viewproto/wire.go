// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"slices"
)

// An encoder ignores errors, because a bufio.Writer keeps the first one.
type encoder struct{ to *bufio.Writer }

func (e encoder) byte(b byte) { _ = e.to.WriteByte(b) }

func (e encoder) bool(b bool) {
	if b {
		e.byte(1)
	} else {
		e.byte(0)
	}
}

func (e encoder) number(all ...uint64) {
	for _, n := range all {
		_, _ = e.to.Write(binary.AppendUvarint(e.to.AvailableBuffer(), n))
	}
}

func (e encoder) bytes(b []byte) {
	e.number(uint64(len(b)))
	_, _ = e.to.Write(b)
}

func (e encoder) digest(d Digest) { _, _ = e.to.Write(d[:]) }

// A decoder reads the fields of one message. After the first error it returns zero values.
type decoder struct {
	from *bufio.Reader
	left uint64 // bytes that the strings of the message may still have
	err  error
}

func (d *decoder) fail(err error) {
	if d.err == nil {
		d.err = err
	}
}

func (d *decoder) byte() (b byte) {
	if d.err == nil {
		b, d.err = d.from.ReadByte()
	}
	return b
}

func (d *decoder) upTo(limit byte) byte {
	b := d.byte()
	if b > limit {
		d.fail(fmt.Errorf("%w: a field is %d, and at most %d is defined", ErrMalformed, b, limit))
	}
	return b
}

func (d *decoder) number() (n uint64) {
	if d.err == nil {
		n, d.err = binary.ReadUvarint(d.from)
	}
	return n
}

// bytes allocates as the bytes arrive, so a length alone reserves little memory.
func (d *decoder) bytes(limit uint64) (b []byte) {
	n := d.number()
	if n > min(limit, d.left) {
		d.fail(fmt.Errorf("%w: a string of %d bytes is too long", ErrMalformed, n))
		return nil
	}
	d.left -= n
	for want := int(n); len(b) < want && d.err == nil; {
		have := len(b)
		more := min(want-have, max(have, 64<<10))
		b = slices.Grow(b, more)[:have+more]
		_, d.err = io.ReadFull(d.from, b[have:])
	}
	return b
}

func (d *decoder) digest() (sum Digest) {
	if d.err == nil {
		_, d.err = io.ReadFull(d.from, sum[:])
	}
	return sum
}

// maxListLength allows for the subscriptions that a client node has replaced since the last update.
const maxListLength = 8 * MaxSubscriptions

func readList[T any](d *decoder, read func() T) (all []T) {
	n := d.number()
	if n > maxListLength {
		d.fail(fmt.Errorf("%w: a list of %d elements is too long", ErrMalformed, n))
	}
	for ; n > 0 && d.err == nil; n-- {
		all = append(all, read())
	}
	return all
}

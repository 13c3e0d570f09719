// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package checksum appends a checksum of all preceding bytes to a gzip file, in a form that gzip ignores. If a Reader
// reaches EOF without an error, every bit of the file is intact.
package checksum

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
)

// The seal is the last 58 bytes of a file, and is an empty gzip member:
//
//	┌────────────────────────────┬─────────┬────────────────────┬──────────┬───────┬────────┐
//	│ 1f 8b 08 04 00000000 00 ff │ 36 0    │ "HF" 32 0 SHA-256  │ 03 00    │ CRC32 │ length │
//	│ header with extra field    │ its size│ of all before      │ no bytes │ 0     │ 0      │
//	└────────────────────────────┴─────────┴────────────────────┴──────────┴───────┴────────┘
//
// The CRC of gzip is not sufficient: it covers the decompressed data, but neither the header nor the padding bits.
const (
	head = "\x1f\x8b\x08\x04\x00\x00\x00\x00\x00\xff\x24\x00HF\x20\x00"
	tail = "\x03\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	// Size is the length of a seal in bytes.
	Size = len(head) + sha256.Size + len(tail)
)

// Of returns the seal for contents with the given SHA-256 sum.
func Of(sum []byte) []byte {
	return append(append([]byte(head), sum...), tail...)
}

var (
	// ErrDamaged means that the seal is missing or does not match the contents.
	ErrDamaged = errors.New("the archive is corrupt")
	// ErrTruncated means that the seal is missing. It wraps ErrDamaged.
	ErrTruncated = fmt.Errorf("%w: it is truncated, or has trailing data", ErrDamaged)
)

// Reader reads the contents that precede the seal. At the end it returns io.EOF if the seal is valid, and ErrDamaged
// otherwise.
type Reader struct {
	r    io.Reader
	hash hash.Hash
	buf  []byte
	held []byte // the part of buf that was not returned yet; its last Size bytes may be the seal
	end  error  // the error from r, including io.EOF
}

// NewReader returns a Reader for the sealed file in r.
func NewReader(r io.Reader) *Reader {
	return &Reader{r: r, hash: sha256.New(), buf: make([]byte, 64<<10)}
}

func (u *Reader) Read(b []byte) (int, error) {
	for len(u.held) <= Size && u.end == nil {
		n := copy(u.buf, u.held)
		var more int
		more, u.end = u.r.Read(u.buf[n:])
		u.held = u.buf[:n+more]
	}
	if n := len(u.held) - Size; n > 0 {
		n = copy(b, u.held[:n])
		u.hash.Write(u.held[:n])
		u.held = u.held[n:]
		return n, nil
	}
	switch {
	case !errors.Is(u.end, io.EOF):
		return 0, fmt.Errorf("reading the archive: %w", u.end)
	case !Is(u.held):
		return 0, ErrTruncated
	case !bytes.Equal(u.held, Of(u.hash.Sum(nil))):
		return 0, fmt.Errorf("%w: its contents do not match its checksum", ErrDamaged)
	}
	return 0, io.EOF
}

// Failed returns the underlying reader's error, or nil if there was no error other than io.EOF.
func (u *Reader) Failed() error {
	if errors.Is(u.end, io.EOF) {
		return nil
	}
	return u.end
}

// Is reports whether end has the form of a seal. It does not verify the checksum.
func Is(end []byte) bool {
	return len(end) == Size && bytes.HasPrefix(end, []byte(head)) && bytes.HasSuffix(end, []byte(tail))
}

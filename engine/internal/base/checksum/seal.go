// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package checksum ends a file with the sum of all that is before it, in a way that gzip passes over: who reads to the
// end without an error has every bit as it was written.
package checksum

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"hash"
	"io"
)

// The seal is the last 58 bytes of a file, a gzip member of its own:
//
//	┌────────────────────────────┬─────────┬────────────────────┬──────────┬───────┬────────┐
//	│ 1f 8b 08 04 00000000 00 ff │ 36 0    │ "HF" 32 0 SHA-256  │ 03 00    │ CRC32 │ length │
//	│ header with extra field    │ its size│ of all before      │ no bytes │ 0     │ 0      │
//	└────────────────────────────┴─────────┴────────────────────┴──────────┴───────┴────────┘
//
// gzip's own sum covers what comes out of it, and neither its header nor the bits
// that fill up a byte.
const (
	head = "\x1f\x8b\x08\x04\x00\x00\x00\x00\x00\xff\x24\x00HF\x20\x00"
	tail = "\x03\x00\x00\x00\x00\x00\x00\x00\x00\x00"
	// Size is that of a seal in bytes.
	Size = len(head) + sha256.Size + len(tail)
)

// Of is the seal of what has the SHA-256 sum.
func Of(sum []byte) []byte {
	return append(append([]byte(head), sum...), tail...)
}

var (
	// ErrDamaged: the seal is missing, or is that of other contents.
	ErrDamaged = errors.New("the archive is corrupt")
	// ErrCut is what ErrDamaged is where there is no seal.
	ErrCut = fmt.Errorf("%w: it is truncated, or has trailing data", ErrDamaged)
)

// Reader reads what is before the seal. Where others have io.EOF it has
// ErrDamaged unless the seal is there and right.
type Reader struct {
	r    io.Reader
	hash hash.Hash
	buf  []byte
	held []byte // read and not given out, in buf: the last Size bytes may be the seal
	end  error  // of r
}

// NewReader returns a reader of what is sealed in r.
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
		return 0, ErrCut
	case !bytes.Equal(u.held, Of(u.hash.Sum(nil))):
		return 0, fmt.Errorf("%w: its contents do not match its checksum", ErrDamaged)
	}
	return 0, io.EOF
}

// Failed is what reading ended with, where that was not the end.
func (u *Reader) Failed() error {
	if errors.Is(u.end, io.EOF) {
		return nil
	}
	return u.end
}

// Is tells the last Size bytes of what is sealed from others, whether the sum is right or not.
func Is(end []byte) bool {
	return len(end) == Size && bytes.HasPrefix(end, []byte(head)) && bytes.HasSuffix(end, []byte(tail))
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package consuldata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
)

// errMalformed means that state.bin is not valid MessagePack.
var errMalformed = fmt.Errorf("%w: state.bin is malformed", ErrDamaged)

// msgpackReader is a streaming MessagePack reader. The library that raft uses is unsuitable: it allocates the declared length
// before reading the data, and it decodes records that only need to be skipped.
type msgpackReader struct{ byteReader }

type byteReader interface {
	io.Reader
	io.ByteReader
}

// kind is the type of a MessagePack value.
type kind int

const (
	number kind = iota // n is the value itself
	text               // a string or binary value of n bytes
	list               // n values
	table              // n key-value pairs
	other              // n bytes to skip
)

// head reads the header of a value. n is its length or, for a number, its value.
func (p msgpackReader) head() (k kind, n uint64, err error) {
	b, err := p.ReadByte()
	if err != nil {
		return 0, 0, readError(err)
	}
	sized := func(k kind, bytes int, more uint64) (kind, uint64, error) {
		n, err := p.uint(bytes)
		return k, n + more, err
	}
	switch {
	case b < 0x80:
		return number, uint64(b), nil
	case b < 0x90:
		return table, uint64(b & 0x0f), nil
	case b < 0xa0:
		return list, uint64(b & 0x0f), nil
	case b < 0xc0:
		return text, uint64(b & 0x1f), nil
	case b >= 0xe0: // negative fixint
		return other, 0, nil
	}
	switch b {
	case 0xc0, 0xc2, 0xc3: // nil, false, true
		return other, 0, nil
	case 0xc4, 0xc5, 0xc6:
		return sized(text, 1<<(b-0xc4), 0)
	case 0xc7, 0xc8, 0xc9: // an extension has an extra type byte
		return sized(other, 1<<(b-0xc7), 1)
	case 0xca:
		return other, 4, nil
	case 0xcb:
		return other, 8, nil
	case 0xcc, 0xcd, 0xce, 0xcf:
		return sized(number, 1<<(b-0xcc), 0)
	case 0xd0, 0xd1, 0xd2, 0xd3:
		return other, 1 << (b - 0xd0), nil
	case 0xd4, 0xd5, 0xd6, 0xd7, 0xd8:
		return other, 1 + 1<<(b-0xd4), nil
	case 0xd9, 0xda, 0xdb:
		return sized(text, 1<<(b-0xd9), 0)
	case 0xdc, 0xdd:
		return sized(list, 2<<(b-0xdc), 0)
	case 0xde, 0xdf:
		return sized(table, 2<<(b-0xde), 0)
	}
	return 0, 0, fmt.Errorf("%w: invalid type byte %#x", errMalformed, b)
}

// uint reads a big-endian integer of 1, 2, 4 or 8 bytes.
func (p msgpackReader) uint(bytes int) (uint64, error) {
	var b [8]byte
	_, err := io.ReadFull(p, b[8-bytes:])
	return binary.BigEndian.Uint64(b[:]), readError(err)
}

// skip discards one value, including all nested values.
func (p msgpackReader) skip() error {
	for left := uint64(1); left > 0; left-- {
		k, n, err := p.head()
		if err != nil {
			return err
		}
		switch k {
		case number:
		case list:
			left += n
		case table:
			left += 2 * n
		default:
			if err := p.discard(n); err != nil {
				return err
			}
		}
	}
	return nil
}

// discard discards n bytes.
func (p msgpackReader) discard(n uint64) error {
	if n > math.MaxInt64 {
		return errMalformed
	}
	_, err := io.CopyN(io.Discard, p, int64(n))
	return readError(err)
}

// key reads the record of a key. size is the length of the key's value. A value that exceeds the limit is omitted from
// the result.
func (p msgpackReader) key() (key migrateproto.Key, size uint64, err error) {
	k, fields, err := p.head()
	if err == nil && k != table {
		err = fmt.Errorf("%w: a key is not a map", errMalformed)
	}
	for ; err == nil && fields > 0; fields-- {
		var name, b []byte
		if name, _, err = p.bytes(64); err != nil {
			break
		}
		switch string(name) {
		case "Key":
			key.Name, _, err = p.bytes(1 << 20)
		case "Value":
			key.Value, size, err = p.bytes(kv.LargestValueBytes)
		case "Session":
			b, _, err = p.bytes(64)
			key.Session = string(b)
		case "Namespace", "Partition":
			b, _, err = p.bytes(256)
			if scope := (Fields{string(name): string(b)}).scope(); scope != "" {
				key.Unsupported = OtherScope + scope
			}
		case "Flags":
			key.Flags, err = p.number(name)
		case "LockIndex":
			key.LockIndex, err = p.number(name)
		case "CreateIndex":
			key.CreateIndex, err = p.number(name)
		case "ModifyIndex":
			key.ModifyIndex, err = p.number(name)
		default:
			err = p.skip()
		}
	}
	return key, size, err
}

func (p msgpackReader) number(field []byte) (uint64, error) {
	k, n, err := p.head()
	if err == nil && k != number {
		err = fmt.Errorf("%w: the field %s of a key is not a number", errMalformed, field)
	}
	return n, err
}

// bytes reads a string or binary value, and returns it with its length. It returns nil for a nil value, and for a value
// longer than limit, which it skips.
func (p msgpackReader) bytes(limit uint64) (b []byte, n uint64, err error) {
	k, n, err := p.head()
	switch {
	case err != nil:
		return nil, 0, err
	case k == other && n == 0:
		return nil, 0, nil
	case k != text:
		return nil, 0, fmt.Errorf("%w: a string is missing in a key", errMalformed)
	case n > limit:
		return nil, n, p.discard(n)
	}
	b = make([]byte, n)
	_, err = io.ReadFull(p, b)
	return b, n, readError(err)
}

func readError(err error) error {
	switch {
	case err == nil:
		return nil
	case errors.Is(err, io.EOF), errors.Is(err, io.ErrUnexpectedEOF):
		return fmt.Errorf("%w: it is truncated within a value", errMalformed)
	}
	return damaged(err) // an error in the underlying file
}

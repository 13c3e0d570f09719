// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"

	"github.com/hashicorp/go-msgpack/v2/codec"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// An entry's key is its index, and its value is
//
//	raft.Log as raft-boltdb encodes it (MessagePack) | CRC-32C of the key and that encoding (4)
//
// Both numbers are big-endian. raft-boltdb ignores what follows the encoding. When it overwrites an entry, the checksum
// goes with it, so a rollback leaves no stale checksums.
const keyLen = 8

var (
	castagnoli = crc32.MakeTable(crc32.Castagnoli)

	encoding, decoding = handles()

	errChecksum = fmt.Errorf("it %w", vfs.ErrChecksum)
)

// handles returns raft-boltdb's encoding, and a decoding that also refuses a damaged field name.
func handles() (encode, decode *codec.MsgpackHandle) {
	encode, decode = &codec.MsgpackHandle{}, &codec.MsgpackHandle{}
	encode.TimeNotBuiltin, decode.ErrorIfNoField = true, true
	return encode, decode
}

func keyOf(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

func checksum(key, body []byte) uint32 {
	return crc32.Update(crc32.Checksum(key, castagnoli), castagnoli, body)
}

// seal appends the checksum to an encoded entry.
func seal(key, body []byte) []byte { return binary.BigEndian.AppendUint32(body, checksum(key, body)) }

// unseal returns the encoded entry in a value, and whether it matches its checksum.
func unseal(key, value []byte) (body []byte, ok bool) {
	end := len(value) - crc32.Size
	if end < 0 || binary.BigEndian.Uint32(value[end:]) != checksum(key, value[:end]) {
		return nil, false
	}
	return value[:end], true
}

// decode decodes an entry, which must have the given index and fill body exactly.
func decode(body []byte, index uint64) (raft.Log, error) {
	var log raft.Log
	d := codec.NewDecoderBytes(body, decoding)
	switch err := d.Decode(&log); {
	case err != nil:
		return raft.Log{}, fmt.Errorf("it cannot be decoded: %v", err) //nolint:errorlint // it must not match io.EOF
	case d.NumBytesRead() != len(body):
		return raft.Log{}, errChecksum
	case log.Index != index:
		return raft.Log{}, fmt.Errorf("it has the index %d", log.Index)
	}
	return log, nil
}

// decodeAny decodes an entry with or without a checksum. A value that fails its checksum is not mistaken for one
// without a checksum, because bytes remain after the encoding.
func decodeAny(key, value []byte) (log raft.Log, sealed bool, err error) {
	body, sealed := unseal(key, value)
	if !sealed {
		body = value
	}
	log, err = decode(body, binary.BigEndian.Uint64(key))
	return log, sealed, err
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "encoding/binary"

// item is a key with all that is known of it.
type item struct {
	key, value           []byte
	flags                uint64
	lock, create, modify uint64
}

// packed is an item as the tree keeps it, and as it stands in snapshots and exports:
//
//	str key │ str value │ uv flags │ uv lock │ uv create │ uv modify
//
// It is one allocation without pointers, which the garbage collector does not look
// into. Immutable.
type packed []byte

// pack copies the item out of the log entry or record that it came in, which else
// would stay in memory whole.
func (it item) pack() packed { return it.append(make([]byte, 0, it.size())) }

func (it item) append(b []byte) []byte {
	b = appendString(appendString(b, it.key), it.value)
	b = binary.AppendUvarint(b, it.flags)
	b = binary.AppendUvarint(b, it.lock)
	b = binary.AppendUvarint(b, it.create)
	return binary.AppendUvarint(b, it.modify)
}

// size is how many bytes append adds.
func (it item) size() int {
	return stringLen(len(it.key)) + stringLen(len(it.value)) +
		uvarintLen(it.flags) + uvarintLen(it.lock) + uvarintLen(it.create) + uvarintLen(it.modify)
}

// item reads what append wrote; key and value alias the reader's bytes.
func (r *reader) item() item {
	return item{key: r.bytes(), value: r.bytes(), flags: r.uvarint(), lock: r.uvarint(), create: r.uvarint(), modify: r.uvarint()}
}

func (p packed) item() item { return (&reader{b: p}).item() }

func (p packed) key() []byte {
	n, at := binary.Uvarint(p)
	return p[at:][:n]
}

// itemBytes is about the memory that a key takes: its bytes, its numbers and its part of the tree.
func itemBytes(key, value []byte) int64 { return int64(len(key)+len(value)) + 64 }

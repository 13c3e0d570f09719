// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import "encoding/binary"

// An item is a key with its value and metadata.
type item struct {
	key, value           []byte
	flags                uint64
	lock, create, modify uint64
}

// packed is the encoding of an item in the tree, in snapshots and in exports:
//
//	str key │ str value │ uv flags │ uv lock │ uv create │ uv modify
//
// It is immutable, and is one allocation without pointers, which the garbage collector does not scan.
type packed []byte

// pack copies the item, so that it does not keep its whole log entry or record in memory.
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

// itemBytes estimates the memory of a key, including its metadata and its share of the tree.
func itemBytes(key, value []byte) int64 { return int64(len(key)+len(value)) + 64 }

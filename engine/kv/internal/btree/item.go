// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package btree

import (
	"encoding/binary"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
)

// An Item is a key with its value and metadata.
type Item struct {
	Key, Value           []byte
	Flags                uint64
	Lock, Create, Modify uint64
}

// packed is the encoding of an item in the tree, in snapshots and in exports:
//
//	str key │ str value │ uv flags │ uv lock │ uv create │ uv modify
//
// It is immutable, and is one allocation without pointers, which the garbage collector does not scan.
type packed []byte

// pack copies the item, so that it does not keep its whole log entry or record in memory.
func (it Item) pack() packed { return it.Append(make([]byte, 0, it.Size())) }

// Append appends the encoding of the item.
func (it Item) Append(b []byte) []byte {
	b = wire.AppendString(wire.AppendString(b, it.Key), it.Value)
	b = binary.AppendUvarint(b, it.Flags)
	b = binary.AppendUvarint(b, it.Lock)
	b = binary.AppendUvarint(b, it.Create)
	return binary.AppendUvarint(b, it.Modify)
}

// Size is how many bytes Append adds.
func (it Item) Size() int {
	return wire.StringLen(len(it.Key)) + wire.StringLen(len(it.Value)) +
		wire.UvarintLen(it.Flags) + wire.UvarintLen(it.Lock) + wire.UvarintLen(it.Create) + wire.UvarintLen(it.Modify)
}

// ReadItem reads what Append wrote; key and value alias the reader's bytes.
func ReadItem(r *wire.Reader) Item {
	return Item{Key: r.Bytes(), Value: r.Bytes(), Flags: r.Uvarint(), Lock: r.Uvarint(), Create: r.Uvarint(), Modify: r.Uvarint()}
}

func (p packed) item() Item { return ReadItem(&wire.Reader{Rest: p}) }

func (p packed) key() []byte {
	n, at := binary.Uvarint(p)
	return p[at:][:n]
}

// ItemBytes estimates the memory of a key, including its metadata and its share of the tree.
func ItemBytes(key, value []byte) int64 { return int64(len(key)+len(value)) + 64 }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package viewproto

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// An item of the topic Queries is encoded as
//
//	4 zeros │ str alias │ JSON
//
// No instance starts with these zeros, which would stand for an empty key and a missing node.
const definitionMark = "\x00\x00\x00\x00"

// NewDefinition returns the item for the JSON of a prepared query.
func NewDefinition(alias string, text []byte) *Item {
	encoded := slices.Concat(binary.AppendUvarint([]byte(definitionMark), uint64(len(alias))), []byte(alias), text)
	return definitionOf(alias, encoded[len(encoded)-len(text):], encoded)
}

func definitionOf(alias string, text, encoded []byte) *Item {
	item := itemOf(&kv.Instance{Key: alias}, encoded)
	item.Definition = text
	return item
}

// decodeItem returns an instance or a definition, which retains encoded.
func decodeItem(encoded []byte) (*Item, error) {
	rest, isDefinition := bytes.CutPrefix(encoded, []byte(definitionMark))
	if !isDefinition {
		instance, err := kv.DecodeInstance(encoded)
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrMalformed, err)
		}
		return itemOf(&instance, encoded), nil
	}
	length, size := binary.Uvarint(rest)
	if size <= 0 || length > uint64(len(rest)-size) {
		return nil, fmt.Errorf("%w: the alias of a definition is cut short", ErrMalformed)
	}
	rest = rest[size:]
	return definitionOf(string(rest[:length]), rest[length:], encoded), nil
}

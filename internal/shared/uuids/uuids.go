// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package uuids derives UUIDs from names, which the standard library does not, and checks those that users write.
package uuids

import (
	"crypto/sha1"
	"slices"
	"strings"
	"uuid"
)

// These are the namespaces that RFC 9562 defines for URLs and for object identifiers.
var (
	URL = uuid.MustParse("6ba7b811-9dad-11d1-80b4-00c04fd430c8")
	OID = uuid.MustParse("6ba7b812-9dad-11d1-80b4-00c04fd430c8")
)

// Derive returns the version 5 UUID of a name in a namespace. The results are stored as IDs, so they must never change.
func Derive(namespace uuid.UUID, name []byte) uuid.UUID {
	sum := sha1.Sum(slices.Concat(namespace[:], name))
	id := uuid.UUID(sum[:16])
	id[6] = id[6]&0x0f | 0x50 // the version
	id[8] = id[8]&0x3f | 0x80 // the variant
	return id
}

// Parse is like uuid.Parse, but also accepts the prefix "urn:uuid:" in upper case.
func Parse(text string) (uuid.UUID, error) {
	const urn = "urn:uuid:"
	if len(text) > len(urn) && strings.EqualFold(text[:len(urn)], urn) {
		text = urn + text[len(urn):]
	}
	return uuid.Parse(text)
}

// Valid reports whether Parse accepts text.
func Valid(text string) bool {
	_, err := Parse(text)
	return err == nil
}

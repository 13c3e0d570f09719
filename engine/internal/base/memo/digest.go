// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package memo

import "hash/maphash"

// digestSeed is random, and digests never leave the process, so a client cannot construct a collision.
var digestSeed = maphash.MakeSeed()

// NewHash returns a hash whose sum is the Digest of what is written to it.
func NewHash() *maphash.Hash {
	var h maphash.Hash
	h.SetSeed(digestSeed)
	return &h
}

// Digest identifies bytes within this process.
func Digest(b []byte) uint64 { return maphash.Bytes(digestSeed, b) }

// Digest returns the Digest of the body's bytes, which is computed once.
func (b *Body) Digest() uint64 {
	b.digesting.Do(func() {
		h := NewHash()
		for piece := range b.pieces {
			_, _ = h.Write(piece) // a hash does not fail
		}
		b.digest = h.Sum64()
	})
	return b.digest
}

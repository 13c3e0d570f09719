// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
)

// A node that accepts a packet connection responds with a grant, with which the dialer can send it datagrams:
//
//	grant     0         1        9         41
//	         ┌─────────┬────────┬─────────┐
//	         │ version │ ID     │ AES key │
//	         └─────────┴────────┴─────────┘
//
//	datagram  0         1        9      13       21
//	         ┌─────────┬────────┬──────┬────────┬────────┬─────┐
//	         │ version │ ID     │ kind │ number │ packet │ tag │   integers are little-endian
//	         └─────────┴────────┴──────┴────────┴────────┴─────┘
//
// AES-GCM encrypts the packet and authenticates the rest. Kind and number are the nonce: the dialer numbers its datagrams
// from 1, and the other node confirms each with an empty receipt of the same number. A key is never stored or granted twice.
const (
	grantVersion = 1
	idBytes      = 9 // with the version
	headBytes    = idBytes + 12
	tagBytes     = 16
)

type (
	grant   [idBytes + 32]byte
	grantID [idBytes]byte
)

type datagramKind uint32

const (
	kindPacket  datagramKind = 1
	kindReceipt datagramKind = 2
)

// A head is the part of a datagram that is not encrypted.
type head struct {
	id     grantID
	kind   datagramKind
	number uint64
}

func parseHead(b []byte) (h head, ok bool) {
	if len(b) < headBytes+tagBytes {
		return h, false
	}
	return head{grantID(b), datagramKind(binary.LittleEndian.Uint32(b[idBytes:])), binary.LittleEndian.Uint64(b[idBytes+4:])}, true
}

func newGrant() (g grant) {
	g[0] = grantVersion
	_, _ = rand.Read(g[1:]) // it does not fail
	return g
}

func (g *grant) id() grantID { return grantID(g[:]) }

// aead expands the key. That is not kept, because a large pool has thousands of keys, and rarely uses each.
func (g *grant) aead() cipher.AEAD {
	block, _ := aes.NewCipher(g[idBytes:]) // the size is valid
	aead, _ := cipher.NewGCM(block)
	return aead
}

func (g *grant) seal(kind datagramKind, number uint64, packet []byte) []byte {
	var h [headBytes]byte
	copy(h[:], g[:idBytes])
	binary.LittleEndian.PutUint32(h[idBytes:], uint32(kind))
	binary.LittleEndian.PutUint64(h[idBytes+4:], number)
	out := append(make([]byte, 0, headBytes+len(packet)+tagBytes), h[:]...)
	return g.aead().Seal(out, h[idBytes:], packet, h[:])
}

// open returns a copy of the packet in a datagram that parseHead has accepted.
func (g *grant) open(b []byte) (packet []byte, ok bool) {
	packet, err := g.aead().Open(nil, b[idBytes:headBytes], b[headBytes:], b[:headBytes])
	return packet, err == nil
}

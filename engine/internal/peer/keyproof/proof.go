// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package keyproof lets nodes without certificates prove to each other that they have a gossip key.
//
// On the server port, the proof is bound to a TLS session (handshake.go). It shows that the other end has a key of the keyring,
// and neither which node that is nor whether it is a server.
package keyproof

import (
	"crypto/hmac"
	"crypto/sha256"
)

// A Direction states who proves the key, and on which port. Each has different proofs, so that nobody can return the proof
// that it has received. The values are part of the wire format, and none is a prefix of another.
type Direction string

// The directions.
const (
	WANRequest  Direction = "holdfast wan request"
	WANResponse Direction = "holdfast wan response"

	ofCaller   Direction = "holdfast server port caller"
	ofAcceptor Direction = "holdfast server port acceptor"
)

const proofSize = sha256.Size

// Sum returns the proof of a key. Without a session, it is always the same, and can be copied like a token.
func Sum(key []byte, d Direction, session []byte) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(d))
	mac.Write(session)
	return mac.Sum(nil)
}

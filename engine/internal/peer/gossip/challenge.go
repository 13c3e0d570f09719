// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"io"
	"net"

	"github.com/hashicorp/go-msgpack/v2/codec"
)

// A node of 0.5.0 or earlier proves the gossip key in only one way: it responds to an encrypted ping on a stream. A node needs that
// proof before its own pool can start, and memberlist cannot send such a ping on request, so this file has its format:
//
//	┌───────────┬────────┬─────────┬───────┬─────────────────────────────┐
//	│ encrypted │ length │ version │ nonce │ AES-GCM of type and msgpack │   the first two fields are authenticated
//	│ 1         │ 4, BE  │ 1       │ 12    │                             │
//	└───────────┴────────┴─────────┴───────┴─────────────────────────────┘
const (
	pingType      = 0
	ackType       = 2
	encryptedType = 10

	streamHeader  = 5
	streamVersion = 1
	maxAck        = 256
)

var errChallenge = errors.New("the response does not prove the gossip key")

// A sequenced message is a ping or its acknowledgement.
type sequenced struct{ SeqNo uint32 }

// Challenge returns nil if the node at the other end of a new gossip connection encrypts with the key. It runs under the
// deadline of conn. It proves nothing about other connections to that node.
func Challenge(conn net.Conn, key []byte) error {
	block, err := aes.NewCipher(key)
	if err != nil {
		return err
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		return err
	}
	var random [4]byte
	_, _ = rand.Read(random[:]) // it never fails
	ping := sequenced{binary.BigEndian.Uint32(random[:])}
	if _, err := conn.Write(append([]byte{forStream}, sealStream(aead, pingType, ping)...)); err != nil {
		return err
	}
	ack, err := readAck(conn, aead)
	if err == nil && ack != ping {
		return errChallenge
	}
	return err
}

func sealStream(aead cipher.AEAD, messageType byte, m sequenced) []byte {
	plain := bytes.NewBuffer([]byte{messageType})
	codec.NewEncoder(plain, &codec.MsgpackHandle{}).MustEncode(m) // a number, to memory
	header := binary.BigEndian.AppendUint32([]byte{encryptedType}, uint32(1+plain.Len()+aead.Overhead()))
	return aead.Seal(append(bytes.Clone(header), streamVersion), nil, plain.Bytes(), header)
}

func readAck(r io.Reader, aead cipher.AEAD) (ack sequenced, err error) {
	header := make([]byte, streamHeader)
	if _, err := io.ReadFull(r, header); err != nil {
		return ack, err
	}
	length := binary.BigEndian.Uint32(header[1:])
	if length == 0 || length > maxAck {
		return ack, errChallenge
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return ack, err
	}
	plain, err := aead.Open(nil, nil, body[1:], header)
	if err != nil || len(plain) == 0 || plain[0] != ackType {
		return ack, errChallenge
	}
	err = codec.NewDecoderBytes(plain[1:], &codec.MsgpackHandle{}).Decode(&ack)
	return ack, err
}

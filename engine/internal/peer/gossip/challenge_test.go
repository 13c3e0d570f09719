// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gossip

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"testing"
)

func FuzzReadAck(f *testing.F) {
	block, err := aes.NewCipher([]byte("0123456789abcdef"))
	if err != nil {
		f.Fatal(err)
	}
	aead, err := cipher.NewGCMWithRandomNonce(block)
	if err != nil {
		f.Fatal(err)
	}
	f.Add(sealStream(aead, ackType, sequenced{7}))
	f.Add(sealStream(aead, pingType, sequenced{8})) // a challenge that is returned to its sender
	f.Add([]byte{encryptedType, 0, 0, 0, 1, streamVersion})
	f.Fuzz(func(t *testing.T, stream []byte) {
		if ack, err := readAck(bytes.NewReader(stream), aead); err == nil && ack.SeqNo != 7 {
			t.Errorf("accepted %v", ack)
		}
	})
}

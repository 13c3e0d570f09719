// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"bytes"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"
)

// Concurrent logins share one decryption, which serves neither another key nor another passphrase.
func TestKeyIsDecryptedOnce(t *testing.T) {
	const passphrase = "open sesame"
	shared := protected(t, newKey(t), passphrase)
	other := protected(t, newKey(t), passphrase)
	var signers [3]ssh.Signer
	var wg sync.WaitGroup
	for i, pem := range [][]byte{shared, shared, other} {
		wg.Go(func() {
			keys, err := Key{PEM: pem, Passphrase: passphrase}.load()
			if err != nil {
				t.Error(err)
				return
			}
			signers[i] = keys.signers[0]
		})
	}
	wg.Wait()
	if t.Failed() {
		return
	}
	if signers[0] != signers[1] {
		t.Error("the key was decrypted twice")
	}
	if bytes.Equal(plainKey(signers[0]), plainKey(signers[2])) {
		t.Error("two keys with one passphrase have the same signer")
	}
	_, err := Key{PEM: shared, Passphrase: "open"}.load()
	wantError(t, err, ErrPassphrase, "does not decrypt it")
}

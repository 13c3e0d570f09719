// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"sync"

	"golang.org/x/crypto/ssh"
)

// protectedKey is an encrypted private key and a passphrase to try.
type protectedKey struct {
	pem        string
	passphrase string
}

// decryptions has an entry for each protected key that this process has used.
var (
	decryptionsMu sync.Mutex
	decryptions   = map[protectedKey]func() (ssh.Signer, error){}
)

// decrypt decrypts the key once per process. Decryption is slow by design, so repeating it for every machine and every
// reconnection would use up the deadlines of their requests.
func (k protectedKey) decrypt() (ssh.Signer, error) {
	decryptionsMu.Lock()
	decryption, ok := decryptions[k]
	if !ok {
		decryption = sync.OnceValues(func() (ssh.Signer, error) {
			return ssh.ParsePrivateKeyWithPassphrase([]byte(k.pem), []byte(k.passphrase))
		})
		decryptions[k] = decryption
	}
	decryptionsMu.Unlock()
	return decryption()
}

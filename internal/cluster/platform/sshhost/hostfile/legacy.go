// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package hostfile

import (
	"errors"
	"time"

	"golang.org/x/crypto/ssh"
)

// This file has the keys and certificates that users' files list, and that package ssh no longer accepts.

const dsaType = "ssh-dss"

// dsaKey is a DSA key in wire format. It cannot authenticate a machine, but it shows that the machine is not new.
type dsaKey []byte

func (dsaKey) Type() string                        { return dsaType }
func (k dsaKey) Marshal() []byte                   { return k }
func (dsaKey) Verify([]byte, *ssh.Signature) error { return errors.New("DSA keys are not supported") }

// parseKey is like ssh.ParsePublicKey, but also returns DSA keys.
func parseKey(blob []byte) (ssh.PublicKey, error) {
	var dsa struct {
		Type       string
		P, Q, G, Y []byte
	}
	if err := ssh.Unmarshal(blob, &dsa); err == nil && dsa.Type == dsaType {
		return dsaKey(blob), nil
	}
	return ssh.ParsePublicKey(blob)
}

// validWithoutPrincipals checks a certificate that names no host, as ssh-keygen writes it without -n. It is valid for
// all hosts for which its authority is trusted. The other checks are those of ssh.CertChecker, except that an
// authority on a security key must have been touched for the signature.
func validWithoutPrincipals(c *ssh.Certificate) bool {
	now := uint64(time.Now().Unix())
	if len(c.CriticalOptions) > 0 || now < c.ValidAfter || now >= c.ValidBefore {
		return false
	}
	// The signature covers everything before its own field, which starts with a length.
	const lengthBytes = 4
	unsigned := *c
	unsigned.Signature = nil
	signed := unsigned.Marshal()
	return c.SignatureKey.Verify(signed[:len(signed)-lengthBytes], c.Signature) == nil
}

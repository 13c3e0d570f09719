// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"bytes"
	"errors"
	"slices"

	"golang.org/x/crypto/ssh"
)

// keysPerConnection is how many keys are offered per connection. sshd disconnects after MaxAuthTries, which defaults to 6.
const keysPerConnection = 5

// offer offers a login's keys one by one. If the server disconnects early, the next connection continues with the
// remaining keys.
type offer struct {
	left  []ssh.Signer
	shown ssh.PublicKey // the last key offered; after a login, the accepted key
}

// newOffer starts with the previously accepted key, if any, because each failed login may incur a penalty (sshd's
// PerSourcePenalties).
func newOffer(signers []ssh.Signer, before ssh.PublicKey) *offer {
	o := &offer{left: slices.Clone(signers)}
	if before == nil {
		return o
	}
	i := slices.IndexFunc(o.left, func(s ssh.Signer) bool { return bytes.Equal(s.PublicKey().Marshal(), before.Marshal()) })
	if i > 0 {
		first := o.left[i]
		o.left = slices.Insert(slices.Delete(o.left, i, i+1), 0, first)
	}
	return o
}

var errShown = errors.New("every key was shown")

func (o *offer) next() ([]ssh.Signer, error) {
	if len(o.left) == 0 {
		return nil, errShown // unreachable: method limits the attempts to the remaining keys
	}
	s := o.left[0]
	o.left, o.shown = o.left[1:], s.PublicKey()
	return []ssh.Signer{s}, nil
}

// method returns the authentication method that offers the next keys on one connection.
func (o *offer) method() ssh.AuthMethod {
	return ssh.RetryableAuthMethod(ssh.PublicKeysCallback(o.next), min(len(o.left), keysPerConnection))
}

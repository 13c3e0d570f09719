// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"
	"errors"
	"time"
)

// SignerKey is the copy of the newest CA's key that an agent gives to an engine that enrolls client nodes.
func (d Dir) SignerKey() string { return d.file("signer.key") }

// SignerKey returns the content of Dir.SignerKey. It is not encrypted.
func (k *Keyring) SignerKey(now time.Time) ([]byte, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, err := k.recordLocked(); err != nil {
		return nil, err
	}
	ca, err := OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now)
	if err != nil {
		return nil, err
	}
	return encodeKey(ca.key)
}

// ErrSignerNotLoaded means that the CA key belongs to none of the loaded CAs, as happens briefly during a rotation.
var ErrSignerNotLoaded = errors.New("the CA key belongs to no CA that is loaded")

// OpenSigner returns the one of cas whose key is in the directory: in signer.key, or else in ca.key.
func (d Dir) OpenSigner(cas []*x509.Certificate, now time.Time) (*CA, error) {
	ca, err := &CA{}, error(nil)
	if Exists(d.SignerKey()) {
		ca.key, err = ReadKey(d.SignerKey())
	} else {
		ca, err = OpenCA(d.CA(), d.CAKey(), d.HostKey(), now)
	}
	if err != nil {
		return nil, err
	}
	for _, c := range cas {
		if id, own := authorityOf(c); own && sameKey(c.PublicKey, ca.key.Public()) {
			return &CA{Cert: c, Cluster: id.Cluster, key: ca.key}, nil
		}
	}
	return nil, ErrSignerNotLoaded
}

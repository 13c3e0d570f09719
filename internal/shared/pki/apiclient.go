// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"time"
)

// Limits of an API client's certificate request.
const (
	maxRequest = 64 << 10
	minRSABits = 2048
	maxRSABits = 8192 // crypto/tls refuses larger keys
)

// CheckClientName returns an error unless name is valid in the certificate of an API client.
func CheckClientName(name string) error {
	if !nameRE.MatchString(name) {
		return errors.New("not 1 to 63 letters, digits and hyphens, with a letter or digit at both ends")
	}
	return nil
}

// NewClientRequest generates a key, and returns it with a certificate request. Both are PEM.
func NewClientRequest() (key, request []byte, err error) {
	private, err := NewKey()
	if err != nil {
		return nil, nil, err
	}
	der, err := NewRequest(private)
	if err != nil {
		return nil, nil, err
	}
	key, err = encodeKey(private)
	return key, pem.EncodeToMemory(&pem.Block{Type: requestBlock, Bytes: der}), err
}

// ClientRequestKey verifies an API client's certificate request, in PEM, and returns its public key. Errors do not quote
// the text, which may be a private key by mistake.
func ClientRequestKey(text []byte) (crypto.PublicKey, error) {
	if len(text) > maxRequest {
		return nil, fmt.Errorf("it has %d bytes, and the limit is %d", len(text), maxRequest)
	}
	block, rest := pem.Decode(text)
	switch {
	case bytes.Contains(text, []byte("PRIVATE KEY-----")):
		return nil, errors.New("it contains a private key")
	case block == nil, block.Type != requestBlock && block.Type != "NEW "+requestBlock:
		return nil, errors.New("it is not a PEM block of type " + requestBlock)
	case len(bytes.TrimSpace(rest)) > 0:
		return nil, errors.New("other text follows the request")
	}
	r, err := x509.ParseCertificateRequest(block.Bytes)
	if err != nil {
		return nil, err
	}
	if !usableClientKey(r.PublicKey) {
		return nil, fmt.Errorf("its key is not ECDSA (P-256, P-384 or P-521), Ed25519, or RSA with %d to %d bits", minRSABits, maxRSABits)
	}
	if err := r.CheckSignature(); err != nil {
		return nil, fmt.Errorf("its signature is invalid: %w", err)
	}
	return r.PublicKey, nil
}

func usableClientKey(key crypto.PublicKey) bool {
	switch key := key.(type) {
	case *ecdsa.PublicKey:
		return key.Curve != elliptic.P224()
	case *rsa.PublicKey:
		return key.N.BitLen() >= minRSABits && key.N.BitLen() <= maxRSABits
	case ed25519.PublicKey:
		return true
	}
	return false
}

// SignClient returns the certificate of an API client, signed by the newest CA. Only the public key is taken from the
// request: its subject, names and extensions are ignored, so the certificate never identifies a node.
func (k *Keyring) SignClient(request []byte, name string, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	if lifetime <= 0 {
		return nil, fmt.Errorf("the lifetime is %v, and must be positive", lifetime)
	}
	pub, err := ClientRequestKey(request)
	if err != nil {
		return nil, fmt.Errorf("invalid certificate request: %w", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if _, err := k.recordLocked(); err != nil {
		return nil, err
	}
	ca, err := OpenCA(k.dir.CA(), k.dir.CAKey(), k.dir.HostKey(), now)
	if err != nil {
		return nil, err
	}
	return ca.Sign(pub, Identity{Cluster: ca.Cluster, Role: Client, Name: name}, nil, now, lifetime)
}

// ParseCerts returns the certificates in a PEM text: at least one, or an error.
func ParseCerts(text []byte) ([]*x509.Certificate, error) { return parseCerts(text) }

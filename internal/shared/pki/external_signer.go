// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto"
	"crypto/x509"
	"crypto/x509/pkix"
	"time"
)

// An ExternalCA signs the certificates of client nodes with the key of an external CA.
type ExternalCA struct {
	cert  *x509.Certificate
	key   crypto.Signer
	scope Scope
}

// OpenCA returns the external one of cas whose key is in a file, as unencrypted PEM. The error for a missing file wraps
// fs.ErrNotExist.
func (s Scope) OpenCA(keyFile string, cas []*x509.Certificate) (*ExternalCA, error) {
	text, err := read(keyFile, secretFile)
	if err != nil {
		return nil, err
	}
	for _, ca := range cas {
		pair, _ := Paths{}.keyPair([]*x509.Certificate{ca}, text) // it has no key if the CA is another one
		if key, ok := pair.PrivateKey.(crypto.Signer); ok && IsExternal(ca) {
			return &ExternalCA{cert: ca, key: key, scope: s}, nil
		}
	}
	return nil, &Refusal{File: keyFile, Field: "the key", Have: "invalid, or of another CA", Want: "the unencrypted PEM key of a CA in the CA file",
		Next: "Use the key that was created with the CA."}
}

// SignClientNode is like CA.SignClientNode. The DNS names of the certificate restrict it to one client node.
func (ca *ExternalCA) SignClientNode(pub crypto.PublicKey, name string, hosts []string, now time.Time, lifetime time.Duration) (*x509.Certificate, error) {
	role := ca.scope.name("client")
	template := &x509.Certificate{
		Subject: pkix.Name{CommonName: role}, DNSNames: []string{role, name + "." + role},
		NotBefore: now.Add(-backdate), NotAfter: now.Add(lifetime),
		KeyUsage:    x509.KeyUsageDigitalSignature,
		ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth}, BasicConstraintsValid: true,
	}
	limitValidity(template, ca.cert)
	addHosts(template, hosts)
	return create(template, ca.cert, pub, ca.key)
}

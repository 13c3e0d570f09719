// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"crypto/x509"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/authority"
)

// enrolled returns the holder of a certificate that an enrollment authority has signed, who is always a client node. It does not verify
// the signature.
func enrolled(leaf *x509.Certificate) (Identity, bool) {
	_, ok := authority.IssuerOf(leaf)
	return Identity{Role: Node, Name: leaf.Subject.CommonName}, ok
}

// Authorities returns the enrollment authorities that Server, HTTPS and Dial trust for client nodes. The engine maintains them.
//
// Its result has an internal type, so other modules cannot use it.
func (c *Certs) Authorities() *authority.Trust { return &c.authorities }

// callerCAs returns the CAs that verify the callers of a listener.
func (c *Certs) callerCAs(b *Bundle) *x509.CertPool {
	all := c.authorities.List()
	if len(all) == 0 {
		return b.pool
	}
	pool := b.pool.Clone()
	for _, a := range all {
		pool.AddCert(a.Cert)
	}
	return pool
}

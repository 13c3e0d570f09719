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

// Authorities returns the enrollment authorities that Server and Dial trust for client nodes. HTTPS trusts them only with
// Options.Server, or if one of them has signed the node's own certificate. The engine maintains them.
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

// httpsCallerCAs returns the CAs that verify the callers of HTTPS. As in Consul, a client node with a configured certificate trusts
// only its CA file.
func (c *Certs) httpsCallerCAs(b *Bundle) *x509.CertPool {
	if _, ok := enrolled(b.Leaf); ok || c.options.Server {
		return c.callerCAs(b)
	}
	return b.pool
}

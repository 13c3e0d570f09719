// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/x509"
	"net"
	"slices"
	"time"
)

// rootsOf returns the CAs that a node trusts at present, or nil if it verifies certificates in another way.
func rootsOf(s Security) *x509.CertPool {
	if cfg := s.Dial(""); cfg != nil {
		return cfg.RootCAs
	}
	return nil
}

// Recheck returns a function that reports whether the handshake of a connection still holds: the certificate of the other node
// is neither expired nor revoked, and the trusted CAs are the same. The function does not block, and does not retain the
// connection.
func (m *Mux) Recheck(conn net.Conn, node string) func() bool {
	if m.security == nil {
		return func() bool { return true }
	}
	secured, _ := layer[*securedConn](conn)
	credential, ok := CredentialOf(conn)
	if !ok || secured.roots == nil {
		return func() bool { return false }
	}
	if credential.Node == "" {
		credential.Node = node
	}
	chain := secured.ConnectionState().PeerCertificates
	expires := slices.MinFunc(chain, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }).NotAfter
	roots := secured.roots
	from := conn.RemoteAddr()
	return func() bool {
		if time.Now().After(expires) || !roots.Equal(rootsOf(m.security)) {
			return false
		}
		return credential.Server || m.revoker == nil || m.revoker(credential, from) == nil
	}
}

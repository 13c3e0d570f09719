// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/handshake"
)

// observeHandshake receives the result of each handshake of the HTTPS listeners.
func (f *Frontend) observeHandshake(conn *tls.Conn, err error) {
	if err == nil {
		f.watchClient(conn)
		return
	}
	cause := handshake.Count(handshake.HTTPS, conn, err)
	if failed, ok := errors.AsType[*tls.CertificateVerificationError](err); ok && cause == handshake.Expired {
		f.clients.Refused(failed.UnverifiedCertificates, f.clientCAs(conn), conn.RemoteAddr())
	}
}

// watchClient passes a verified certificate to the watch. The node's own, with which its agent calls it, has its own finding.
func (f *Frontend) watchClient(conn *tls.Conn) {
	chains := conn.ConnectionState().VerifiedChains
	if len(chains) == 0 || slices.ContainsFunc(f.certificates(), func(own certificate) bool { return own.cert.Equal(chains[0][0]) }) {
		return
	}
	f.conns.OnRelease(conn, f.clients.Accepted(chains, conn.RemoteAddr()))
}

// clientCAs returns the CAs that HTTPS currently accepts, or nil.
func (f *Frontend) clientCAs(conn *tls.Conn) *x509.CertPool {
	cfg := f.httpsConfig()
	if cfg.GetConfigForClient == nil {
		return cfg.ClientCAs
	}
	chosen, err := cfg.GetConfigForClient(&tls.ClientHelloInfo{Conn: conn.NetConn(), ServerName: conn.ConnectionState().ServerName})
	switch {
	case err != nil:
		return nil
	case chosen != nil:
		return chosen.ClientCAs
	}
	return cfg.ClientCAs
}

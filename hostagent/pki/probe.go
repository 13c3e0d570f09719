// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package pki

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
)

// InUse describes the certificates that a listener was using when it was probed.
type InUse struct {
	Leaf *x509.Certificate
	// names are the subjects of the CAs that the listener trusts.
	names [][]byte
}

// Probe finds out which certificates are in use by the listener of b's own node at address. It performs one handshake
// and sends no request.
func Probe(ctx context.Context, address string, b *Bundle) (InUse, error) {
	var u InUse
	asked := false
	cfg := b.config("http/1.1")
	cfg.NextProtos = append(cfg.NextProtos, rpcProtocol) // works with both the HTTPS and the RPC listener
	b.expect(cfg, b.Self.Name)
	cfg.GetClientCertificate = func(r *tls.CertificateRequestInfo) (*tls.Certificate, error) {
		asked, u.names = true, r.AcceptableCAs
		return &b.pair, nil
	}
	d := tls.Dialer{NetDialer: &net.Dialer{}, Config: cfg}
	conn, err := d.DialContext(ctx, "tcp", address)
	if err != nil {
		return InUse{}, err
	}
	defer func() { _ = conn.Close() }() // no data was sent
	if !asked {
		return InUse{}, errors.New("it does not request a client certificate, so the CAs it trusts are unknown")
	}
	if c, ok := conn.(*tls.Conn); ok { // always true for tls.Dialer
		u.Leaf = c.ConnectionState().PeerCertificates[0]
	}
	return u, nil
}

// Trusts reports whether the listener trusts exactly these CAs.
func (u InUse) Trusts(cas []*x509.Certificate) bool {
	var want [][]byte
	for _, c := range cas {
		want = append(want, c.RawSubject)
	}
	have := slices.Clone(u.names)
	slices.SortFunc(have, bytes.Compare)
	slices.SortFunc(want, bytes.Compare)
	return slices.EqualFunc(have, want, bytes.Equal)
}

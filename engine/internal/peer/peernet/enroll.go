// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"crypto/tls"
	"net"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// Enrollment serves the callers of the server port that have no certificate yet. They reach no other route.
type Enrollment interface {
	// TLS configures one handshake.
	TLS() *tls.Config
	// Serve handles one connection, which has a deadline and counts as a handshake in progress. It returns when ctx is done.
	Serve(ctx context.Context, conn net.Conn)
}

// Renewer is a Security that renews its own certificate.
type Renewer interface {
	// HandshakeFailed reports a connection that may have failed because the CA was rotated. It does not block.
	HandshakeFailed()
}

// SetEnrollment enables enrollment. Call it before Listen.
func (m *Mux) SetEnrollment(e Enrollment) { m.enrollment = e }

// listenerTLS configures the listener of the server port.
func (m *Mux) listenerTLS() *tls.Config {
	nodes := m.security.Server()
	if m.enrollment == nil {
		return nodes
	}
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case slices.Contains(hello.SupportedProtos, enrollproto.ALPN):
			return m.enrollment.TLS(), nil
		case nodes.GetConfigForClient != nil:
			return nodes.GetConfigForClient(hello)
		}
		return nodes, nil
	}}
}

// enrolls reports whether an accepted connection is for enrollment. If the TLS handshake fails, the next read returns its error.
func (m *Mux) enrolls(conn net.Conn) bool {
	c, ok := conn.(*securedConn)
	return ok && m.enrollment != nil && c.HandshakeContext(m.ctx) == nil && c.ConnectionState().NegotiatedProtocol == enrollproto.ALPN
}

func (m *Mux) handshakeFailed() {
	if r, ok := m.security.(Renewer); ok {
		r.HandshakeFailed()
	}
}

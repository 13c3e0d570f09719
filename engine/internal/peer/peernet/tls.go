// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/enrollproto"
)

// Security authenticates nodes and clients with certificates. Its results may differ for each connection, so certificates
// can be rotated while the node runs. It is safe for concurrent use, and no method waits for a disk.
type Security interface {
	// Server configures the listener of the server port. It admits only nodes of this cluster.
	Server() *tls.Config
	// Dial configures one connection to the named node, or to any node of the cluster if the name is empty. Unless it has
	// NextProtos, a busy server recognizes other servers only by their addresses.
	Dial(node string) *tls.Config
	// Node returns the name of the node at the other end of either kind of connection. An empty name means that its
	// certificate is valid for any node.
	Node(state tls.ConnectionState) (string, error)
	// HTTPS configures the listener of the HTTP API. It does not offer HTTP/2.
	HTTPS() *tls.Config
	// Expirations returns when the certificates in use expire, by name.
	Expirations() map[string]time.Time
}

// Roles is a Security whose certificates distinguish servers from client nodes. Without it, any node may be a server.
type Roles interface {
	// MayServe reports whether the node at the other end of a connection may be a server.
	MayServe(state tls.ConnectionState) bool
}

// errClientNode means that a node acts as a server without a server's certificate.
var errClientNode = errors.New("it has a client node certificate, which a server cannot use")

// ErrImpostor means that a caller is not the node that it claims to be, or is not an expected server.
var ErrImpostor = errors.New("the caller was rejected")

// The cost of TLS, with three nodes and their clients in one process on two cores (BenchmarkPutTLS in test/cluster): CPU
// time per write rises from 98 to 104 µs with 64 clients, and from 469 to 477 µs with one. Both ends of a handshake take
// 1.4 ms on a busy machine (BenchmarkHandshake in internal/shared/pki). Peers reuse their connections.

// authenticated is a connection that knows its peer's node after the first read.
type authenticated interface {
	Node() (string, error)
	MayServe() bool
}

// secure performs the TLS handshake on a dialed connection. It closes the connection unless the peer proves to be node
// before ctx is done, and to have a role that may accept the kind.
func (m *Mux) secure(ctx context.Context, raw net.Conn, node string, kind Kind) (net.Conn, error) {
	s := m.security
	roots := rootsOf(s)
	cfg := fullRecords(s.Dial(node))
	server := m.isServer() || !kind.forClientNodes()     // it may still be looking for its cluster
	if server && cfg != nil && len(cfg.NextProtos) > 0 { // a listener may refuse a caller that offers only the hint
		cfg.NextProtos = append(slices.Clip(cfg.NextProtos), serverHint)
	}
	if cfg != nil && len(cfg.NextProtos) > 0 {
		cfg.NextProtos = append(slices.Clip(cfg.NextProtos), proverHint)
	}
	conn := &securedConn{tls.Client(raw, cfg), s, roots}
	err := conn.HandshakeContext(ctx)
	if enrollproto.IsBusy(err) {
		err = enrollproto.ErrBusy
	}
	if err == nil && !kind.ofClientNodes() && !conn.MayServe() {
		err = errClientNode
	}
	if err != nil {
		_ = raw.Close() // the handshake's error is returned
		return nil, err
	}
	return conn, nil
}

// fullRecords returns a copy of a configuration whose connections do not start with small records. Small records pass a
// link that drops large packets, so a probe would not detect the fault.
func fullRecords(c *tls.Config) *tls.Config {
	if c == nil {
		return nil
	}
	full := c.Clone()
	full.DynamicRecordSizingDisabled = true
	if c.GetConfigForClient != nil {
		full.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			chosen, err := c.GetConfigForClient(hello)
			return fullRecords(chosen), err
		}
	}
	return full
}

// VerifyServer checks that the named node is at an address and, with TLS, that it has a server's certificate.
func (m *Mux) VerifyServer(ctx context.Context, node, address string) error {
	conn, err := m.Dial(ctx, Peer{node, address}, Route{Kind: KindGossip})
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }() // only the handshake was needed
	if m.security == nil {
		return nil
	}
	if c, ok := conn.(authenticated); !ok || !c.MayServe() {
		return errClientNode
	}
	return nil
}

// securedListener adds TLS to accepted connections. The handshake happens in the first read, under the reader's deadline.
type securedListener struct {
	net.Listener
	cfg      *tls.Config
	security Security
}

// Accept implements net.Listener.
func (l *securedListener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &securedConn{tls.Server(raw, l.cfg), l.security, rootsOf(l.security)}, nil
}

type securedConn struct {
	*tls.Conn
	security Security
	roots    *x509.CertPool // the trusted CAs before the handshake
}

// Node implements authenticated.
func (c *securedConn) Node() (string, error) { return c.security.Node(c.ConnectionState()) }

// MayServe implements authenticated.
func (c *securedConn) MayServe() bool {
	roles, ok := c.security.(Roles)
	return !ok || roles.MayServe(c.ConnectionState())
}

// Close implements net.Conn. It skips the close_notify alert, on which tls.Conn blocks for up to 5 s if the peer does not
// read. A node that exits because of a hung disk must disappear immediately, and every protocol above delimits its own
// messages.
func (c *securedConn) Close() error { return c.NetConn().Close() }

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

// SetEnrollment enables enrollment. The first call must precede Listen.
func (m *Mux) SetEnrollment(e Enrollment) { m.enrollment.Store(&e) }

// listenerTLS configures the listener of the server port.
func (m *Mux) listenerTLS() *tls.Config {
	nodes := m.security.Server()
	return &tls.Config{MinVersion: tls.VersionTLS13, GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		switch {
		case m.enrollment.Load() != nil && slices.Contains(hello.SupportedProtos, enrollproto.ALPN):
			if !m.admits(m.enrolling, hello) {
				return nil, enrollproto.ErrBusy
			}
			return (*m.enrollment.Load()).TLS(), nil
		case !m.admits(m.connecting, hello):
			return nil, enrollproto.ErrBusy
		case nodes.GetConfigForClient != nil:
			chosen, err := nodes.GetConfigForClient(hello)
			return cmp.Or(chosen, nodes), err
		}
		return nodes, nil
	}}
}

// enrolls reports whether an accepted connection is for enrollment. If the TLS handshake fails, the next read returns its error.
func (m *Mux) enrolls(conn net.Conn) bool {
	c, ok := conn.(*securedConn)
	return ok && m.enrollment.Load() != nil && c.HandshakeContext(m.ctx) == nil && enrollproto.Selected(c.ConnectionState().NegotiatedProtocol)
}

func (m *Mux) handshakeFailed() {
	if r, ok := m.security.(Renewer); ok {
		r.HandshakeFailed()
	}
}

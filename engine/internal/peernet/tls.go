// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"time"
)

// Security authenticates nodes and clients with certificates. Its results may differ for each connection, so certificates
// can be rotated while the node runs. It is safe for concurrent use, and no method waits for a disk.
type Security interface {
	// Server configures the listener of the server port. It admits only nodes of this cluster.
	Server() *tls.Config
	// Dial configures one connection to the named node, or to any node of the cluster if the name is empty.
	Dial(node string) *tls.Config
	// Node returns the name of the node at the other end of either kind of connection.
	Node(state tls.ConnectionState) (string, error)
	// HTTPS configures the listener of the HTTP API. It does not offer HTTP/2.
	HTTPS() *tls.Config
	// Expirations returns when the certificates in use expire, by name.
	Expirations() map[string]time.Time
}

// ErrImpostor means that a caller is not the node that it claims to be, or is not an expected server.
var ErrImpostor = errors.New("the caller is refused")

// The cost of TLS, with three nodes and their clients in one process on two cores (BenchmarkPutTLS in test/cluster): CPU
// time per write rises from 98 to 104 µs with 64 clients, and from 469 to 477 µs with one. Both ends of a handshake take
// 1.4 ms on a busy machine (BenchmarkHandshake in hostagent/pki). Peers reuse their connections.

// authenticated is a connection that knows its peer's node after the first read.
type authenticated interface{ Node() (string, error) }

// secure performs the TLS handshake on a dialed connection. It closes the connection unless the peer proves to be node
// before ctx is done.
func secure(ctx context.Context, raw net.Conn, s Security, node string) (net.Conn, error) {
	conn := tls.Client(raw, s.Dial(node))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // the handshake's error is returned
		return nil, err
	}
	return &securedConn{conn, s}, nil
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
	return &securedConn{tls.Server(raw, l.cfg), l.security}, nil
}

type securedConn struct {
	*tls.Conn
	security Security
}

// Node implements authenticated.
func (c *securedConn) Node() (string, error) { return c.security.Node(c.ConnectionState()) }

// Close implements net.Conn. It skips the close_notify alert, on which tls.Conn blocks for up to 5 s if the peer does not
// read. A node that exits because of a hung disk must disappear immediately, and every protocol above delimits its own
// messages.
func (c *securedConn) Close() error { return c.NetConn().Close() }

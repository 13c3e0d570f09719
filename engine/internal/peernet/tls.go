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

// Security proves the nodes of a cluster, and its clients, to each other by
// certificates. What it returns may be another thing for each connection, so
// certificates change while the node runs. Safe for concurrent use; no method
// waits for a disk.
type Security interface {
	// Server is for the listener of the server RPC. It lets nodes of this
	// cluster in, and nobody else.
	Server() *tls.Config
	// Dial is for one connection to the node of a name, and to nobody else; without a name to any node of the cluster.
	Dial(node string) *tls.Config
	// Node is the name of the node at the other end of either.
	Node(state tls.ConnectionState) (string, error)
	// HTTPS is for the listener of the HTTP API. It does not offer HTTP/2.
	HTTPS() *tls.Config
	// Expirations are the ends of the certificates in use, by name.
	Expirations() map[string]time.Time
}

// ErrImpostor is a caller that is not the node it says.
var ErrImpostor = errors.New("the caller is refused")

// What it costs, in one process with three nodes and the clients, two cores
// (BenchmarkPutTLS in test/cluster): 98 → 104 µs of CPU per write with 64
// clients, 469 → 477 with one; a handshake, both ends of it, 1.4 ms on a busy
// machine (BenchmarkHandshake in hostagent/pki). Peers keep their connections.

// authenticated is a connection whose other end has proved which node it is, once
// something was read from it.
type authenticated interface{ Node() (string, error) }

// secure puts TLS over a connection that was dialed, and returns it when the other
// end has proven to be the node; it closes any other. ctx bounds it.
func secure(ctx context.Context, raw net.Conn, s Security, node string) (net.Conn, error) {
	conn := tls.Client(raw, s.Dial(node))
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close() // the error to tell is the handshake's
		return nil, err
	}
	return &securedConn{conn, s}, nil
}

// securedListener puts TLS over what it accepts. A connection is proven at its
// first read, which the reader bounds.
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

// Node implements proven.
func (c *securedConn) Node() (string, error) { return c.security.Node(c.ConnectionState()) }

// Close implements net.Conn. It does not say goodbye first, as tls.Conn does
// for up to 5 s where the peer takes nothing: a node that ends because a disk
// hangs has to be gone at once, and every protocol above says itself where a
// message ends.
func (c *securedConn) Close() error { return c.NetConn().Close() }

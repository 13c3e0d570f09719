// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package peernet connects the nodes of a cluster. All their protocols share the server port: a Mux authenticates
// each connection, reads its preamble, and passes it to the handler for its kind and partition.
//
// Before a handler sees a byte, the Mux has checked the caller's certificate and role or else its gossip key, the cluster ID, the
// server ID that the caller expects and, through a Fence, that both logs have the same lineage. The package also has the two
// encodings that the protocols share: checksummed frames and JSON messages.
//
// Two servers that cannot reach each other connect through a third (path.go, tunnel.go). The protocols above do not notice.
// A link that fails in one direction, for new connections or for large packets, counts as broken too (probe.go, fault.go).
package peernet

import (
	"context"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/keyproof"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

// A Network connects nodes. Implementations are safe for concurrent use.
type Network interface {
	// Listen announces on host:port.
	Listen(address string) (net.Listener, error)
	// Dial connects to another server's host:port.
	Dial(ctx context.Context, address string) (net.Conn, error)
}

// A PacketNetwork is a Network that also carries datagrams, which gossip prefers.
type PacketNetwork interface {
	// ListenPacket opens a UDP socket on host:port.
	ListenPacket(address string) (net.PacketConn, error)
}

// TCP is the network of the operating system.
type TCP struct{}

// KeepAlive detects a peer that vanished without closing in about 10 s. Raft's heartbeats are faster, so this matters for
// idle connections.
var KeepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// Listen implements Network.
func (TCP) Listen(address string) (net.Listener, error) {
	lc := net.ListenConfig{KeepAliveConfig: KeepAlive}
	return lc.Listen(context.Background(), "tcp", address)
}

// ListenPacket implements PacketNetwork.
func (TCP) ListenPacket(address string) (net.PacketConn, error) {
	return net.ListenPacket("udp", address)
}

// Dial implements Network.
func (TCP) Dial(ctx context.Context, address string) (net.Conn, error) {
	d := net.Dialer{KeepAliveConfig: KeepAlive}
	return resident.Dial(ctx, &d, address)
}

// Addr is an unresolved host:port.
type Addr string

// Network implements net.Addr.
func (Addr) Network() string  { return "tcp" }
func (a Addr) String() string { return string(a) }

// Socket unwraps a connection of this package and returns the underlying network connection, for setting socket
// options.
func Socket(conn net.Conn) net.Conn {
	for {
		switch c := conn.(type) {
		case *trackedConn:
			conn = c.Conn
		case *portlimit.Conn:
			conn = c.NetConn()
		case *tlsgate.Conn:
			conn = c.NetConn()
		case *securedConn:
			conn = c.NetConn()
		case *keyproof.Conn:
			conn = c.NetConn()
		case *peekedConn:
			conn = c.NetConn()
		default:
			return conn
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/resident"
)

// A Network connects nodes. Implementations are safe for concurrent use.
type Network interface {
	// Listen announces on host:port.
	Listen(address string) (net.Listener, error)
	// Dial connects to another server's host:port.
	Dial(ctx context.Context, address string) (net.Conn, error)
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

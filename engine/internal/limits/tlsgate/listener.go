// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package tlsgate makes the TLS handshakes of a listener take turns at the node's gate, by remote address.
//
// A turn covers the expensive part, from the arrival of the client's first message to the server's response.
package tlsgate

import (
	"context"
	"net"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

// Options configure a listener.
type Options struct {
	Gate *cpugate.Gate // may be nil
	// Ledger records the handshakes that time out. It may be nil.
	Ledger *budget.Ledger
	// Timeout limits each wait, because a connection's deadline does not.
	Timeout time.Duration
	// Exempt, unless it is nil, selects the clients that do not wait.
	Exempt func(budget.Client) bool
}

// Listen returns a listener for use below TLS.
func Listen(ln net.Listener, o Options) net.Listener { return &listener{ln, o} }

type listener struct {
	net.Listener
	Options
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	raw, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c := &Conn{Conn: raw, listener: l}
	c.open, c.cancel = context.WithCancel(context.Background())
	return c, nil
}

// A Conn returns from a read only with a turn, until the server has responded.
type Conn struct {
	net.Conn
	listener  *listener
	open      context.Context // the lifetime of the connection
	cancel    context.CancelFunc
	responded atomic.Bool
	queued    atomic.Bool
	pass      cpugate.Pass // of the goroutine that performs the handshake
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.responded.Load() {
		return n, err
	}
	if err != nil {
		c.pass.End()
		return n, err
	}
	if !c.awaitTurn() {
		_ = c.Close() // the stream has lost these bytes
		return 0, net.ErrClosed
	}
	return n, nil
}

// awaitTurn reports whether the handshake may continue.
func (c *Conn) awaitTurn() bool {
	client := budget.Remote(c.RemoteAddr().String())
	if exempt := c.listener.Exempt; exempt != nil && exempt(client) {
		return true
	}
	c.queued.Store(true)
	defer c.queued.Store(false)
	ctx, cancel := context.WithTimeout(c.open, c.listener.Timeout)
	defer cancel()
	if c.pass.Step(ctx, c.listener.Gate, cpugate.Handshake, client) != nil {
		if c.open.Err() == nil {
			_ = c.listener.Ledger.Record(client, cpugate.Overdue("a TLS handshake", c.listener.Timeout, "Reuse connections")) // the client cannot be told
		}
		return false
	}
	if socket.PeerClosed(c.Conn) { // the caller has timed out meanwhile
		c.pass.End()
		return false
	}
	return true
}

// Queued reports whether the handshake is waiting for its turn. Any goroutine may call it.
func (c *Conn) Queued() bool { return c.queued.Load() }

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if !c.responded.Load() && !c.responded.Swap(true) {
		c.pass.End()
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.cancel()
	return c.Conn.Close()
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package tlsgate makes the TLS handshakes of a listener take turns at the node's gate, by remote address.
//
// A turn covers the expensive part, from the arrival of the client's first message to the server's response. A handshake
// is refused only before that, when it has cost almost nothing. Afterwards it does not wait again, and has its full time.
//
// On the server port, it also paces a fleet that connects (crowd.go) or sends (pace.go) at once.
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

// PromptWait is how long a handshake waits in the name of its own address. It leaves a caller that allows 2 seconds the time to finish.
const PromptWait = 1500 * time.Millisecond

// latecomers is the one client as which all handshakes wait after PromptWait, so that newer ones overtake them. In the order of
// arrival, an overloaded node would start each handshake just as its caller gives up, and complete none.
var latecomers = budget.Client{}

// Options configure a listener.
type Options struct {
	Gate *cpugate.Gate // may be nil
	// Ledger records the handshakes that time out. It may be nil.
	Ledger *budget.Ledger
	// Timeout limits a handshake's wait, because a connection's deadline does not.
	Timeout time.Duration
	// Exempt, unless it is nil, selects the clients that do not wait.
	Exempt func(budget.Client) bool
}

func (o *Options) exempts(c budget.Client) bool { return o.Exempt != nil && o.Exempt(c) }

// Listen returns a listener for use below TLS.
func Listen(ln net.Listener, o Options) net.Listener {
	return &listener{Listener: ln, Options: o, pacer: pacer{yielding: make(line, paceBatch)}}
}

type listener struct {
	net.Listener
	Options
	pacer pacer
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

// A Conn returns its client's first message only with a turn, which lasts until the server responds or reads again.
type Conn struct {
	net.Conn
	listener  *listener
	open      context.Context // the lifetime of the connection
	cancel    context.CancelFunc
	responded atomic.Bool
	queued    atomic.Bool
	paced     atomic.Bool
	turn      atomic.Pointer[func()]    // ends the turn; nil without one
	deadline  atomic.Pointer[time.Time] // of the handshake; may be nil

	// These belong to the goroutine that performs the handshake.
	hello  firstRecord
	waited time.Duration // for turns
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if c.responded.Load() {
		n, err := c.Conn.Read(b)
		if c.paced.Load() {
			c.listener.pacer.await(c.open)
		}
		return n, err
	}
	c.endTurn()
	n, err := c.Conn.Read(b)
	if err != nil || c.hello.incomplete(b[:n]) {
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
	l := c.listener
	client := c.host()
	if l.exempts(client) {
		return true
	}
	defer c.beginWait()()
	left := l.Timeout - c.waited
	granted := c.takeTurn(client, min(left, PromptWait)) || c.takeTurn(latecomers, left-PromptWait)
	if !granted {
		if c.open.Err() == nil {
			_ = l.Ledger.Record(client, cpugate.Overdue("a TLS handshake", l.Timeout, "Reuse connections")) // the client cannot be told
		}
		return false
	}
	return !socket.PeerClosed(c.Conn) // the caller may have timed out meanwhile
}

func (c *Conn) host() budget.Client { return budget.Remote(c.RemoteAddr().String()) }

// beginWait starts a wait that does not count toward the handshake's deadline.
func (c *Conn) beginWait() (end func()) {
	c.queued.Store(true)
	start := time.Now()
	return func() {
		c.queued.Store(false)
		c.waited += time.Since(start)
		if deadline := c.deadline.Load(); deadline != nil && !deadline.IsZero() {
			_ = c.Conn.SetDeadline(deadline.Add(c.waited)) // the next call reports a broken connection
		}
	}
}

// takeTurn reports whether a turn was granted within timeout.
func (c *Conn) takeTurn(client budget.Client, timeout time.Duration) bool {
	ctx, cancel := context.WithTimeout(c.open, timeout)
	defer cancel()
	end, err := c.listener.Gate.Hold(ctx, cpugate.Handshake, client)
	if err != nil {
		return false
	}
	c.turn.Store(&end)
	return true
}

func (c *Conn) endTurn() {
	if end := c.turn.Swap(nil); end != nil {
		(*end)()
	}
}

// SetDeadline implements net.Conn. The wait for a turn postpones the deadline.
func (c *Conn) SetDeadline(t time.Time) error {
	if !c.responded.Load() {
		c.deadline.Store(new(t))
	}
	return c.Conn.SetDeadline(t)
}

// Queued reports whether the handshake is waiting for its turn. Any goroutine may call it.
func (c *Conn) Queued() bool { return c.queued.Load() }

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if !c.responded.Load() && !c.responded.Swap(true) {
		c.endTurn()
	}
	return c.Conn.Write(b)
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	c.cancel()
	c.endTurn()
	return c.Conn.Close()
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package portlimit

import (
	"errors"
	"net"
	"os"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/socket"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// A new connection to a full pool waits until a slot is free or another connection is old enough to be evicted. Ages
// include the time in the kernel's backlog, so these also bound the wait there, however many connections are ahead.
const (
	// silentAfter is for a connection that has not sent a complete first message.
	silentAfter = 100 * time.Millisecond
	// slowAfter is for any other connection.
	slowAfter = 300 * time.Millisecond
	// queuedAfter is for a handshake that waits for the node's CPU. It has cost nothing yet, so it is evicted before those that have started.
	queuedAfter = 500 * time.Millisecond
	// busyAfter replaces slowAfter while handshakes complete, so that a burst of real callers queues.
	busyAfter = time.Second
	// recheck is how often a waiting connection looks for one to evict.
	recheck = 10 * time.Millisecond
)

// readStep is the unit in which received bytes are charged. The cost of a slot covers the first one.
const readStep = 16 << 10

// Listen returns a listener whose connections are each a *Conn, charged to their remote address.
func (p *Pool) Listen(ln net.Listener) net.Listener { return &listener{Watch(ln, p.opts.Ledger), p} }

type listener struct {
	net.Listener
	pool *Pool
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if admitted, err := l.pool.Admit(conn, budget.Remote(conn.RemoteAddr().String())); err == nil {
			return admitted, nil
		}
		_ = conn.Close() // these protocols cannot send a reason
	}
}

// Admit gives a connection a slot until it is closed or detached. If none is free, it waits until the ledger lets it replace a
// silent or slow connection of the client with the most. That client may be the caller, because a real server can share its
// address with silent callers. Closing conn must not block.
func (p *Pool) Admit(conn net.Conn, client budget.Client) (*Conn, error) {
	raw := conn
	if p.opts.Socket != nil {
		raw = p.opts.Socket(conn)
	}
	c := &Conn{Conn: conn, pool: p, client: client, arrived: time.Now().Add(-socket.SinceSent(raw))}
	for {
		slot, refusal, full := p.grant(func(cost budget.Cost) (*budget.Holding, error) {
			return p.opts.Ledger.Admit(client, p.opts.Kind, cost, c)
		})
		switch {
		case refusal == nil:
			c.slot = slot
			return c, nil
		case !full:
			return nil, p.refuse(client, refusal)
		}
		select {
		case <-p.freed:
		case <-time.After(recheck):
		}
	}
}

// A Conn is a connection with a slot.
type Conn struct {
	net.Conn
	pool    *Pool
	client  budget.Client
	arrived time.Time
	slot    *budget.Holding

	reading, responded, detached atomic.Bool
	// buffers is the charge for the received bytes. Unlike the slot, it is never pinned.
	buffers  atomic.Pointer[budget.Holding]
	received atomic.Int64
}

// Evict implements budget.Conn.
func (c *Conn) Evict() { _ = c.Conn.Close() } // its user sees the error

// Standing implements budget.Conn. A connection is stalled while it waits for its client's first message, or for its turn.
func (c *Conn) Standing(now time.Time) (budget.Standing, time.Time) {
	queue, _ := c.Conn.(interface{ Queued() bool }) // a handshake that waits for the node's CPU is not its client's fault
	queued := queue != nil && queue.Queued()
	patience := slowAfter
	if now.Sub(time.Unix(0, c.pool.detached.Load())) < silentAfter {
		patience = busyAfter
	}
	switch age := now.Sub(c.arrived); {
	case age < silentAfter:
		return budget.Busy, c.arrived.Add(silentAfter)
	case queued && age < queuedAfter:
	case queued, c.reading.Load() && !c.responded.Load():
		return budget.Stalled, c.arrived
	case age >= patience:
		return budget.Idle, c.arrived
	}
	return budget.Busy, now.Add(recheck)
}

// release frees the slot and the charge for the received bytes.
func (c *Conn) release() {
	c.buffers.Load().Release()
	c.slot.Release()
	select {
	case c.pool.freed <- struct{}{}:
	default:
	}
}

// NetConn returns the underlying connection.
func (c *Conn) NetConn() net.Conn { return c.Conn }

// ChargeReads charges all further bytes that arrive, for a reader that retains them. A read fails if they are refused.
// Call it once at most.
func (c *Conn) ChargeReads() {
	o := &c.pool.opts
	buffers, _ := o.Ledger.Hold(c.client, o.Kind, budget.Cost{}, c.Evict) // a cost of zero is always granted
	c.buffers.Store(buffers)
}

// Detach frees the slot and leaves the connection open, once its caller has authenticated.
func (c *Conn) Detach() {
	c.detached.Store(true)
	if c.slot.Err() == nil {
		c.pool.detached.Store(time.Now().UnixNano())
	}
	c.release()
}

// Read implements net.Conn.
func (c *Conn) Read(b []byte) (int, error) {
	if c.detached.Load() {
		return c.Conn.Read(b)
	}
	c.reading.Store(true)
	n, err := c.Conn.Read(b)
	c.reading.Store(false)
	if err == nil {
		if err := c.charge(int64(n)); err != nil {
			_ = c.Close() // the stream has lost these bytes
			return 0, err
		}
	}
	return n, err
}

// charge counts received bytes twice, because the reader also holds them decrypted or decoded.
func (c *Conn) charge(n int64) error {
	if total := c.received.Add(n); total/readStep != (total-n)/readStep {
		return c.buffers.Load().Resize(budget.Cost{Bytes: 2 * total})
	}
	return nil
}

// Write implements net.Conn.
func (c *Conn) Write(b []byte) (int, error) {
	if c.detached.Load() {
		return c.Conn.Write(b)
	}
	c.responded.Store(true)
	timeout := c.pool.opts.WriteTimeout
	if timeout == 0 {
		return c.Conn.Write(b)
	}
	_ = c.SetWriteDeadline(time.Now().Add(timeout)) // the write reports a broken connection
	n, err := c.Conn.Write(b)
	if err != nil {
		_ = c.Close() // no message can follow a partial one
	}
	if errors.Is(err, os.ErrDeadlineExceeded) {
		_ = c.pool.opts.Ledger.Record(c.client, budget.Unread)
	}
	return n, err
}

// Close implements net.Conn.
func (c *Conn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package relay

import (
	"context"
	"errors"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

// A server pushes a keep-alive on the stream of its status. It sends those of many nodes in one wake-up, which costs a fraction of
// answering their pings. A node pings only if a keep-alive is late.
//
// A keep-alive says how many bytes the server has received on the connection. The node's own requests therefore test the other
// direction, with packets of their real size. An application's blocking query sends nothing, but must fail in time if the node is
// cut off, because it may watch a lock. While one is relayed, the node therefore asks for no keep-alives, and pings.

const (
	// KeepAliveInterval is just below pingAfter.
	KeepAliveInterval = 1750 * time.Millisecond
	// pingAfter is the silence after which a node sends a ping. The server has the rest of silentAfter to respond.
	pingAfter = 1900 * time.Millisecond
	// pingTimeout closes a connection. Its server has long counted as down by then, but may only have been slow.
	pingTimeout = 13 * time.Second
	// unheardAfter is how long a server may receive none of the bytes that are on their way. It is about what it has for a ping.
	unheardAfter = 1500 * time.Millisecond
)

var errUnheard = errors.New("requests do not reach it although its keep-alives arrive, as when large packets are lost")

// A streamClient is a multiplex.Client, or the http.ClientConn of http2.go.
type streamClient interface {
	http.RoundTripper
	Reserve() error
	Release()
	Err() error
}

// A connection carries streams, and records whether both of its directions work.
type connection struct {
	streamClient
	opened  time.Time
	heard   atomic.Int64 // when a byte last arrived, as a duration since opened
	written atomic.Uint64
	unheard atomic.Bool // the server does not receive what is written
}

// silence returns how long the server has not been known to work. One that does not hear the node counts as silent.
func (c *connection) silence() time.Duration {
	silence := time.Since(c.opened) - time.Duration(c.heard.Load())
	if c.unheard.Load() {
		return max(silence, silentAfter)
	}
	return silence
}

// A meteredConn keeps the records of its owner.
type meteredConn struct {
	net.Conn
	owner *connection
}

// Read implements net.Conn.
func (c meteredConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.owner.heard.Store(int64(time.Since(c.owner.opened)))
	}
	return n, err
}

// Write implements net.Conn. It counts first, because a write that blocks is on its way too.
func (c meteredConn) Write(b []byte) (int, error) {
	c.owner.written.Add(uint64(len(b)))
	return c.Conn.Write(b)
}

// A receipt is a keep-alive's count of bytes, together with the node's own count at its arrival.
type receipt struct {
	received, written uint64
	at                time.Time
}

// advance takes the next receipt, and reports whether the server has stopped receiving. A slow transfer still makes progress.
func (r *receipt) advance(next receipt) (unheard bool) {
	if next.received == r.received && next.received < r.written {
		return next.at.Sub(r.at) >= unheardAfter
	}
	*r = next
	return false
}

// A Carrier is the connection on which a request was sent as a stream. It is safe for concurrent use.
type Carrier struct{ conn atomic.Pointer[connection] }

type carrierKey struct{}

// WithCarrier returns a context for one request, and the Carrier that a Transport sets for it.
func WithCarrier(ctx context.Context) (context.Context, *Carrier) {
	c := new(Carrier)
	return context.WithValue(ctx, carrierKey{}, c), c
}

// Alive reports whether keep-alives or pings show that the connection works. It is false for a request that had its own connection.
func (c *Carrier) Alive() bool {
	conn := c.conn.Load()
	return conn != nil && conn.silence() < silentAfter && conn.Err() == nil
}

func (c *Carrier) unheard() bool {
	conn := c.conn.Load()
	return conn != nil && conn.unheard.Load()
}

type receivedKey struct{}

// WithReceived returns the context for a server's end of a connection. bytes counts what was read from it after AcceptStreams.
func WithReceived(ctx context.Context, bytes *atomic.Uint64) context.Context {
	return context.WithValue(ctx, receivedKey{}, bytes)
}

// KeepAliveFor returns a function that makes the keep-alives for a request of StatusPath, or nil if its node expects none.
func KeepAliveFor(r *http.Request) func() Status {
	bytes, ok := r.Context().Value(receivedKey{}).(*atomic.Uint64)
	if !ok || !r.URL.Query().Has(keepAliveParameter) {
		return nil
	}
	return func() Status { return Status{Received: bytes.Load()} }
}

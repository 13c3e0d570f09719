// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"net"
	"sync"
)

// A Listener accepts the connections of one route, for an HTTP server.
type Listener struct {
	addr   net.Addr
	conns  chan net.Conn // from the mux; never closed
	closed chan struct{} // closed by Close
	once   sync.Once
}

// NewListener returns a listener that reports addr as its address.
func NewListener(addr net.Addr) *Listener {
	return &Listener{addr: addr, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// Offer blocks until the connection is accepted or the listener is closed. from is the authenticated node.
func (l *Listener) Offer(conn net.Conn, from string) {
	select {
	case l.conns <- &callerConn{conn, from}:
	case <-l.closed:
		_ = conn.Close()
	}
}

// Accept implements net.Listener.
func (l *Listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *Listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr implements net.Listener.
func (l *Listener) Addr() net.Addr { return l.addr }

// callerConn is a connection from an authenticated node.
type callerConn struct {
	net.Conn
	from string
}

// NetConn returns the underlying connection.
func (c *callerConn) NetConn() net.Conn { return c.Conn }

type callerKey struct{}

// ConnContext is the http.Server.ConnContext that makes Caller work.
func ConnContext(ctx context.Context, conn net.Conn) context.Context {
	if conn, ok := conn.(*callerConn); ok {
		return context.WithValue(ctx, callerKey{}, conn.from)
	}
	return ctx
}

// Caller returns the name of the node that sent a request.
func Caller(ctx context.Context) string {
	node, _ := ctx.Value(callerKey{}).(string)
	return node
}

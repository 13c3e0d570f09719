// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
)

// A ConnSet tracks listeners and open connections, so that all can be closed together. The zero value is ready to use.
type ConnSet struct {
	mu struct {
		sync.Mutex
		listeners []io.Closer
		conns     map[*trackedConn]struct{}
		closed    bool
	}
}

// Add tracks a connection. After Close, it closes the connection and returns false.
func (s *ConnSet) Add(conn net.Conn) (net.Conn, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		_ = conn.Close()
		return nil, false
	}
	if s.mu.conns == nil {
		s.mu.conns = make(map[*trackedConn]struct{})
	}
	t := &trackedConn{Conn: conn, set: s}
	s.mu.conns[t] = struct{}{}
	return t, true
}

// Listen tracks a listener and every connection that it accepts.
func (s *ConnSet) Listen(ln net.Listener) net.Listener {
	s.AddSocket(ln)
	return &trackedListener{ln, s}
}

// AddSocket tracks a socket that stays open for as long as the set.
func (s *ConnSet) AddSocket(socket io.Closer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		_ = socket.Close() // its first use reports it
	}
	s.mu.listeners = append(s.mu.listeners, socket)
}

// Close closes all listeners and connections synchronously. It returns false if the set was already closed.
func (s *ConnSet) Close() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	s.mu.closed = true
	for _, ln := range s.mu.listeners {
		_ = ln.Close()
	}
	for c := range s.mu.conns {
		_ = c.Conn.Close() // its user sees the error
	}
	return true
}

// abort closes the sockets of all connections, and refuses new ones. Unlike Close, it never waits for TLS to notify a dead peer.
func (s *ConnSet) abort() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.closed = true
	for c := range s.mu.conns {
		_ = lowest(c.Conn).Close() // its user sees the error, and closes the other layers
	}
}

// lowest is Socket for a connection that may lead through a tunnel.
func lowest(conn net.Conn) net.Conn {
	conn = Socket(conn)
	if counted, ok := conn.(*countedConn); ok {
		return Socket(counted.Conn)
	}
	return conn
}

// Network returns a network whose listeners and connections all belong to the set.
func (s *ConnSet) Network(n Network) Network { return &trackedNetwork{n, s} }

// trackedConn leaves its set when it is closed.
type trackedConn struct {
	net.Conn
	set        *ConnSet
	credential atomic.Pointer[Credential] // of a client node, once it has authenticated
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.set.mu.Lock()
	delete(c.set.mu.conns, c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite is used by net/http. Without it, a client that is still sending a rejected request gets a reset instead of the
// response.
func (c *trackedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// trackedListener adds the connections that it accepts to a set.
type trackedListener struct {
	net.Listener
	set *ConnSet
}

// Accept implements net.Listener.
func (l *trackedListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	tracked, ok := l.set.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// trackedNetwork adds every socket of a network to a set. It is below TLS, whose Close may block on the peer.
type trackedNetwork struct {
	Network
	set *ConnSet
}

// Listen implements Network.
func (t *trackedNetwork) Listen(address string) (net.Listener, error) {
	ln, err := t.Network.Listen(address)
	if err != nil {
		return nil, err
	}
	return t.set.Listen(ln), nil
}

// Dial implements Network.
func (t *trackedNetwork) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := t.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	tracked, ok := t.set.Add(conn)
	if !ok {
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"net"
	"sync"
)

// ConnSet holds listeners and open connections, so that all can be closed.
type ConnSet struct {
	mu struct {
		sync.Mutex
		listeners []net.Listener
		conns     map[*trackedConn]struct{}
		closed    bool
	}
}

// Add takes a connection in; it closes it and returns false after close.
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

// Listen takes in a listener and whatever it will accept.
func (s *ConnSet) Listen(ln net.Listener) net.Listener {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		_ = ln.Close() // the first Accept tells
	}
	s.mu.listeners = append(s.mu.listeners, ln)
	return &trackedListener{ln, s}
}

// Close closes all of them, and returns when the kernel has; it returns false if
// it was called before.
func (s *ConnSet) Close() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.closed {
		return false
	}
	s.mu.closed = true
	for _, ln := range s.mu.listeners {
		_ = ln.Close() // nothing is lost with a listener
	}
	for c := range s.mu.conns {
		_ = c.Conn.Close() // whoever uses it sees the error
	}
	return true
}

// trackedConn leaves its set when it is closed.
type trackedConn struct {
	net.Conn
	set *ConnSet
}

// Close implements net.Conn.
func (c *trackedConn) Close() error {
	c.set.mu.Lock()
	delete(c.set.mu.conns, c)
	c.set.mu.Unlock()
	return c.Conn.Close()
}

// CloseWrite is asked for by net/http: without it a client that still sends
// what was refused gets a reset instead of the answer.
func (c *trackedConn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// trackedListener has a set know what it accepts.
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

// Network returns a network whose listeners and connections all belong to the set.
func (s *ConnSet) Network(n Network) Network { return &trackedNetwork{n, s} }

// trackedNetwork has a set know every socket of a network. It is below TLS,
// whose goodbye waits for who is to take it.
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// Server is an http.Server that has brief requests answered here. Its limits,
// hooks and handler are those of both.
type Server struct {
	*http.Server

	handler     http.Handler
	connContext func(context.Context, net.Conn) context.Context
	brief       func(*http.Request) bool
	date        atomic.Pointer[date]

	ending atomic.Bool
	mu     struct {
		sync.Mutex
		conns map[*Conn]struct{} // that are served here
		empty chan struct{}      // closed when there is none, where somebody waits for it
	}
}

// New returns a server that answers a request here if brief says so. It takes s
// over, whose fields are set: whoever has it uses Server's methods alone.
func New(s *http.Server, brief func(*http.Request) bool) *Server {
	out := &Server{Server: s, handler: s.Handler, connContext: s.ConnContext, brief: brief}
	out.mu.conns = make(map[*Conn]struct{})
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		c, ok := conn.(*Conn)
		if !ok {
			return out.context(ctx, conn)
		}
		return context.WithValue(out.context(ctx, c.Conn), connKey{}, c)
	}
	s.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if c, ok := r.Context().Value(connKey{}).(*Conn); ok {
			r.TLS = c.tls // net/http knows a connection of crypto/tls alone
		}
		out.handler.ServeHTTP(w, r)
	})
	return out
}

type connKey struct{}

func (s *Server) context(ctx context.Context, conn net.Conn) context.Context {
	if s.connContext == nil {
		return ctx
	}
	return s.connContext(ctx, conn)
}

// Serve answers the connections that a listener accepts, as http.Server does.
func (s *Server) Serve(ln net.Listener) error {
	l := &listener{Listener: ln, conns: make(chan net.Conn), errs: make(chan error), closed: make(chan struct{})}
	base := context.Background()
	if s.BaseContext != nil {
		base = s.BaseContext(ln)
	}
	base = context.WithValue(base, http.ServerContextKey, s.Server)
	go s.accept(base, l) // until the listener is closed, which Server.Serve does
	return s.Server.Serve(l)
}

func (s *Server) accept(ctx context.Context, l *listener) {
	pause := time.Duration(0)
	for {
		conn, err := l.Listener.Accept()
		//nolint:staticcheck // what http.Server asks, too: it is true where there are too many files
		if t, ok := errors.AsType[net.Error](err); ok && t.Temporary() {
			// http.Server would take no connection from here while it waits.
			pause = min(max(2*pause, firstPause), lastPause)
			s.logf("http: Accept error: %v; retrying in %v", err, pause)
			select {
			case <-time.After(pause):
				continue
			case <-l.closed:
				return
			}
		}
		if err != nil {
			select {
			case l.errs <- err: // http.Server ends
				continue
			case <-l.closed:
				return
			}
		}
		pause = 0
		c := &Conn{Conn: conn, server: s}
		ctx, cancel := context.WithCancel(ctx)
		c.cancel = cancel
		if s.add(c) {
			s.state(c, http.StateNew)
			go c.serve(ctx, l)
		}
	}
}

// Pauses after an Accept that failed for the moment.
const (
	firstPause = 5 * time.Millisecond
	lastPause  = time.Second
)

// add takes a connection in; false where the server ends, which closes it.
func (s *Server) add(c *Conn) bool {
	c.idle.Store(time.Now().UnixNano())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending.Load() {
		c.cancel()
		_ = c.Close() // whoever made it sees the error
		return false
	}
	s.mu.conns[c] = struct{}{}
	return true
}

func (s *Server) state(c *Conn, is http.ConnState) {
	if s.ConnState != nil {
		s.ConnState(c, is)
	}
}

// remove forgets a connection that ends, or that is http.Server's now.
func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.conns, c)
	if len(s.mu.conns) == 0 && s.mu.empty != nil {
		close(s.mu.empty)
		s.mu.empty = nil
	}
}

// end has no connection begin another request, and returns a channel that is
// closed when all have ended.
func (s *Server) end(cut bool) <-chan struct{} {
	s.ending.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		if c.Leave() || cut {
			_ = c.Close() // whoever uses it sees the error
		}
		if cut {
			c.cancel() // its handler may wait for something
		}
	}
	if s.mu.empty == nil {
		s.mu.empty = make(chan struct{})
	}
	empty := s.mu.empty
	if len(s.mu.conns) == 0 {
		close(empty)
		s.mu.empty = nil
	}
	return empty
}

// Shutdown ends the server when the requests under way are answered.
func (s *Server) Shutdown(ctx context.Context) error {
	empty := s.end(false)
	err := s.Server.Shutdown(ctx)
	select {
	case <-empty:
		return err
	case <-ctx.Done():
		return cmp.Or(err, ctx.Err())
	}
}

// Close ends the server at once.
func (s *Server) Close() error {
	s.end(true)
	return s.Server.Close()
}

// listener gives http.Server the connections that it is to have.
type listener struct {
	net.Listener
	conns  chan net.Conn // unbuffered: what is sent is taken; never closed
	errs   chan error    // of the listener below; unbuffered, never closed
	once   sync.Once
	closed chan struct{}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	select {
	case conn := <-l.conns:
		return conn, nil
	case err := <-l.errs:
		return nil, err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return l.Listener.Close()
}

// give hands a connection over, or closes it where nobody is there any more.
func (l *listener) give(c *Conn) {
	var conn net.Conn = c
	if t, ok := c.Conn.(*tls.Conn); ok && c.tls == nil {
		conn = t // without a handshake: http.Server tells the client what is wrong
		c.server.state(c, http.StateClosed)
	}
	select {
	case l.conns <- conn:
	case <-l.closed:
		_ = conn.Close()
		c.server.state(c, http.StateClosed)
	}
}

var errGone = errors.New("the client disconnected")

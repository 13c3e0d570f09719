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

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/connstate"
)

// Server adds the fast path to an http.Server. Both paths share the same limits, hooks and handler.
type Server struct {
	*http.Server
	// Handshook, unless it is nil, receives the result of each TLS handshake. Set it before Serve.
	Handshook func(*tls.Conn, error)
	// CancelsReads cancels a slow GET whose client has disconnected (halfclose.go). Set it before Serve.
	CancelsReads bool

	handler     http.Handler
	connContext func(context.Context, net.Conn) context.Context
	brief       func(*http.Request) bool
	date        atomic.Pointer[date]

	ending atomic.Bool
	mu     struct {
		sync.Mutex
		conns map[*Conn]struct{} // connections on the fast path
		empty chan struct{}      // closed when conns becomes empty; nil if there is no waiter
	}
}

// New returns a server that uses the fast path for the requests that brief accepts. It takes ownership of s, which must
// be fully configured; the caller must then use only the returned Server. If brief is nil, s serves all requests.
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
			r.TLS = c.tls // net/http sets it only for a *tls.Conn
			c.startRequest()
			defer c.endGrace()
		}
		out.handler.ServeHTTP(w, r)
	})
	hook := s.ConnState
	s.ConnState = func(conn net.Conn, is http.ConnState) {
		if c, ok := conn.(*Conn); ok {
			c.follow(is)
		}
		if hook != nil {
			hook(conn, is)
		}
	}
	return out
}

// follow reports the states of http.Server that reads and the handler do not show.
func (c *Conn) follow(is http.ConnState) {
	if is == http.StateHijacked {
		c.State.Set(connstate.Upgraded, time.Time{})
	}
	if is != http.StateIdle {
		return
	}
	if c.Account != nil {
		c.Account.Idle()
	}
	c.renewGrace()
	c.State.Set(connstate.Idle, time.Now())
}

type connKey struct{}

func (s *Server) context(ctx context.Context, conn net.Conn) context.Context {
	if s.connContext == nil {
		return ctx
	}
	return s.connContext(ctx, conn)
}

// Serve is like http.Server.Serve.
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
		//nolint:staticcheck // http.Server uses Temporary too; it is true when file descriptors run out
		if t, ok := errors.AsType[net.Error](err); ok && t.Temporary() {
			// Back off here: http.Server would not accept handovers during its own backoff.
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
			case l.errs <- err: // makes http.Server.Serve return
				continue
			case <-l.closed:
				return
			}
		}
		pause = 0
		c := &Conn{Conn: conn, server: s, handled: make(chan struct{}, 1)}
		ctx, cancel := context.WithCancel(ctx)
		c.cancel = cancel
		if s.add(c) {
			s.ConnState(c, http.StateNew)
			go c.serve(ctx, l)
		}
	}
}

// Bounds of the backoff after a temporary Accept error.
const (
	firstPause = 5 * time.Millisecond
	lastPause  = time.Second
)

// add registers a connection. During shutdown it closes the connection and returns false.
func (s *Server) add(c *Conn) bool {
	first := connstate.New
	if _, secured := c.Conn.(*tls.Conn); secured {
		first = connstate.Handshake
	}
	c.State.Set(first, time.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ending.Load() {
		c.cancel()
		_ = c.Close() // the client sees the closed connection
		return false
	}
	s.mu.conns[c] = struct{}{}
	return true
}

// remove unregisters a connection that is closed or handed over.
func (s *Server) remove(c *Conn) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.mu.conns, c)
	if len(s.mu.conns) == 0 && s.mu.empty != nil {
		close(s.mu.empty)
		s.mu.empty = nil
	}
}

// end stops all connections from accepting requests, and returns a channel that is closed when none remains. If cut is
// set, it also aborts requests in progress.
func (s *Server) end(cut bool) <-chan struct{} {
	s.ending.Store(true)
	s.mu.Lock()
	defer s.mu.Unlock()
	for c := range s.mu.conns {
		if c.State.Retire() || cut {
			_ = c.Close() // the connection's goroutine sees the error
		}
		if cut {
			c.cancel() // its handler may be blocked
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

// Shutdown stops the server after the requests in progress have completed.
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

// Close stops the server immediately.
func (s *Server) Close() error {
	s.end(true)
	return s.Server.Close()
}

// listener delivers handed-over connections to http.Server.
type listener struct {
	net.Listener
	conns  chan net.Conn // unbuffered, so that no connection is lost; never closed
	errs   chan error    // errors of the underlying listener; unbuffered, never closed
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

// handOver hands a connection over to http.Server, or closes it if the listener is closed.
func (l *listener) handOver(c *Conn) {
	var conn net.Conn = c
	if t, ok := c.Conn.(*tls.Conn); ok && c.tls == nil {
		conn = t // the handshake failed: http.Server reports that to the client
		c.server.ConnState(c, http.StateClosed)
	}
	select {
	case l.conns <- conn:
	case <-l.closed:
		_ = conn.Close()
		c.server.ConnState(c, http.StateClosed)
	}
}

var errGone = errors.New("the client disconnected")

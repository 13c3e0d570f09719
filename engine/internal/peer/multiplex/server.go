// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"context"
	"fmt"
	"log"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// protoMajor tells handlers that they may read and write at the same time, as with HTTP/2.
	protoMajor = 2
	// maxIdleWorkers is how many goroutines wait for the next request. Growing the stack of a new one costs more than a small request.
	maxIdleWorkers = 32
	// workerIdleTime is how long they wait.
	workerIdleTime = 5 * time.Second
	// usualHeaders is enough for most responses.
	usualHeaders = 12
	// lingerTime is how long a server that stops waits for the client to close an unused connection. If the server closed it with
	// unread bytes, TCP could discard the last responses.
	lingerTime = time.Second
)

// ServerConfig has the fields of the same names in http.Server. All are required.
type ServerConfig struct {
	Handler     http.Handler
	ConnContext func(context.Context, net.Conn) context.Context
	IdleTimeout time.Duration
	ErrorLog    *log.Logger
}

// A Server serves the requests of Clients. Its methods are those of http.Server. It sets no deadlines for requests.
type Server struct {
	cfg ServerConfig

	// stopping is canceled by Shutdown and Close, and aborted by Close.
	stopping, aborted context.Context
	stop, abort       context.CancelFunc

	work    chan *exchange // from the readers to idle workers; unbuffered, and never closed
	waiting atomic.Int32   // idle workers

	adding sync.Mutex // orders the additions to conns before the wait for them
	conns  sync.WaitGroup
}

// NewServer returns a server that the caller must close or shut down.
func NewServer(cfg ServerConfig) *Server {
	s := &Server{cfg: cfg, work: make(chan *exchange)}
	s.aborted, s.abort = context.WithCancel(context.Background())
	s.stopping, s.stop = context.WithCancel(s.aborted)
	return s
}

// Serve serves the connections of a listener, and returns its first error. It closes the listener when the server stops.
func (s *Server) Serve(ln net.Listener) error {
	context.AfterFunc(s.stopping, func() { _ = ln.Close() }) // Accept reports it
	for {
		socket, err := ln.Accept()
		if err != nil {
			return err
		}
		s.adding.Lock()
		if s.stopping.Err() == nil {
			s.conns.Go(func() { s.serveConn(socket) })
		} else {
			_ = socket.Close() // the client sees it
		}
		s.adding.Unlock()
	}
}

// Shutdown asks the clients to send no further requests, and waits until their connections have closed or ctx is canceled.
func (s *Server) Shutdown(ctx context.Context) error {
	s.adding.Lock()
	s.stop()
	s.adding.Unlock()
	closed := make(chan struct{})
	go func() { // it exits at the latest after Close
		defer close(closed)
		s.conns.Wait()
	}()
	select {
	case <-closed:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Close aborts all requests. It does not wait for their handlers.
func (s *Server) Close() error {
	s.abort()
	return nil
}

// A serverConn is a server's end of a connection.
type serverConn struct {
	*conn
	server *Server
	ctx    context.Context
	remote string
	heard  atomic.Bool // a frame has arrived
}

func (s *Server) serveConn(socket net.Conn) {
	c := &serverConn{
		conn: newConn(socket, s.cfg.IdleTimeout), server: s,
		ctx: s.cfg.ConnContext(context.Background(), socket), remote: socket.RemoteAddr().String(),
	}
	c.direct = true
	defer context.AfterFunc(s.stopping, c.announceClosing)()
	defer context.AfterFunc(s.aborted, func() { c.fail(http.ErrServerClosed) })()
	c.run(c.receive)
}

func (c *serverConn) announceClosing() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.heard.Load() { // the client may still be reading the response to its upgrade
		c.failLocked(http.ErrServerClosed)
		return
	}
	c.postLocked(frame{kind: kindClosing})
	c.beginClosingLocked(lingerTime)
}

// receive applies a frame of the client.
func (c *serverConn) receive(f frame) error {
	c.heard.Store(true)
	if f.kind == kindHead {
		return c.receiveHead(f)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.kind == kindPing {
		c.postLocked(frame{kind: kindPong})
		return nil
	}
	return c.receiveLocked(f)
}

// receiveHead starts the handler of a request, or resets its stream.
func (c *serverConn) receiveHead(f frame) error {
	r, body := c.parseRequest(f.payload)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case c.err != nil:
		return c.err
	case c.streams[f.stream] != nil:
		return fmt.Errorf("%w: a stream has two heads", errProtocol)
	case r == nil || len(c.streams) >= MaxStreams: // a stream counts until its handler has returned, even if it was reset
		c.postLocked(frame{kind: kindReset, stream: f.stream})
		return nil
	}
	ctx, cancel := context.WithCancel(c.ctx)
	s := c.openLocked(f.stream)
	s.onStop = cancel
	s.missing = r.ContentLength
	s.receiveLocked(body, f.last)
	if s.stopped {
		s.removeLocked()
		return nil
	}
	r.Body = requestBody{s}
	x := &exchange{stream: s, request: r.WithContext(ctx), header: make(http.Header, usualHeaders)}
	select {
	case c.server.work <- x:
	default:
		go c.server.serveFrom(x)
	}
	return nil
}

// parseRequest returns a request and the start of its body, or nil if it is malformed.
func (c *serverConn) parseRequest(payload []byte) (*http.Request, []byte) {
	h, body, err := cutHead(payload)
	if err != nil || !isToken(h.method) {
		return nil, nil
	}
	target, err := url.ParseRequestURI(h.target)
	if err != nil {
		return nil, nil
	}
	return &http.Request{
		Method: h.method, URL: target, RequestURI: h.target, Host: h.host, Header: h.header, ContentLength: h.length,
		Proto: Protocol, ProtoMajor: protoMajor, RemoteAddr: c.remote,
	}, body
}

// serveFrom is a worker. It serves further requests after x, until it is not needed or the server stops.
func (s *Server) serveFrom(x *exchange) {
	idle := time.NewTimer(workerIdleTime)
	defer idle.Stop()
	for ; x != nil; x = s.next(idle) {
		s.serve(x)
	}
}

func (s *Server) next(idle *time.Timer) *exchange {
	defer s.waiting.Add(-1)
	if s.waiting.Add(1) > maxIdleWorkers {
		return nil
	}
	idle.Reset(workerIdleTime)
	select {
	case x := <-s.work:
		return x
	case <-idle.C:
		return nil
	case <-s.stopping.Done():
		return nil
	}
}

func (s *Server) serve(x *exchange) {
	defer x.release()
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // a panic's value, compared as net/http does
			s.cfg.ErrorLog.Printf("panic serving %v: %v\n%s", x.request.RemoteAddr, v, debug.Stack())
		}
	}()
	s.cfg.Handler.ServeHTTP(x, x.request)
	x.complete()
}

type requestBody struct{ *stream }

// Close implements io.Closer. The client stops sending when the response ends.
func (requestBody) Close() error { return nil }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"
)

var (
	errNoPong        = errors.New("the server does not respond to a ping")
	errInvalidHeader = errors.New("a header of the request has a character that HTTP does not allow")
	errFull          = errors.New("the connection accepts no further request")
)

// Timeouts are those of a Client. All must be positive.
type Timeouts struct {
	// Idle closes a connection without requests.
	Idle time.Duration
	// PingAfter is the silence after which the client sends a ping, and Ping is how long the server then has to respond.
	PingAfter, Ping time.Duration
}

// A Client is the end of a connection that sends requests. Its methods work as those of http.ClientConn, and are safe for concurrent use.
type Client struct {
	conn     *conn
	timeouts Timeouts
	quiet    *time.Timer // sends a ping

	// These are guarded by conn.mu.
	lastID     uint64
	unanswered *time.Timer // fails the connection; nil unless a ping is in flight
}

// NewClient takes over a connection. Its goroutines exit when that fails or is idle.
func NewClient(socket net.Conn, timeouts Timeouts) *Client {
	c := &Client{conn: newConn(socket, timeouts.Idle), timeouts: timeouts}
	c.quiet = time.AfterFunc(timeouts.PingAfter, c.ping)
	go func() {
		c.conn.run(c.receive)
		c.quiet.Stop()
	}()
	return c
}

func (c *Client) ping() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.conn.err != nil {
		return
	}
	c.conn.postLocked(frame{kind: kindPing})
	if c.unanswered == nil {
		c.unanswered = time.AfterFunc(c.timeouts.Ping, func() { c.conn.fail(errNoPong) })
	}
}

// receive applies a frame of the server.
func (c *Client) receive(f frame) error {
	c.quiet.Reset(c.timeouts.PingAfter)
	if f.kind == kindHead {
		c.receiveHead(f)
		return nil
	}
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	switch f.kind {
	case kindPong:
		if c.unanswered != nil {
			c.unanswered.Stop()
			c.unanswered = nil
		}
		return nil
	case kindClosing:
		c.conn.beginClosingLocked(0)
		return nil
	default:
		err := c.conn.receiveLocked(f)
		if s := c.conn.streams[f.stream]; s != nil && f.last {
			s.finishLocked()
		}
		return err
	}
}

func (c *Client) receiveHead(f frame) {
	h, body, err := cutHead(f.payload)
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	s := c.conn.streams[f.stream]
	if s == nil {
		return
	}
	if err != nil || h.status < http.StatusOK || s.response != nil {
		s.resetLocked(errHead)
		return
	}
	s.response = &h
	s.missing = h.length
	s.receiveLocked(body, f.last)
	if f.last {
		s.finishLocked()
	}
}

// Reserve keeps the connection open for one call of RoundTrip or Release. It fails if the connection accepts no request.
func (c *Client) Reserve() error {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	return c.reserveLocked()
}

func (c *Client) reserveLocked() error {
	if c.conn.err != nil || c.conn.closing || c.conn.inUseLocked() >= MaxStreams {
		return cmp.Or(c.conn.err, errFull)
	}
	c.conn.reserved++
	return nil
}

// Release reverses Reserve.
func (c *Client) Release() {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	c.conn.reserved--
	c.conn.noteIdleLocked()
}

// Err returns why the connection has failed, or nil.
func (c *Client) Err() error {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	return c.conn.err
}

// RoundTrip implements http.RoundTripper, and uses a reservation if there is one. It never sends a request twice. A body that declares
// up to 32 KiB is read first, so it must not block.
func (c *Client) RoundTrip(req *http.Request) (*http.Response, error) {
	h := head{method: cmp.Or(req.Method, http.MethodGet), host: cmp.Or(req.Host, req.URL.Host), target: req.URL.RequestURI(), header: req.Header}
	body := cmp.Or(req.Body, io.ReadCloser(http.NoBody))
	if body != http.NoBody {
		h.length = cmp.Or(req.ContentLength, -1)
	}
	s, err := c.open(req.Context())
	switch {
	case err != nil:
		_ = body.Close() // it was not read
		return nil, err
	case !ValidHeader(h.header): // without its token, the request would be served as anonymous
		s.reset(errInvalidHeader)
		_ = body.Close() // it was not read
	case h.length < 0 || h.length > chunkBytes:
		s.upload(&h, body)
	default:
		s.sendWhole(&h, body)
	}
	return s.awaitResponse(req)
}

// open returns a new stream, which is reset when ctx is canceled.
func (c *Client) open(ctx context.Context) (*stream, error) {
	c.conn.mu.Lock()
	defer c.conn.mu.Unlock()
	if c.conn.reserved == 0 {
		if err := c.reserveLocked(); err != nil {
			return nil, err
		}
	}
	c.conn.reserved--
	if err := cmp.Or(ctx.Err(), c.conn.err); err != nil {
		c.conn.noteIdleLocked()
		return nil, err
	}
	c.lastID++
	s := c.conn.openLocked(c.lastID)
	unlink := context.AfterFunc(ctx, func() { s.reset(ctx.Err()) })
	s.onStop = func() {
		unlink()
		s.removeLocked()
	}
	return s, nil
}

// sendWhole sends a request as one frame, and closes its body.
func (s *stream) sendWhole(h *head, body io.ReadCloser) {
	whole := make([]byte, h.length)
	_, err := io.ReadFull(body, whole)
	_ = body.Close() // it was only read
	if err != nil {
		s.reset(unreadable(err))
		return
	}
	_ = s.send(h, whole, true) // an error has stopped the stream
}

// upload sends a head, and then the body in a goroutine. That exits when the stream stops, provided that closing the body
// interrupts a read.
func (s *stream) upload(h *head, body io.ReadCloser) {
	if s.send(h, nil, false) != nil {
		_ = body.Close() // it was not read
		return
	}
	closeBody := sync.OnceFunc(func() { _ = body.Close() }) // it was only read
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	if s.stopped {
		go closeBody()
		return
	}
	release := s.onStop
	s.onStop = func() {
		release()
		go closeBody() // it may wait for a read
	}
	go func() {
		defer closeBody()
		s.sendFrom(body)
	}()
}

// sendFrom sends what it reads.
func (s *stream) sendFrom(body io.Reader) {
	// The body of a node's views is idle for minutes, so the buffer grows only when a read has filled it.
	buf := make([]byte, 512)
	for {
		n, err := body.Read(buf)
		last := errors.Is(err, io.EOF)
		if err != nil && !last {
			s.reset(unreadable(err))
			return
		}
		if s.send(nil, buf[:n], last) != nil || last {
			return
		}
		if n == len(buf) && n < chunkBytes {
			buf = make([]byte, 4*n)
		}
	}
}

func unreadable(cause error) error {
	return fmt.Errorf("the request's body could not be read: %v", cause) //nolint:errorlint // a wrapped io.EOF would pass for the end of the response
}

func (s *stream) awaitResponse(req *http.Request) (*http.Response, error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	for s.response == nil && !s.stopped {
		s.changed.Wait()
	}
	h := s.response
	if h == nil {
		return nil, s.sendErr
	}
	return &http.Response{
		StatusCode: h.status, Status: fmt.Sprintf("%d %s", h.status, http.StatusText(h.status)), Proto: Protocol, ProtoMajor: protoMajor,
		Header: h.header, ContentLength: h.length, Body: responseBody{s}, Request: req,
	}, nil
}

type responseBody struct{ *stream }

// Close implements io.Closer. It aborts a response that has not arrived whole.
func (b responseBody) Close() error {
	b.reset(http.ErrBodyReadAfterClose)
	return nil
}

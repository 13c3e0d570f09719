// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"runtime/debug"
	"sync/atomic"
	"time"
)

const (
	// headBytes is the longest request line with headers that is read here.
	headBytes = 4 << 10
	// bodyBytes is the longest body: what a handler leaves of it is read and
	// dropped, so that the connection can go on.
	bodyBytes = 256 << 10
)

// Conn is a connection of a client, served here or by http.Server, to which it
// gives what was read before.
type Conn struct {
	net.Conn
	server *Server
	tls    *tls.ConnectionState
	cancel context.CancelFunc // of all its requests

	// idle is since when it waits for a request, in nanoseconds since 1970:
	// inUse while there is one, gone when the connection is not served here.
	idle atomic.Int64
	// partial is since when the headers of a request are incomplete, in the same unit, or 0.
	partial atomic.Int64

	buf  []byte // what was read: buf[from:to] is not used yet
	from int
	to   int

	// When the connection's deadlines are due. They are a quarter later than they
	// have to be, and moved when that has passed, not for each request.
	readUntil, writeUntil time.Time
	again                 bool // a request was answered: the first has had its deadline since the connection began

	left int64 // of the request's body
	*exchange
}

// exchange is a request and its answer, one after the other. A connection that
// is http.Server's has none.
type exchange struct {
	template *http.Request // with the context
	request  http.Request
	url      url.URL
	header   http.Header
	values   [maxHeaders]string // of header, each a slice of one
	answer   answer
}

const (
	inUse = 0
	gone  = -1
)

// Idle tells since when the connection waits for a request; false where it does
// not, or where http.Server serves it and tells its state.
func (c *Conn) Idle() (since time.Time, ok bool) {
	ns := c.idle.Load()
	return time.Unix(0, ns), ns > 0
}

// Receiving reports whether the client has sent only a part of a request's headers, and since when.
func (c *Conn) Receiving() (since time.Time, ok bool) {
	ns := c.partial.Load()
	return time.Unix(0, ns), ns != 0
}

// Here tells whether the connection is served here.
func (c *Conn) Here() bool { return c.idle.Load() != gone }

// Leave has an idle connection take no further request, so that it can be
// closed; false where it has one, or is not served here.
func (c *Conn) Leave() bool {
	since := c.idle.Load()
	return since > 0 && c.idle.CompareAndSwap(since, gone)
}

// Read implements net.Conn for http.Server.
func (c *Conn) Read(p []byte) (int, error) {
	if c.from < c.to {
		n := copy(p, c.buf[c.from:c.to])
		c.from += n
		return n, nil
	}
	c.buf = nil
	return c.Conn.Read(p)
}

// CloseWrite is asked for by net/http: without it a client that still sends
// what was refused gets a reset instead of the answer.
func (c *Conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// NetConn is the connection below TLS, if there is any.
func (c *Conn) NetConn() net.Conn {
	if t, ok := c.Conn.(*tls.Conn); ok {
		return t.NetConn()
	}
	return c.Conn
}

// serve answers requests until the connection ends, or has one for http.Server.
func (c *Conn) serve(ctx context.Context, l *listener) {
	handOver := false
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // a panic's value, compared as net/http does
			c.server.logf("http: panic serving %v: %v\n%s", c.RemoteAddr(), v, debug.Stack())
		}
		c.cancel()
		c.idle.Store(gone)
		c.server.remove(c)
		if handOver {
			_ = c.SetDeadline(time.Time{}) // http.Server sets its own
			c.exchange = nil
			l.give(c)
			return
		}
		_ = c.Close()
		c.server.state(c, http.StateClosed)
	}()
	template := c.greet(ctx)
	if template == nil {
		handOver = true
		return
	}
	c.buf = make([]byte, headBytes)
	c.exchange = &exchange{template: template, header: make(http.Header, maxHeaders), answer: answer{conn: c, header: make(http.Header, maxHeaders)}}
	handOver = c.loop()
}

// greet makes what all requests of the connection have in common; nil where
// TLS was not agreed on.
func (c *Conn) greet(ctx context.Context) *http.Request {
	_ = c.SetDeadline(after(time.Now(), c.server.ReadHeaderTimeout)) // a broken connection shows by itself
	if t, ok := c.Conn.(*tls.Conn); ok {
		if t.HandshakeContext(ctx) != nil {
			return nil
		}
		state := t.ConnectionState()
		c.tls = &state
	}
	ctx = context.WithValue(ctx, http.LocalAddrContextKey, c.LocalAddr())
	return (&http.Request{RemoteAddr: c.RemoteAddr().String(), TLS: c.tls, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}).
		WithContext(c.server.context(ctx, c.Conn))
}

// loop returns true with a request that is http.Server's.
func (c *Conn) loop() bool {
	for {
		head, err := c.head()
		c.partial.Store(0)
		if err != nil {
			return false
		}
		if head == 0 || !c.parse(c.buf[c.from:c.from+head]) || !c.server.brief(&c.request) {
			return true
		}
		c.from += head
		if c.left > int64(c.to-c.from) {
			c.setRead(c.server.ReadTimeout) // for the rest of the body; what is there belongs to the wait before
		}
		c.server.handler.ServeHTTP(&c.answer, &c.request)
		now := time.Now()
		again := c.answer.finish(now)
		if !c.drop() || !again { // a client that still sends when the connection is closed may lose the answer
			return false
		}
		if c.idle.Store(now.UnixNano()); c.server.ending.Load() && c.Leave() {
			return false
		}
		if idle := c.server.IdleTimeout; c.readUntil.Sub(now) < idle || !c.again {
			c.readUntil, c.again = after(now, idle+idle/4), true
			_ = c.SetReadDeadline(c.readUntil) // a broken connection shows by itself
		}
	}
}

var endOfHead = []byte("\r\n\r\n")

// head reads until a request's headers are there, and returns how long they
// are: 0 where they are longer than what is read here, or begin as none does.
func (c *Conn) head() (int, error) {
	for {
		if i := bytes.Index(c.buf[c.from:c.to], endOfHead); i >= 0 {
			return i + len(endOfHead), c.wake()
		}
		c.from, c.to = 0, copy(c.buf, c.buf[c.from:c.to])
		if c.to == len(c.buf) || isOdd(c.buf[:c.to]) {
			return 0, c.wake()
		}
		if c.to > 0 {
			if err := c.hurry(); err != nil {
				return 0, err
			}
		}
		n, err := c.Conn.Read(c.buf[c.to:])
		if c.to += n; n == 0 && err != nil {
			return 0, err
		}
	}
}

// isOdd tells that the end that is looked for may never come: people and old
// programs end lines with a line feed alone, and http.Server answers what is no
// request after its first line.
func isOdd(head []byte) bool {
	for i, b := range head {
		if b == '\n' && (i == 0 || head[i-1] != '\r') {
			return true
		}
	}
	line, _, ended := bytes.Cut(head, endOfHead[:2])
	return ended && !bytes.HasSuffix(line, []byte(" HTTP/1.1"))
}

// hurry has the rest of a head come soon, once its first bytes are there.
func (c *Conn) hurry() error {
	c.partial.CompareAndSwap(0, time.Now().UnixNano())
	if c.again && c.idle.Load() != inUse {
		c.setRead(c.server.ReadHeaderTimeout)
	}
	return c.wake()
}

// after is a deadline; d is 0 where there is none.
func after(now time.Time, d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return now.Add(d)
}

// setRead sets a deadline for what is under way.
func (c *Conn) setRead(d time.Duration) {
	c.readUntil = time.Time{}
	_ = c.SetReadDeadline(after(time.Now(), d)) // a broken connection shows by itself
}

// wake notes that there is a request, unless the connection was ended before.
func (c *Conn) wake() error {
	since := c.idle.Load()
	if since == inUse {
		return nil
	}
	if since == gone || !c.idle.CompareAndSwap(since, inUse) {
		return errGone
	}
	return nil
}

// drop reads what the handler left of the body.
func (c *Conn) drop() bool {
	if c.left == 0 {
		return true
	}
	c.setRead(c.server.ReadHeaderTimeout)
	_, err := io.Copy(io.Discard, (*body)(c))
	return err == nil
}

// body is that of the request.
type body Conn

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	p = p[:min(int64(len(p)), b.left)]
	var n int
	var err error
	if b.from < b.to {
		n = copy(p, b.buf[b.from:b.to])
		b.from += n
	} else {
		n, err = b.Conn.Read(p)
	}
	b.left -= int64(n)
	if err == io.EOF { //nolint:errorlint // a connection's own
		err = io.ErrUnexpectedEOF
	}
	return n, err
}

// Close implements io.Closer.
func (*body) Close() error { return nil }

func (s *Server) logf(format string, args ...any) {
	if s.ErrorLog != nil {
		s.ErrorLog.Printf(format, args...)
		return
	}
	log.Printf(format, args...)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/url"
	"os"
	"runtime/debug"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/connstate"
)

const (
	// headBytes is the maximum size of the request line and headers on the fast path.
	headBytes = 4 << 10
	// bodyBytes is the maximum body size on the fast path. The part that a handler does not read is discarded, so that
	// the connection can be reused.
	bodyBytes = 256 << 10
)

// progressBytes is how much of a body counts as progress, so that sending single bytes does not keep a connection.
const progressBytes = 64 << 10

// An Account follows what a connection holds. The goroutine that serves the connection calls it.
type Account interface {
	// Received sees what http.Server is about to read, possibly on a handler's goroutine. Its error replaces those bytes.
	Received(conn net.Conn, p []byte) error
	// Sent is called after each response on the fast path, and Idle after each of http.Server.
	Sent()
	Idle()
	// Rejected is called for a request whose headers were too slow or too large, with status 408 or 431.
	Rejected(status int)
	// Unread is called when the write of a response has timed out.
	Unread()
}

// Conn is a client connection. After a handover to http.Server, Read first returns the bytes that the fast path has
// buffered.
type Conn struct {
	net.Conn
	// State is kept up to date on both paths.
	State connstate.State
	// Account may be nil. Set it in the ConnState hook for the new connection.
	Account Account

	server *Server
	tls    *tls.ConnectionState
	cancel context.CancelFunc // cancels the context shared by its requests

	// progress is how much of the body has arrived since a time, which is zero until a handler first waits for it.
	progress struct {
		since time.Time
		bytes int
	}

	buf  []byte // read buffer; buf[from:to] is unconsumed
	from int
	to   int

	// The current deadlines. They are set 25% later than required, so that they need not be moved for every request.
	readUntil, writeUntil time.Time
	reused                bool // a request was served; the first request's deadline counts from the accept

	handled chan struct{} // has a value once the handler has returned (halfclose.go); depth 1; never closed

	left int64 // unread bytes of the request body
	*exchange
}

// exchange holds the current request and its response, and is reused for each request. It is released on handover to
// http.Server.
type exchange struct {
	template *http.Request // carries the context
	request  http.Request
	url      url.URL
	header   http.Header
	values   [maxHeaders]string // backing array for header's one-element slices
	answer   responseWriter
}

// Read implements net.Conn for http.Server.
func (c *Conn) Read(p []byte) (int, error) {
	if len(p) <= 1 { // net/http reads one byte, concurrently, to detect a disconnect
		return c.read(p, c.watchClient)
	}
	n, err := c.read(p, c.receive)
	if n == 0 {
		return 0, err
	}
	if phase := c.State.Phase(); phase == connstate.New || phase == connstate.Idle {
		c.State.Change(phase, connstate.Headers, time.Now())
	}
	if c.Account != nil {
		if err := c.Account.Received(c.Conn, p[:n]); err != nil {
			return 0, err
		}
	}
	return n, err
}

// receive reads from the client, and reports a body that is being waited for and headers that have timed out.
func (c *Conn) receive(p []byte) (int, error) {
	if c.State.Phase() != connstate.Serving {
		n, err := c.Conn.Read(p)
		if err != nil && c.State.Phase() == connstate.Headers && errors.Is(err, os.ErrDeadlineExceeded) {
			c.reject(http.StatusRequestTimeout)
		}
		return n, err
	}
	if c.progress.since.IsZero() || c.progress.bytes >= progressBytes {
		c.progress.since = time.Now()
		c.progress.bytes = 0
	}
	c.State.Change(connstate.Serving, connstate.Body, c.progress.since)
	n, err := c.Conn.Read(p)
	c.State.Change(connstate.Body, connstate.Serving, time.Time{})
	c.progress.bytes += n
	return n, err
}

// headersTooLarge starts the response that http.Server sends without calling a handler or a hook.
var headersTooLarge = []byte("HTTP/1.1 431 ")

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	if c.State.Phase() == connstate.Headers && bytes.HasPrefix(p, headersTooLarge) {
		c.reject(http.StatusRequestHeaderFieldsTooLarge)
	}
	n, err := c.Conn.Write(p)
	if err != nil && c.Account != nil && c.State.Phase() != connstate.Upgraded && errors.Is(err, os.ErrDeadlineExceeded) {
		c.Account.Unread()
	}
	return n, err
}

func (c *Conn) reject(status int) {
	if c.State.Change(connstate.Headers, connstate.Retired, time.Time{}) && c.Account != nil {
		c.Account.Rejected(status)
	}
}

// startRequest reports that a handler is about to run.
func (c *Conn) startRequest() {
	c.progress.since = time.Time{}
	c.State.Set(connstate.Serving, time.Time{})
}

// read returns what the fast path has buffered, and then calls next.
func (c *Conn) read(p []byte, next func([]byte) (int, error)) (int, error) {
	if c.from < c.to {
		n := copy(p, c.buf[c.from:c.to])
		c.from += n
		return n, nil
	}
	c.buf = nil
	return next(p)
}

// CloseWrite is used by net/http. Without it, a client that is still sending a rejected request gets a reset instead of
// the response.
func (c *Conn) CloseWrite() error {
	if w, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return w.CloseWrite()
	}
	return nil
}

// NetConn returns the underlying connection, without TLS.
func (c *Conn) NetConn() net.Conn {
	if t, ok := c.Conn.(*tls.Conn); ok {
		return t.NetConn()
	}
	return c.Conn
}

// serve handles requests until the connection closes or is handed over to http.Server.
func (c *Conn) serve(ctx context.Context, l *listener) {
	handOver := false
	defer func() {
		if v := recover(); v != nil && v != http.ErrAbortHandler { //nolint:errorlint // a panic's value, compared as net/http does
			c.server.logf("http: panic serving %v: %v\n%s", c.RemoteAddr(), v, debug.Stack())
		}
		c.cancel()
		c.server.remove(c)
		if handOver {
			_ = c.SetDeadline(time.Time{}) // http.Server sets its own
			c.exchange = nil
			l.handOver(c)
			return
		}
		_ = c.Close()
		c.server.ConnState(c, http.StateClosed)
	}()
	template := c.handshake(ctx)
	if template == nil || c.server.brief == nil {
		handOver = true
		return
	}
	c.buf = make([]byte, headBytes)
	c.exchange = &exchange{template: template, header: make(http.Header, maxHeaders), answer: responseWriter{conn: c, header: make(http.Header, maxHeaders)}}
	handOver = c.loop()
}

// handshake performs the TLS handshake, if any, and returns the template for the connection's requests. It returns nil if
// the handshake fails.
func (c *Conn) handshake(ctx context.Context) *http.Request {
	_ = c.SetDeadline(after(time.Now(), c.server.ReadHeaderTimeout)) // the next read reports a broken connection
	if t, ok := c.Conn.(*tls.Conn); ok {
		err := t.HandshakeContext(ctx)
		if c.server.Handshook != nil {
			c.server.Handshook(t, err)
		}
		if err != nil {
			return nil
		}
		state := t.ConnectionState()
		c.tls = &state
		c.State.Change(connstate.Handshake, connstate.New, time.Now())
	}
	ctx = context.WithValue(ctx, http.LocalAddrContextKey, c.LocalAddr())
	return (&http.Request{RemoteAddr: c.RemoteAddr().String(), TLS: c.tls, Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1}).
		WithContext(c.server.context(ctx, c.Conn))
}

// loop serves requests. It returns true if the next request must be handed over to http.Server.
func (c *Conn) loop() bool {
	for {
		head, err := c.head()
		if err != nil {
			return false
		}
		if head == 0 || !c.parse(c.buf[c.from:c.from+head]) || !c.server.brief(&c.request) {
			c.State.Change(connstate.Serving, connstate.Headers, time.Now())
			return true
		}
		c.progress.since = time.Time{}
		c.from += head
		if c.left > int64(c.to-c.from) {
			c.setRead(c.server.ReadTimeout) // for the part of the body that has not arrived yet
		}
		if c.server.CancelsReads && c.request.Method == http.MethodGet && c.left == 0 && c.from == c.to {
			c.serveWatched()
		} else {
			c.server.handler.ServeHTTP(&c.answer, &c.request)
		}
		now := time.Now()
		again := c.answer.finish(now)
		if c.Account != nil {
			c.Account.Sent()
		}
		if !c.discardBody() || !again { // closing while the client is still sending could lose the response
			return false
		}
		c.State.Set(connstate.Idle, now)
		if c.server.ending.Load() && c.State.Retire() {
			return false
		}
		if idle := c.server.IdleTimeout; c.readUntil.Sub(now) < idle || !c.reused {
			c.readUntil, c.reused = after(now, idle+idle/4), true
			_ = c.SetReadDeadline(c.readUntil) // the next read reports a broken connection
		}
	}
}

var endOfHead = []byte("\r\n\r\n")

// head reads until a request's headers are buffered, and returns their length. It returns 0 if they exceed headBytes or
// have unusual syntax.
func (c *Conn) head() (int, error) {
	for {
		if i := bytes.Index(c.buf[c.from:c.to], endOfHead); i >= 0 {
			return i + len(endOfHead), c.enter(connstate.Serving, time.Time{})
		}
		c.from, c.to = 0, copy(c.buf, c.buf[c.from:c.to])
		if c.to == len(c.buf) || isOdd(c.buf[:c.to]) {
			return 0, c.enter(connstate.Serving, time.Time{})
		}
		if c.to > 0 {
			if err := c.startHeaderTimeout(); err != nil {
				return 0, err
			}
		}
		n, err := c.receive(c.buf[c.to:])
		if c.to += n; n == 0 && err != nil {
			return 0, err
		}
	}
}

// isOdd reports whether the terminating CRLF CRLF may never arrive. People and old clients end lines with a bare LF,
// and http.Server rejects a malformed request after its first line.
func isOdd(head []byte) bool {
	for i, b := range head {
		if b == '\n' && (i == 0 || head[i-1] != '\r') {
			return true
		}
	}
	line, _, ended := bytes.Cut(head, endOfHead[:2])
	return ended && !bytes.HasSuffix(line, []byte(" HTTP/1.1"))
}

// startHeaderTimeout switches from the idle timeout to the header timeout once the first bytes of a request have arrived.
func (c *Conn) startHeaderTimeout() error {
	if c.State.Phase() == connstate.Headers {
		return nil
	}
	if c.reused {
		c.setRead(c.server.ReadHeaderTimeout)
	}
	return c.enter(connstate.Headers, time.Now())
}

// after returns the deadline for timeout d, or no deadline if d is 0.
func after(now time.Time, d time.Duration) time.Time {
	if d == 0 {
		return time.Time{}
	}
	return now.Add(d)
}

// setRead sets the read deadline for the current request.
func (c *Conn) setRead(d time.Duration) {
	c.readUntil = time.Time{}
	_ = c.SetReadDeadline(after(time.Now(), d)) // the next read reports a broken connection
}

// enter starts a phase of a request. It returns errGone if the connection was retired first.
func (c *Conn) enter(phase connstate.Phase, since time.Time) error {
	if from := c.State.Phase(); from == connstate.Retired || !c.State.Change(from, phase, since) {
		return errGone
	}
	return nil
}

// discardBody discards the unread part of the body, and reports whether that succeeded.
func (c *Conn) discardBody() bool {
	if c.left == 0 {
		return true
	}
	c.setRead(c.server.ReadHeaderTimeout)
	_, err := io.Copy(io.Discard, (*body)(c))
	return err == nil
}

// body reads the body of the current request.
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
		n, err = (*Conn)(b).receive(p)
	}
	b.left -= int64(n)
	if err == io.EOF { //nolint:errorlint // a connection returns io.EOF unwrapped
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

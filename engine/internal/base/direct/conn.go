// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package direct

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"sync/atomic"
	"time"
)

const (
	// maxHead is the maximum size of a response's headers in bytes.
	maxHead = 1 << 20
	// maxBufferedBody is the size up to which a body is read before the response is returned. That frees the connection
	// regardless of what the caller does with the response.
	maxBufferedBody = 64 << 10
)

// conn is a connection that carries one request at a time.
type conn struct {
	net.Conn
	transport *Transport
	name      string // its key in the idle pool
	r         *bufio.Reader
	w         *bufio.Writer
	used      time.Time
	allowed   int64 // how many bytes the server may still send

	sent, received bool // whether any byte of the request was sent, and of the response received
	writeFailed    bool // a write failed
}

func newConn(raw net.Conn, t *Transport, name string) *conn {
	c := &conn{Conn: raw, transport: t, name: name}
	c.r, c.w = bufio.NewReader(c), bufio.NewWriter(c)
	return c
}

// Read implements io.Reader, for r.
func (c *conn) Read(p []byte) (int, error) {
	if c.allowed <= 0 {
		return 0, fmt.Errorf("the response headers exceed %d bytes", maxHead)
	}
	n, err := c.Conn.Read(p)
	c.allowed -= int64(n)
	c.received = c.received || n > 0
	return n, err
}

// Write implements io.Writer, for w.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	c.sent = c.sent || n > 0
	c.writeFailed = c.writeFailed || err != nil
	return n, err
}

// exchange sends a request and reads its response. After an error the connection is unusable.
func (c *conn) exchange(req *http.Request) (*http.Response, error) {
	c.sent, c.received = false, false
	ctx := req.Context()
	stop := func() bool { return true }
	if ctx.Done() != nil {
		stop = context.AfterFunc(ctx, func() { _ = c.SetDeadline(time.Unix(1, 0)) }) // unblocks pending I/O
	}
	resp, err := c.roundTrip(req)
	if err != nil {
		stop()
		return nil, err
	}
	if resp.ContentLength < 0 || resp.ContentLength > maxBufferedBody {
		resp.Body = &streamedBody{ReadCloser: resp.Body, conn: c, stop: stop, ctx: ctx, last: resp.Close}
		return resp, nil
	}
	whole := make([]byte, resp.ContentLength)
	if _, err := io.ReadFull(resp.Body, whole); err != nil {
		stop()
		return nil, fmt.Errorf("the response was truncated: %w", err)
	}
	resp.Body = io.NopCloser(bytes.NewReader(whole))
	c.release(stop() && !resp.Close && resp.StatusCode != http.StatusSwitchingProtocols)
	return resp, nil
}

func (c *conn) roundTrip(req *http.Request) (*http.Response, error) {
	err := req.Write(c.w)
	if err == nil {
		err = c.w.Flush()
	}
	c.allowed = maxHead
	if err != nil {
		if c.sent && c.writeFailed { // the server may have sent a reason, such as a TLS alert
			if _, why := c.r.Peek(1); why != nil {
				err = fmt.Errorf("%w: %w", err, why)
			}
		}
		return nil, err
	}
	for {
		resp, err := http.ReadResponse(c.r, req)
		if err != nil {
			if !c.received && (errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)) {
				err = errClosed
			}
			return nil, err
		}
		if resp.StatusCode < http.StatusOK && resp.StatusCode != http.StatusSwitchingProtocols {
			continue // informational response; the final one follows
		}
		c.allowed = math.MaxInt64
		return resp, nil
	}
}

// release returns the connection to the pool if it is reusable, and closes it otherwise.
func (c *conn) release(again bool) {
	if again && c.r.Buffered() == 0 {
		c.transport.put(c)
		return
	}
	_ = c.Close() // no response is pending
}

// streamedBody streams the body of a large response, and releases the connection at EOF.
type streamedBody struct {
	io.ReadCloser
	conn *conn
	ctx  context.Context //nolint:containedctx // the request's, which bounds its body too
	stop func() bool
	last bool // the server closes the connection

	closed atomic.Bool
	done   atomic.Bool // the connection was released; Close may run concurrently with Read
}

// Read implements io.Reader.
func (b *streamedBody) Read(p []byte) (int, error) {
	if b.closed.Load() {
		return 0, http.ErrBodyReadAfterClose
	}
	n, err := b.ReadCloser.Read(p)
	switch {
	case err == io.EOF: //nolint:errorlint // io.Reader returns it unwrapped
		if !b.done.Swap(true) {
			b.conn.release(b.stop() && !b.last)
		}
	case err != nil && b.ctx.Err() != nil:
		err = context.Cause(b.ctx)
	}
	return n, err
}

// Close implements io.Closer.
func (b *streamedBody) Close() error {
	b.closed.Store(true)
	if !b.done.Swap(true) {
		b.stop()
		b.conn.release(false)
	}
	return nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fastpath

import (
	"errors"
	"io"
	"os"
	"sync"
	"time"
)

// net/http cancels a request when it reads EOF, which a client that has only closed its sending side causes too. TCP does
// not tell the two apart. An EOF that directly follows a request is therefore delayed, long enough for an ordinary request to
// complete. It is not hidden, because an overloaded server also reads a request together with the EOF of a client that has
// given up.
const (
	halfCloseTime  = 100 * time.Millisecond // how long after a request an EOF may be a half-close
	halfCloseGrace = 500 * time.Millisecond // how long the request then continues
)

// watchClient is the read with which net/http detects a disconnect during a request.
func (c *Conn) watchClient(p []byte) (int, error) {
	start := time.Now()
	n, err := c.Conn.Read(p)
	if errors.Is(err, io.EOF) && time.Since(start) < halfCloseTime {
		select {
		case <-c.handled:
		case <-time.After(halfCloseGrace):
		}
	}
	return n, err
}

// serveWatched calls the handler, and watches for a disconnect once halfCloseGrace has passed, so a prompt request costs only a timer.
// The read buffer must have no unconsumed bytes.
func (c *Conn) serveWatched() {
	received := make(chan int, 1) // the start of a next request; never closed
	// The deadline for the request's headers must not end the read, and clearing it must not undo the interrupt.
	var beforeInterrupt sync.Once
	watcher := time.AfterFunc(halfCloseGrace, func() {
		beforeInterrupt.Do(func() { _ = c.SetReadDeadline(time.Time{}) }) // the read reports a broken connection
		n, err := c.Conn.Read(c.buf)
		if err != nil && !errors.Is(err, os.ErrDeadlineExceeded) {
			c.cancel()
		}
		received <- n
	})
	defer func() {
		if !watcher.Stop() {
			beforeInterrupt.Do(func() {})
			_ = c.answer.SetReadDeadline(time.Unix(1, 0)) // if it fails, so has the read
			c.from, c.to = 0, <-received
		}
	}()
	c.server.handler.ServeHTTP(&c.answer, &c.request)
}

// endGrace lets watchClient return, which net/http waits for after the handler.
func (c *Conn) endGrace() {
	select {
	case c.handled <- struct{}{}:
	default:
	}
}

// renewGrace undoes endGrace, between two requests.
func (c *Conn) renewGrace() {
	select {
	case <-c.handled:
	default:
	}
}

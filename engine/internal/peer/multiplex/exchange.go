// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"net/http"
	"os"
	"strconv"
	"time"
)

// heldBytes is how much of a response is held back, so that small writes share a frame.
const heldBytes = 4 << 10

// An exchange is a request at the server, and its http.ResponseWriter. A response with a Content-Length ends with its last byte,
// even if the handler has not returned.
type exchange struct {
	stream  *stream
	request *http.Request

	header  http.Header
	status  int
	length  int64 // the Content-Length when the status was set, or -1
	written int64
	held    []byte // not yet sent
	started bool   // the head was sent
	ended   bool   // so was the last frame

	readDeadline, writeDeadline *time.Timer // may be nil; guarded by conn.mu
}

// Header implements http.ResponseWriter.
func (x *exchange) Header() http.Header { return x.header }

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if x.status != 0 || status < http.StatusOK {
		return
	}
	x.status = status
	x.length = -1
	if declared := x.header["Content-Length"]; len(declared) > 0 {
		if n, err := strconv.ParseUint(declared[0], 10, 63); err == nil {
			x.length = int64(n)
		}
	}
	if !x.hasBody() {
		x.length = 0
	}
}

func (x *exchange) hasBody() bool {
	return x.request.Method != http.MethodHead && x.status != http.StatusNoContent && x.status != http.StatusNotModified
}

// Write implements http.ResponseWriter.
func (x *exchange) Write(p []byte) (int, error) {
	x.WriteHeader(http.StatusOK)
	size := int64(len(p))
	switch {
	case x.request.Method == http.MethodHead:
		return len(p), nil
	case !x.hasBody():
		return 0, http.ErrBodyNotAllowed
	case x.length >= 0 && x.written+size > x.length:
		return 0, http.ErrContentLength
	case len(x.held)+len(p) <= heldBytes:
		x.held = append(x.held, p...)
		x.written += size
		return len(p), nil
	}
	if len(x.held) > 0 {
		if err := x.FlushError(); err != nil {
			return 0, err
		}
	}
	x.written += size
	if err := x.send(p, x.written == x.length); err != nil {
		return 0, err
	}
	return len(p), nil
}

// FlushError is for http.ResponseController.
func (x *exchange) FlushError() error {
	x.WriteHeader(http.StatusOK)
	return x.sendHeld(x.written == x.length)
}

// complete ends the response of a handler that has returned. One that lacks some of its Content-Length is left to release.
func (x *exchange) complete() {
	x.WriteHeader(http.StatusOK)
	if x.length < 0 || x.written == x.length {
		_ = x.sendHeld(true) // an error has stopped the stream
	}
}

func (x *exchange) sendHeld(last bool) error {
	held := x.held
	x.held = nil
	return x.send(held, last)
}

// send sends a part of the body, after the head if that is still due.
func (x *exchange) send(p []byte, last bool) error {
	if x.ended || (x.started && len(p) == 0 && !last) {
		return nil
	}
	x.ended = last
	if x.started {
		return x.stream.send(nil, p, last)
	}
	x.started = true
	if _, typed := x.header["Content-Type"]; !typed && len(p) > 0 && x.header.Get("Content-Encoding") == "" {
		x.header.Set("Content-Type", http.DetectContentType(p))
	}
	h := head{status: x.status, length: x.length, header: x.header}
	if last {
		h.length = int64(len(p))
	}
	return x.stream.send(&h, p, last)
}

// release removes the stream, and resets it unless the response is complete.
func (x *exchange) release() {
	s := x.stream
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.finishLocked()
	s.removeLocked()
	x.setDeadlineLocked(&x.readDeadline, time.Time{}, nil)
	x.setDeadlineLocked(&x.writeDeadline, time.Time{}, nil)
}

// SetReadDeadline is for http.ResponseController. Once it has passed, no more of the body arrives. Any goroutine may call it.
func (x *exchange) SetReadDeadline(t time.Time) error {
	x.stream.conn.mu.Lock()
	defer x.stream.conn.mu.Unlock()
	x.setDeadlineLocked(&x.readDeadline, t, x.stream.endReadsLocked)
	return nil
}

// SetWriteDeadline is for http.ResponseController. Once it has passed, the stream is reset. Any goroutine may call it.
func (x *exchange) SetWriteDeadline(t time.Time) error {
	x.stream.conn.mu.Lock()
	defer x.stream.conn.mu.Unlock()
	x.setDeadlineLocked(&x.writeDeadline, t, x.stream.resetLocked)
	return nil
}

// setDeadlineLocked replaces a timer with one that calls expireLocked at a time, unless that is zero.
func (x *exchange) setDeadlineLocked(timer **time.Timer, at time.Time, expireLocked func(error)) {
	if *timer != nil {
		(*timer).Stop()
	}
	if at.IsZero() {
		return
	}
	*timer = time.AfterFunc(time.Until(at), func() {
		x.stream.conn.mu.Lock()
		defer x.stream.conn.mu.Unlock()
		expireLocked(os.ErrDeadlineExceeded)
	})
}

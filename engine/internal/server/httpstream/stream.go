// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package httpstream serves a request on a client node's multiplexed connection as if it had a connection of its own, with
// its own account and deadlines. Package frontend upgrades the connection, and tests the two together.
package httpstream

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/multiplex"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

const (
	// shortBytes is the size of the largest response that is held back until its length is known.
	shortBytes = 2 << 10
	// ResetTimeout is how long the reset of a stream may wait for a client node that reads nothing.
	ResetTimeout = 5 * time.Second
)

// longAgo is a deadline that takes effect immediately.
var longAgo = time.Unix(1, 0)

// A stream is the http.ResponseWriter of a request on a multiplexed connection. Handlers and package admission can treat it
// as a connection of its own, which a bare stream does not allow:
//
//   - "Connection: close" and an eviction affect no other request.
//   - A deadline fails only a read or write that is in progress, and can be extended after it has passed.
//   - The response is sent before the handler returns, so it is charged for as long as it waits for its reader.
type stream struct {
	w       http.ResponseWriter
	shared  *admission.Conn // the account of the connection
	cancel  context.CancelFunc
	status  int
	short   []byte // the body, until started
	started bool

	readBy, writeBy  atomic.Pointer[time.Time]
	sending, aborted atomic.Bool

	mu struct {
		sync.Mutex
		finished bool // w must no longer be used
	}
}

// Handler gives each request a stream and an account. The timeouts are as in http.Server, and must be positive.
func Handler(next http.Handler, readTimeout, writeTimeout time.Duration) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		s := &stream{w: w, shared: admission.ConnOf(ctx), cancel: cancel}
		defer s.finish()
		now := time.Now()
		s.readBy.Store(new(now.Add(readTimeout)))
		s.writeBy.Store(new(now.Add(writeTimeout)))
		account := s.shared.Stream(r, multiplex.Window, s.reset)
		defer account.Release()
		r = r.WithContext(admission.WithConn(ctx, account))
		r.Body = streamBody{r.Body, s}

		next.ServeHTTP(s, relay.AcceptProbe(r))

		if !s.started && r.Method != http.MethodHead && w.Header().Get("Content-Length") == "" {
			w.Header().Set("Content-Length", strconv.Itoa(len(s.short)))
		}
		if !account.MayRespond() || (s.FlushError() != nil && r.Method != http.MethodHead) { // its headers close the stream
			panic(http.ErrAbortHandler) // a return would mark the response as complete
		}
	})
}

func (s *stream) finish() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.finished = true
}

// interrupt fails the reads or the writes of the stream, depending on the setter. Any goroutine may call it.
func (s *stream) interrupt(setDeadline func(*http.ResponseController, time.Time) error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !s.mu.finished {
		_ = setDeadline(http.NewResponseController(s.w), longAgo) // always nil for a stream
	}
}

// reset aborts the stream without blocking. Any goroutine may call it.
func (s *stream) reset() {
	if s.aborted.Swap(true) {
		return
	}
	s.cancel()
	go s.interrupt((*http.ResponseController).SetWriteDeadline)
	if !s.sending.Load() {
		return
	}
	time.AfterFunc(ResetTimeout, func() {
		if s.sending.Load() { // nothing else would free its memory, which is no longer charged
			s.shared.Disconnect()
		}
	})
}

// expire calls fn at a deadline, unless that is zero or stop is called first.
func expire(deadline *time.Time, fn func()) (stop func() bool) {
	if deadline.IsZero() {
		return func() bool { return false }
	}
	return time.AfterFunc(time.Until(*deadline), fn).Stop
}

// send writes what was held back, and then p.
func (s *stream) send(p []byte, flush bool) (int, error) {
	s.sending.Store(true)
	defer s.sending.Store(false)
	if s.aborted.Load() {
		return 0, io.ErrClosedPipe
	}
	defer expire(s.writeBy.Load(), s.reset)()
	if !s.started {
		s.started = true
		s.w.Header().Del("Connection")
		s.w.Header()["Date"] = nil // the client node adds it
		s.w.WriteHeader(cmp.Or(s.status, http.StatusOK))
		_, _ = s.w.Write(s.short) // it fits the buffer, and is dropped if the status allows no body
		s.short = nil
	}
	if flush {
		return 0, http.NewResponseController(s.w).Flush()
	}
	return s.w.Write(p)
}

// Header implements http.ResponseWriter.
func (s *stream) Header() http.Header { return s.w.Header() }

// WriteHeader implements http.ResponseWriter.
func (s *stream) WriteHeader(status int) {
	if s.status == 0 && status >= http.StatusOK {
		s.status = status
	}
}

// Write implements http.ResponseWriter.
func (s *stream) Write(p []byte) (int, error) {
	s.WriteHeader(http.StatusOK)
	if s.started || len(s.short)+len(p) > shortBytes {
		return s.send(p, false)
	}
	s.short = append(s.short, p...)
	return len(p), nil
}

// FlushError is for http.ResponseController.
func (s *stream) FlushError() error {
	_, err := s.send(nil, true)
	return err
}

// SetReadDeadline is for http.ResponseController. It applies from the next read on.
func (s *stream) SetReadDeadline(t time.Time) error {
	s.readBy.Store(&t)
	return nil
}

// SetWriteDeadline is for http.ResponseController. It applies from the next write on.
func (s *stream) SetWriteDeadline(t time.Time) error {
	s.writeBy.Store(&t)
	return nil
}

// A streamBody applies the read deadline of a stream.
type streamBody struct {
	io.ReadCloser
	stream *stream
}

// Read implements io.Reader.
func (b streamBody) Read(p []byte) (int, error) {
	defer expire(b.stream.readBy.Load(), func() { b.stream.interrupt((*http.ResponseController).SetReadDeadline) })()
	return b.ReadCloser.Read(p)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package virtual

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

// stream is one direction of a connection.
type stream struct {
	f      *Network
	way    Way
	dialed Way           // from the machine that opened the connection
	wake   chan struct{} // capacity 1; never closed

	mu struct {
		sync.Mutex
		parts    []part
		err      error     // returned to both the reader and the writer
		closed   bool      // closed by the reader; further data is discarded
		muted    bool      // the writer's machine is down
		deadline time.Time // read deadline
	}
}

// part is the data of one Write, or the end of the stream.
type part struct {
	at      time.Time     // when it arrives
	bytes   []byte        // nil: the writer closed
	arrived bool          // the reader has consumed some of it
	timeout time.Duration // most recent retransmission timeout
}

func newStream(f *Network, w, dialed Way) *stream {
	return &stream{f: f, way: w, dialed: dialed, wake: make(chan struct{}, 1)}
}

func (s *stream) nudge() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *stream) fail(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.mu.err == nil {
		s.mu.err = err
	}
	s.nudge()
}

func (s *stream) mute() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.muted = true
}

// burst is how many bytes arrive together over a link of limited bandwidth.
const burst = 16 << 10

func (s *stream) send(b []byte) error {
	delay, perByte := s.f.speed(s.way)
	at := time.Now().Add(delay)
	unheard := s.f.blocked(s.dialed) != nil
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.err != nil:
		return s.mu.err
	case s.mu.muted, s.mu.closed && unheard:
		return nil
	case s.mu.closed:
		return syscall.EPIPE
	}
	if n := len(s.mu.parts); n > 0 && at.Before(s.mu.parts[n-1].at) {
		at = s.mu.parts[n-1].at
	}
	if len(s.mu.parts) == 0 { // otherwise the reader is waiting for an earlier part
		s.nudge()
	}
	for ; perByte > 0 && len(b) > burst; b = b[burst:] {
		at = at.Add(burst * perByte)
		s.mu.parts = append(s.mu.parts, part{at: at, bytes: b[:burst]})
	}
	s.mu.parts = append(s.mu.parts, part{at: at.Add(time.Duration(len(b)) * perByte), bytes: b})
	return nil
}

func (s *stream) read(b []byte) (int, error) {
	for {
		cut, largest := s.f.losses(s)
		n, wait, err := s.take(b, cut, largest)
		if n > 0 || err != nil {
			return n, err
		}
		if wait < 0 {
			<-s.wake
			continue
		}
		t := time.NewTimer(wait)
		select {
		case <-s.wake:
		case <-t.C:
		}
		t.Stop()
	}
}

// take copies the data that has arrived to b. If none has, it returns how long to wait, or -1 to wait indefinitely.
func (s *stream) take(b []byte, cut bool, largest int) (n int, wait time.Duration, err error) {
	now := time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mu.closed:
		return 0, 0, net.ErrClosed
	case s.mu.err != nil:
		return 0, 0, s.mu.err
	case !s.mu.deadline.IsZero() && !now.Before(s.mu.deadline):
		return 0, 0, os.ErrDeadlineExceeded
	}
	var next time.Time
	if len(s.mu.parts) > 0 && !cut {
		head := &s.mu.parts[0]
		if !head.arrived && !now.Before(head.at) && len(head.bytes) > largest {
			head.timeout = min(max(2*head.timeout, minRetransmission), maxRetransmission)
			head.at = now.Add(head.timeout)
		}
		if next = head.at; !now.Before(next) {
			head.arrived = true
			if head.bytes == nil {
				return 0, 0, io.EOF
			}
			n = copy(b, head.bytes)
			if head.bytes = head.bytes[n:]; len(head.bytes) == 0 {
				s.mu.parts = s.mu.parts[1:]
			}
			return n, 0, nil
		}
	}
	if d := s.mu.deadline; !d.IsZero() && (next.IsZero() || d.Before(next)) {
		next = d
	}
	if next.IsZero() {
		return 0, -1, nil
	}
	return 0, next.Sub(now), nil
}

// conn is one end of a connection.
type conn struct {
	in, out       *stream
	local, remote string
}

func (c *conn) Read(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	n, err := c.in.read(b)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &net.OpError{Op: "read", Net: "memory", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return n, err
}

func (c *conn) Write(b []byte) (int, error) {
	if len(b) == 0 {
		return 0, nil
	}
	if err := c.out.send(append([]byte(nil), b...)); err != nil {
		return 0, &net.OpError{Op: "write", Net: "memory", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
	}
	return len(b), nil
}

func (c *conn) Close() error {
	_ = c.out.send(nil) // the peer may have closed already
	c.in.mu.Lock()
	c.in.mu.closed = true
	c.in.mu.parts = nil
	c.in.mu.Unlock()
	c.in.nudge()
	c.in.f.mu.Lock()
	delete(c.in.f.streams, c.in)
	c.in.f.mu.Unlock()
	return nil
}

func (c *conn) LocalAddr() net.Addr  { return c.in.f.endpoint(c.local) }
func (c *conn) RemoteAddr() net.Addr { return c.in.f.endpoint(c.remote) }

func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.mu.Lock()
	c.in.mu.deadline = t
	c.in.mu.Unlock()
	c.in.nudge()
	return nil
}

// SetWriteDeadline does nothing, because Write never blocks.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

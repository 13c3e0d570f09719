// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lanes

import (
	"io"
	"net"
	"os"
	"sync"
	"time"
)

// lane is a connection over a trunk. One goroutine reads it at a time, as with
// a connection that carries HTTP.
type lane struct {
	trunk  *Trunk
	number uint32        // 0 before something was written; guarded by the trunk's lock
	signal chan struct{} // there is something for who reads; depth 1; never closed

	mu struct {
		sync.Mutex
		room     sync.Cond // of in, whose lock is this one
		in       []byte    // in[from:] is not read yet
		from     int
		err      error // that reading ends with
		closed   bool
		until    time.Time // for who reads
		writable time.Time // for who writes
		timer    *time.Timer
	}
}

func newLane(t *Trunk, number uint32) *lane {
	l := &lane{trunk: t, number: number, signal: make(chan struct{}, 1)}
	l.mu.room.L = &l.mu.Mutex
	return l
}

// Read implements net.Conn.
func (l *lane) Read(p []byte) (int, error) {
	for {
		if n, err := l.got(p); n > 0 || err != nil {
			return n, err
		}
		<-l.signal
	}
}

func (l *lane) got(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return 0, net.ErrClosed
	case past(l.mu.until):
		return 0, os.ErrDeadlineExceeded
	case l.mu.from < len(l.mu.in):
		n := copy(p, l.mu.in[l.mu.from:])
		if l.mu.from += n; l.mu.from == len(l.mu.in) {
			l.mu.in, l.mu.from = l.mu.in[:0], 0
			if cap(l.mu.in) > pieceBytes {
				l.mu.in = nil
			}
			l.mu.room.Signal()
		}
		return n, nil
	}
	return 0, l.mu.err
}

func past(t time.Time) bool { return !t.IsZero() && !time.Now().Before(t) }

// take gets what has come. A lane that has ended is nil, and needs nothing.
func (l *lane) take(b []byte) {
	if l == nil {
		return
	}
	l.mu.Lock()
	for len(l.mu.in) > inBytes && !l.mu.closed {
		l.mu.room.Wait()
	}
	if !l.mu.closed {
		l.mu.in = append(l.mu.in, b...)
	}
	l.mu.Unlock()
	l.kick()
}

// end ends reading after what has come.
func (l *lane) end(err error) {
	if l == nil {
		return
	}
	l.mu.Lock()
	l.mu.err = err
	l.mu.Unlock()
	l.kick()
}

func (l *lane) kick() {
	select {
	case l.signal <- struct{}{}:
	default:
	}
}

// Write implements net.Conn. It returns before what was written has left.
func (l *lane) Write(p []byte) (int, error) {
	for n := 0; n < len(p); {
		if err := l.late(); err != nil {
			return n, err
		}
		piece := p[n:min(len(p), n+pieceBytes)]
		if err := l.trunk.put(l, piece); err != nil {
			return n, err
		}
		n += len(piece)
	}
	return len(p), nil
}

// late tells why the lane cannot be written to any more.
func (l *lane) late() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mu.closed:
		return net.ErrClosed
	case l.mu.err != nil: // nobody would read it
		return io.ErrClosedPipe
	case past(l.mu.writable):
		return os.ErrDeadlineExceeded
	}
	return nil
}

// Close implements net.Conn.
func (l *lane) Close() error {
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return net.ErrClosed
	}
	l.mu.closed = true
	l.mu.in = nil
	if l.mu.timer != nil {
		l.mu.timer.Stop()
	}
	l.mu.room.Signal()
	l.mu.Unlock()
	l.kick()
	l.trunk.close(l)
	return nil
}

// LocalAddr implements net.Conn.
func (l *lane) LocalAddr() net.Addr { return l.trunk.conn.LocalAddr() }

// RemoteAddr implements net.Conn.
func (l *lane) RemoteAddr() net.Addr { return l.trunk.conn.RemoteAddr() }

// SetDeadline implements net.Conn.
func (l *lane) SetDeadline(t time.Time) error {
	_ = l.SetWriteDeadline(t) // never fails
	return l.SetReadDeadline(t)
}

// SetWriteDeadline implements net.Conn. Who waits for room notices only one
// that has passed when it is set: the trunk's own bounds the wait.
func (l *lane) SetWriteDeadline(t time.Time) error {
	l.mu.Lock()
	l.mu.writable = t
	l.mu.Unlock()
	if past(t) {
		l.trunk.mu.Lock()
		l.trunk.mu.room.Broadcast()
		l.trunk.mu.Unlock()
	}
	return nil
}

// SetReadDeadline implements net.Conn.
func (l *lane) SetReadDeadline(t time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.until = t
	if l.mu.timer != nil {
		l.mu.timer.Stop()
		l.mu.timer = nil
	}
	switch {
	case t.IsZero() || l.mu.closed:
	case past(t):
		l.kick()
	default:
		l.mu.timer = time.AfterFunc(time.Until(t), l.kick)
	}
	return nil
}

// Stands tells whether the lane may be used for another request: the other end
// has neither ended it nor sent what nobody asked for.
func (l *lane) Stands() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.err == nil && !l.mu.closed && len(l.mu.in) == 0
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

const (
	// writeTimeout is how long a peer may leave writeStep bytes unread: a long
	// frame on a slow network takes its time.
	writeTimeout = 5 * time.Second
	writeStep    = 256 << 10
)

// outbox gathers items into frames while the frame before is being written.
// Whoever finds it idle writes, so that a lone request costs no change of
// goroutine; what came meanwhile is left to the flusher.
//
// What is long has a frame of its own, made when its turn comes. Short items do
// not wait for more than one of those.
type outbox struct {
	conn net.Conn
	wake chan struct{} // put → flush; depth 1; never closed

	mu struct {
		sync.Mutex
		frames   [][]byte // begun, oldest first; only the last one grows
		long     []appender
		longNext bool   // a short frame went last
		spare    []byte // a frame's memory to use again
		bytes    int    // of frames
		writing  bool
		err      error
	}
}

// appender appends an item to a frame.
type appender func(b []byte) []byte

func newOutbox(conn net.Conn) *outbox {
	return &outbox{conn: conn, wake: make(chan struct{}, 1)}
}

// put adds a request. With direct, it writes the frame itself if nobody else is
// writing; a goroutine that must not wait for a peer says no. The error is
// ErrBusy where too much waits, or that of the connection, sticky.
func (o *outbox) put(direct bool, add appender) error {
	o.mu.Lock()
	if o.mu.err == nil && o.mu.bytes > contract.MaxQueuedBytes {
		o.mu.Unlock()
		return contract.ErrBusy
	}
	o.addLocked(add)
	return o.sendLocked(direct)
}

// answer adds an answer. It never blocks, and no answer is refused: whoever
// asked would wait for it in vain. There are as many as there are requests, which
// are bounded where they are made. An error is the connection's: the peer asks
// again on another one.
func (o *outbox) answer(add appender) {
	o.mu.Lock()
	o.addLocked(add)
	_ = o.sendLocked(false)
}

// answerLong is answer for one that others should not wait for. It is put into
// bytes when its turn comes, so that only one of them is in memory.
func (o *outbox) answerLong(add appender) {
	o.mu.Lock()
	if o.mu.err == nil {
		o.mu.long = append(o.mu.long, add)
	}
	_ = o.sendLocked(false)
}

// addLocked adds an item to the last frame.
func (o *outbox) addLocked(add appender) {
	if o.mu.err != nil {
		return
	}
	n := len(o.mu.frames)
	if n == 0 || len(o.mu.frames[n-1]) >= peernet.SoftFrameBytes {
		o.mu.frames = append(o.mu.frames, peernet.BeginFrame(o.mu.spare[:0]))
		o.mu.spare = nil
		n++
	}
	f := o.mu.frames[n-1]
	before := len(f)
	f = add(f)
	o.mu.frames[n-1] = f
	o.mu.bytes += len(f) - before
}

// sendLocked sees to it that somebody writes what was added. It unlocks.
func (o *outbox) sendLocked(direct bool) error {
	if o.mu.err != nil || o.mu.writing {
		defer o.mu.Unlock()
		return o.mu.err // who writes looks again, or wakes the flusher
	}
	o.mu.writing = true
	o.mu.Unlock()
	if !direct {
		o.kick()
		return nil
	}
	// Let those who are about to put something do so first: under load one
	// system call then carries many requests.
	runtime.Gosched()
	return o.writeOnce()
}

// writeOnce writes one frame and hands over to the flusher if there are more.
func (o *outbox) writeOnce() error {
	f, ok := o.take()
	if !ok {
		return nil
	}
	err := o.write(f)
	if err == nil {
		o.mu.Lock()
		more := len(o.mu.frames)+len(o.mu.long) > 0
		o.mu.writing = more
		o.mu.Unlock()
		if more {
			o.kick()
		}
	}
	return err
}

// flush writes frames when woken, until the connection fails or stop is closed.
func (o *outbox) flush(stop <-chan struct{}) error {
	for {
		select {
		case <-o.wake:
		case <-stop:
			return net.ErrClosed
		}
		runtime.Gosched()
		for {
			f, ok := o.take()
			if !ok {
				break
			}
			if err := o.write(f); err != nil {
				return err
			}
		}
	}
}

// take removes the frame whose turn it is. Where there is none, nobody writes
// any more.
func (o *outbox) take() ([]byte, bool) {
	o.mu.Lock()
	if o.mu.err != nil || len(o.mu.frames)+len(o.mu.long) == 0 {
		o.mu.writing = false
		o.mu.Unlock()
		return nil, false
	}
	if len(o.mu.long) > 0 && (o.mu.longNext || len(o.mu.frames) == 0) {
		var add appender
		add, o.mu.long = shift(o.mu.long)
		spare := o.mu.spare
		o.mu.spare, o.mu.longNext = nil, false
		o.mu.Unlock()
		return add(peernet.BeginFrame(spare[:0])), true // nobody waits for the lock meanwhile
	}
	defer o.mu.Unlock()
	var f []byte
	f, o.mu.frames = shift(o.mu.frames)
	o.mu.bytes -= len(f) - peernet.FrameHeader
	o.mu.longNext = true
	return f, true
}

// shift takes the first element off, and the memory with the last one.
func shift[T any](s []T) (T, []T) {
	var zero T
	first := s[0]
	s[0] = zero
	if s = s[1:]; len(s) == 0 {
		s = nil
	}
	return first, s
}

// write writes a frame. The caller has set writing.
func (o *outbox) write(f []byte) error {
	peernet.SealFrame(f)
	var err error
	for rest := f; len(rest) > 0 && err == nil; {
		step := rest[:min(len(rest), writeStep)]
		rest = rest[len(step):]
		if err = o.conn.SetWriteDeadline(time.Now().Add(writeTimeout)); err == nil {
			_, err = o.conn.Write(step)
		}
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	if err != nil {
		o.failLocked(err)
		return err
	}
	if cap(f) <= 2*peernet.SoftFrameBytes && cap(f) > cap(o.mu.spare) {
		o.mu.spare = f[:0]
	}
	return nil
}

// fail makes every later put return err. What was not written is dropped.
func (o *outbox) fail(err error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.failLocked(err)
}

func (o *outbox) failLocked(err error) {
	if o.mu.err == nil {
		o.mu.err = err
	}
	o.mu.frames, o.mu.long, o.mu.bytes = nil, nil, 0
}

func (o *outbox) kick() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"net"
	"runtime"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

const (
	// writeTimeout is how long a peer may leave writeStep bytes unread. It applies per step, because a large frame on a
	// slow network takes longer.
	writeTimeout = 5 * time.Second
	writeStep    = 256 << 10
)

// outbox batches items into a frame while the previous frame is being written. A sender that finds it idle writes directly,
// so a single request needs no goroutine switch. Items that arrive meanwhile are left to the flusher.
//
// A long item gets its own frame, which is encoded when its turn comes. Short items wait for at most one such frame.
type outbox struct {
	conn net.Conn
	wake chan struct{} // put → flush; depth 1; never closed

	mu struct {
		sync.Mutex
		frames   [][]byte // unsealed, oldest first; only the last one grows
		long     []appender
		longNext bool   // the last frame was a short one, so a long item goes next
		spare    []byte // a frame's buffer for reuse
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

// A sendMode says who writes an item if no write is in progress.
type sendMode int

const (
	// byFlusher is for a goroutine that must not wait for the peer.
	byFlusher sendMode = iota
	// directly makes the sender write the frame.
	directly
	// afterYield is like directly, but lets other senders add their items first. Under load, one system call then carries many
	// requests. A single sender would only wake an idle thread.
	afterYield
)

// put adds a request. It returns contract.ErrBusy if the queue is full, or the connection's first error.
func (o *outbox) put(mode sendMode, add appender) error {
	o.mu.Lock()
	if o.mu.err == nil && o.mu.bytes > contract.MaxQueuedBytes {
		o.mu.Unlock()
		return contract.ErrBusy
	}
	o.addLocked(add)
	return o.sendLocked(mode)
}

// putReply adds a reply and never blocks. It refuses none, because the caller would wait in vain; the peer limits its
// requests, and with them the replies. After a connection error, the peer retries on a new connection.
func (o *outbox) putReply(add appender) {
	o.mu.Lock()
	o.addLocked(add)
	_ = o.sendLocked(byFlusher)
}

// putLongReply is putReply for a reply that must not delay others. It is encoded when its turn comes, so only one is in
// memory at a time.
func (o *outbox) putLongReply(add appender) {
	o.mu.Lock()
	if o.mu.err == nil {
		o.mu.long = append(o.mu.long, add)
	}
	_ = o.sendLocked(byFlusher)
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

// sendLocked ensures that the added items get written. It unlocks o.mu.
func (o *outbox) sendLocked(mode sendMode) error {
	if o.mu.err != nil || o.mu.writing {
		defer o.mu.Unlock()
		return o.mu.err // the current writer checks again, or wakes the flusher
	}
	o.mu.writing = true
	o.mu.Unlock()
	if mode == byFlusher {
		o.kick()
		return nil
	}
	if mode == afterYield {
		runtime.Gosched()
	}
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

// take removes and returns the next frame. If the queue is empty, it clears writing.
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
		return add(peernet.BeginFrame(spare[:0])), true // encoded outside the lock
	}
	defer o.mu.Unlock()
	var f []byte
	f, o.mu.frames = shift(o.mu.frames)
	o.mu.bytes -= len(f) - peernet.FrameHeader
	o.mu.longNext = true
	return f, true
}

// shift removes the first element, and releases the backing array with the last one.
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

// fail makes every later put return err, and drops what has not been written.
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

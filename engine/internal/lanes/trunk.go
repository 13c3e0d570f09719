// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package lanes

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"
)

const (
	frameHeader = 8
	// pieceBytes is the longest frame: what is longer takes turns with other lanes.
	pieceBytes = 64 << 10
	// outBytes is how much may wait to be written before those who write wait.
	outBytes = 1 << 20
	// inBytes is how much of a lane may wait to be read before all lanes wait.
	inBytes = 1 << 20
	// writeTimeout is how long the other end may leave unread what was written.
	writeTimeout = 30 * time.Second
)

// Errors of a trunk.
var (
	// ErrFull is returned by Open where no further lane may be opened.
	ErrFull  = errors.New("the connection takes no further lane")
	errFrame = errors.New("a damaged frame")
)

// Trunk is a connection that lanes share.
//
// Goroutines: Run's, which reads, and one that it starts, which writes.
type Trunk struct {
	conn   net.Conn
	most   int            // lanes
	accept func(net.Conn) // nil where this end opens them
	wake   chan struct{}  // put → write; depth 1; never closed
	heard  atomic.Uint64

	mu struct {
		sync.Mutex
		room    sync.Cond // of out, whose lock is this one
		lanes   map[uint32]*lane
		unsent  int    // lanes that were opened and have no number yet
		last    uint32 // number of the newest lane
		out     []byte // frames that wait to be written
		spare   []byte // memory to use again
		leaving bool
		err     error
	}
}

// New returns the trunk over a connection that both ends have agreed to use as
// one, for at most so many lanes. accept gets those that the other end opens, and
// must not block; nil where this end does. The owner calls Run.
func New(conn net.Conn, most int, accept func(net.Conn)) *Trunk {
	t := &Trunk{conn: conn, most: most, accept: accept, wake: make(chan struct{}, 1)}
	t.mu.room.L = &t.mu.Mutex
	t.mu.lanes = make(map[uint32]*lane)
	return t
}

// Open opens a lane. The other end knows of it with the first write.
func (t *Trunk) Open() (net.Conn, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.leaving || t.mu.err != nil || len(t.mu.lanes)+t.mu.unsent >= t.most {
		return nil, ErrFull
	}
	t.mu.unsent++
	return newLane(t, 0), nil
}

// Leave has the trunk open no further lane, and end with the last one.
func (t *Trunk) Leave() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.leaving = true
	t.kick()
}

// Heard counts what has come from the other end: where it stays the same, the
// connection may be dead.
func (t *Trunk) Heard() uint64 { return t.heard.Load() }

// Run hands the lanes what comes, until the connection ends. r has what was read
// of it before, and the connection after that.
func (t *Trunk) Run(r io.Reader) error {
	done := make(chan struct{}) // closed when nothing comes any more
	var wg sync.WaitGroup
	wg.Go(func() { t.write(done) })
	err := t.read(bufio.NewReaderSize(r, pieceBytes))
	close(done)
	t.mu.Lock()
	t.failLocked(err)
	err = t.mu.err // that of a write came first
	lanes := t.mu.lanes
	t.mu.lanes = nil
	t.mu.Unlock()
	for _, l := range lanes {
		l.end(err)
	}
	wg.Wait()
	return err
}

func (t *Trunk) read(r *bufio.Reader) error {
	for {
		head, err := r.Peek(frameHeader)
		if err != nil {
			return err
		}
		number, left := binary.LittleEndian.Uint32(head), int(binary.LittleEndian.Uint32(head[4:]))
		if left > pieceBytes {
			return fmt.Errorf("%w: it claims %d bytes", errFrame, left)
		}
		_, _ = r.Discard(frameHeader) // it was there
		t.heard.Add(1)
		if left == 0 {
			t.remove(number).end(io.EOF)
			continue
		}
		l, err := t.find(number)
		if err != nil {
			return err
		}
		for left > 0 {
			b, err := r.Peek(min(left, max(r.Buffered(), 1)))
			if err != nil {
				return err
			}
			l.take(b)
			left -= len(b)
			_, _ = r.Discard(len(b)) // it was there
		}
	}
}

// find finds the lane of a frame, or begins it. It is nil where it has ended.
func (t *Trunk) find(number uint32) (*lane, error) {
	t.mu.Lock()
	l := t.mu.lanes[number]
	if l != nil || number <= t.mu.last {
		t.mu.Unlock()
		return l, nil
	}
	if t.accept == nil || number != t.mu.last+1 || len(t.mu.lanes) >= t.most {
		t.mu.Unlock()
		return nil, fmt.Errorf("%w: lane %d may not begin here", errFrame, number)
	}
	l = newLane(t, number)
	t.mu.last = number
	t.mu.lanes[number] = l
	t.mu.Unlock()
	t.accept(l)
	return l, nil
}

func (t *Trunk) remove(number uint32) *lane {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.mu.lanes[number]
	delete(t.mu.lanes, number)
	if t.mu.leaving {
		t.kick()
	}
	return l
}

// put has a piece of a lane written.
func (t *Trunk) put(l *lane, piece []byte) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.mu.out) > outBytes && t.mu.err == nil {
		if err := l.late(); err != nil {
			return err
		}
		t.mu.room.Wait()
	}
	if t.mu.err != nil {
		return t.mu.err
	}
	if l.number == 0 { // here, so that lanes begin in the order of their numbers
		if err := l.late(); err != nil { // closed since Write looked: it has given its place back
			return err
		}
		t.mu.last++
		t.mu.unsent--
		l.number = t.mu.last
		t.mu.lanes[l.number] = l
	}
	t.frameLocked(l, piece)
	return nil
}

// frameLocked has a frame written; an empty one ends its lane.
func (t *Trunk) frameLocked(l *lane, piece []byte) {
	if t.mu.out == nil {
		t.mu.out, t.mu.spare = t.mu.spare, nil
	}
	t.mu.out = binary.LittleEndian.AppendUint32(t.mu.out, l.number)
	t.mu.out = binary.LittleEndian.AppendUint32(t.mu.out, uint32(len(piece)))
	t.mu.out = append(t.mu.out, piece...)
	t.kick()
}

func (t *Trunk) kick() {
	select {
	case t.wake <- struct{}{}:
	default:
	}
}

// write writes what lanes have put, and closes the connection in the end.
func (t *Trunk) write(done <-chan struct{}) {
	defer func() { _ = t.conn.Close() }() // Run has the error
	for {
		select {
		case <-t.wake:
		case <-done:
			return
		}
		// Those who are about to write do so first: one system call carries it all.
		runtime.Gosched()
		for {
			out, more := t.take()
			if !more {
				return
			}
			if len(out) == 0 {
				break
			}
			err := t.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
			if err == nil {
				_, err = t.conn.Write(out)
			}
			if err != nil {
				t.mu.Lock()
				t.failLocked(err)
				t.mu.Unlock()
				return
			}
			if cap(out) <= 2*pieceBytes {
				t.mu.Lock()
				t.mu.spare = out[:0]
				t.mu.Unlock()
			}
		}
	}
}

// take is what waits to be written; more is false where nothing will come.
func (t *Trunk) take() (out []byte, more bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	out, t.mu.out = t.mu.out, nil
	t.mu.room.Broadcast()
	return out, t.mu.err == nil && (len(out) > 0 || !t.mu.leaving || len(t.mu.lanes)+t.mu.unsent > 0)
}

func (t *Trunk) failLocked(err error) {
	if t.mu.err == nil {
		t.mu.err = err
	}
	t.mu.room.Broadcast()
}

// close ends a lane, and tells the other end where that has not ended it.
func (t *Trunk) close(l *lane) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.room.Broadcast() // who writes to it may wait
	switch {
	case l.number == 0: // opened, and never written to
		t.mu.unsent--
		t.kick()
	case t.mu.lanes[l.number] != nil:
		// Both under one lock: the other end has to hear of it before another lane takes the place.
		delete(t.mu.lanes, l.number)
		t.frameLocked(l, nil)
	}
}

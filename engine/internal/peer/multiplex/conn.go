// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"bufio"
	"container/list"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"
)

const (
	// queueBytes is the length of the queue from which heads and data wait for their turn.
	queueBytes = 16 << 10
	// shortQueueBytes applies instead to frames of up to heldBytes, which may overtake those that wait.
	shortQueueBytes = 56 << 10
	// maxQueueBytes limits the other frames, which never wait. It allows for all that MaxStreams streams can cause.
	maxQueueBytes = 2 << 20
	// stuckAfter is how long the other end may take to accept one write.
	stuckAfter = time.Minute
	// readBytes is the size of the reader's buffer.
	readBytes = 4 << 10
)

var (
	errLost   = errors.New("the connection was lost")
	errUnused = errors.New("the connection was closed because it was not used")
	errUnread = errors.New("the other node does not read from the connection")
)

// A conn is what both ends of a connection have in common.
type conn struct {
	socket net.Conn
	// direct lets a sender write an idle connection itself, which saves waking the writer. It then cannot be canceled.
	direct bool
	closed chan struct{} // closed after the socket

	mu       sync.Mutex // guards the remaining fields, and the streams
	err      error      // why the connection has failed
	streams  map[uint64]*stream
	reserved int  // streams that are about to be opened
	closing  bool // the server has asked for no further streams

	queue   *buffer   // frames that are to be written; nil if there are none
	writing bool      // the previous queue is being written
	queued  sync.Cond // wakes the writer
	turns   list.List // the streams that wait for space in the queue, in order

	idleTimeout time.Duration
	idle        *time.Timer
}

func newConn(socket net.Conn, idleTimeout time.Duration) *conn {
	c := &conn{socket: socket, closed: make(chan struct{}), streams: map[uint64]*stream{}, idleTimeout: idleTimeout}
	c.queued.L = &c.mu
	c.idle = time.AfterFunc(idleTimeout, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.inUseLocked() == 0 {
			c.failLocked(errUnused)
		}
	})
	return c
}

// run passes the frames that arrive to use. It returns when the connection has failed and is closed.
func (c *conn) run(use func(frame) error) {
	var writer sync.WaitGroup
	writer.Go(c.write)
	c.fail(readFrames(bufio.NewReaderSize(c.socket, readBytes), use))
	<-c.closed
	writer.Wait()
}

func (c *conn) fail(cause error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failLocked(cause)
}

// failLocked aborts all streams, and closes the socket without waiting for that. The first cause stands.
func (c *conn) failLocked(cause error) {
	if c.err != nil {
		return
	}
	c.err = fmt.Errorf("%w: %v", errLost, cause) //nolint:errorlint // a wrapped io.EOF would pass for the end of a body
	c.queue = nil
	c.idle.Stop()
	c.queued.Signal()
	for _, s := range c.streams {
		s.stopLocked(c.err)
	}
	go func() { // TLS may block
		defer close(c.closed)
		_ = c.socket.Close() // it has already failed
	}()
}

func (c *conn) inUseLocked() int { return len(c.streams) + c.reserved }

// noteIdleLocked starts the idle timeout if the connection is no longer in use.
func (c *conn) noteIdleLocked() {
	if c.err == nil && c.inUseLocked() == 0 {
		c.idle.Reset(c.idleTimeout)
	}
}

// beginClosingLocked closes the connection once it has been unused for a time.
func (c *conn) beginClosingLocked(linger time.Duration) {
	c.closing = true
	c.idleTimeout = linger
	c.noteIdleLocked()
}

// receiveLocked applies a frame that continues a stream.
func (c *conn) receiveLocked(f frame) error {
	s := c.streams[f.stream]
	switch {
	case f.kind != kindData && f.kind != kindCredit && f.kind != kindReset:
		return fmt.Errorf("%w: a frame has the kind %d", errProtocol, f.kind)
	case f.kind == kindCredit && len(f.payload) != 4:
		return fmt.Errorf("%w: a credit has %d bytes", errProtocol, len(f.payload))
	case s == nil:
	case f.kind == kindData:
		s.receiveLocked(f.payload, f.last)
	case f.kind == kindCredit:
		s.credit = int(min(int64(s.credit)+int64(binary.LittleEndian.Uint32(f.payload)), Window))
		s.changed.Broadcast()
	default:
		s.stopLocked(errReset)
	}
	return nil
}

// postLocked sends a short frame without waiting.
func (c *conn) postLocked(f frame) {
	c.enqueueLocked(f, nil)
	c.queued.Signal()
}

// enqueueLocked adds a frame to the queue. The caller must see to it that the queue is written.
func (c *conn) enqueueLocked(f frame, rest []byte) {
	if c.err != nil {
		return
	}
	if c.queue == nil {
		c.queue = newBuffer()
	}
	c.queue.bytes = f.appendTo(c.queue.bytes, rest)
	if len(c.queue.bytes) > maxQueueBytes {
		c.failLocked(errUnread)
	}
}

// dispatchLocked has the queue written. It may unlock c.mu meanwhile.
func (c *conn) dispatchLocked() {
	if c.direct && c.queue != nil && !c.writing {
		c.flushLocked()
	}
	if c.queue != nil {
		c.queued.Signal()
	}
}

// write is the writer.
func (c *conn) write() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for c.err == nil {
		if c.queue == nil || c.writing {
			c.queued.Wait()
			continue
		}
		c.flushLocked()
	}
}

// flushLocked writes the queue. It unlocks c.mu meanwhile, so that the next queue can fill.
func (c *conn) flushLocked() {
	batch := c.queue
	c.queue = nil
	c.writing = true
	c.offerTurnLocked()
	c.mu.Unlock()
	_ = c.socket.SetWriteDeadline(time.Now().Add(stuckAfter)) // the write reports a broken connection
	_, err := c.socket.Write(batch.bytes)
	batch.recycle()
	c.mu.Lock()
	c.writing = false
	if err != nil {
		c.failLocked(err)
	}
}

func (c *conn) queuedLocked() int {
	if c.queue == nil {
		return 0
	}
	return len(c.queue.bytes)
}

// awaitTurnLocked returns when a stream may add one frame of up to size bytes to the queue, or can no longer send.
func (c *conn) awaitTurnLocked(s *stream, size int) {
	switch {
	case size == 0: // the bare end of a response follows its handler, so no deadline would limit its wait
		return
	case size <= heldBytes && c.queuedLocked() < shortQueueBytes, c.turns.Len() == 0 && c.queuedLocked() < queueBytes:
		return
	}
	place := c.turns.PushBack(&s.changed)
	for s.sendErr == nil && (c.turns.Front() != place || c.queuedLocked() >= queueBytes) {
		s.changed.Wait()
	}
	c.turns.Remove(place)
	c.offerTurnLocked()
}

// offerTurnLocked wakes the stream that has waited longest.
func (c *conn) offerTurnLocked() {
	if first := c.turns.Front(); first != nil {
		first.Value.(*sync.Cond).Broadcast() //nolint:forcetypeassert // the list holds only this type
	}
}

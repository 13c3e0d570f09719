// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package multiplex

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
)

var (
	errReset     = errors.New("the other node has aborted the request")
	errEnded     = errors.New("the request has ended")
	errLength    = errors.New("the body does not have its declared length")
	errLargeHead = fmt.Errorf("the headers exceed %d bytes", MaxHeadBytes)
)

// A stream is one request and its response, at either end. It is guarded by conn.mu. One goroutine may read while another sends.
type stream struct {
	conn    *conn
	id      uint64
	changed sync.Cond

	stopped bool   // the other end needs no further frame
	onStop  func() // called once, with conn.mu held

	response *head // at the client, once it has arrived

	// Invariant: the chunks, room and owed add up to Window, until readErr is set.
	chunks  [][]byte // arrived and unread
	room    int      // how much the other end may still send
	owed    int      // read, and not yet returned as credit
	missing int64    // of the declared length; negative without one
	readErr error    // follows the chunks; io.EOF if the body is complete

	credit   int // how much this end may still send
	sentLast bool
	sendErr  error
}

// openLocked adds a stream. The caller must set onStop before it unlocks c.mu.
func (c *conn) openLocked(id uint64) *stream {
	s := &stream{conn: c, id: id, room: Window, credit: Window, missing: -1}
	s.changed.L = &c.mu
	c.streams[id] = s
	return s
}

// removeLocked reverses openLocked.
func (s *stream) removeLocked() {
	delete(s.conn.streams, s.id)
	s.conn.noteIdleLocked()
}

// stopLocked fails all further sends, and the reads beyond what has arrived.
func (s *stream) stopLocked(err error) {
	if s.stopped {
		return
	}
	s.stopped = true
	s.sendErr = err
	s.endReadsLocked(err)
	s.onStop()
}

// resetLocked stops the stream at both ends.
func (s *stream) resetLocked(err error) {
	if !s.stopped {
		s.conn.postLocked(frame{kind: kindReset, stream: s.id})
		s.stopLocked(err)
	}
}

func (s *stream) reset(err error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	s.resetLocked(err)
}

// finishLocked stops a stream whose response is over. Unless this end has sent all of its body, the other is told.
func (s *stream) finishLocked() {
	if s.sentLast {
		s.stopLocked(errEnded)
	} else {
		s.resetLocked(errEnded)
	}
}

func (s *stream) endReadsLocked(err error) {
	if s.readErr == nil {
		s.readErr = err
	}
	s.changed.Broadcast()
}

// receiveLocked copies a part of the body that has arrived.
func (s *stream) receiveLocked(p []byte, last bool) {
	size := int64(len(p))
	switch {
	case s.readErr != nil:
		return
	case len(p) > s.room:
		s.resetLocked(fmt.Errorf("%w: a body exceeds its window", errProtocol))
		return
	case s.missing >= 0 && (size > s.missing || (last && size < s.missing)):
		s.resetLocked(errLength)
		return
	case s.missing >= 0:
		s.missing -= size
	}
	s.room -= len(p)
	// Small parts are joined, because each chunk has an overhead.
	if n := len(s.chunks); n > 0 && len(s.chunks[n-1])+len(p) <= chunkBytes {
		s.chunks[n-1] = append(s.chunks[n-1], p...)
	} else if len(p) > 0 {
		s.chunks = append(s.chunks, slices.Clone(p))
	}
	if last {
		s.readErr = io.EOF
	}
	s.changed.Broadcast()
}

// Read implements io.Reader for the body that arrives.
func (s *stream) Read(p []byte) (int, error) {
	s.conn.mu.Lock()
	defer s.conn.mu.Unlock()
	for len(s.chunks) == 0 && s.readErr == nil {
		s.changed.Wait()
	}
	if len(s.chunks) == 0 {
		return 0, s.readErr
	}
	n := copy(p, s.chunks[0])
	s.chunks[0] = s.chunks[0][n:]
	if len(s.chunks[0]) == 0 {
		s.chunks = slices.Delete(s.chunks, 0, 1)
	}
	s.owed += n
	if s.owed >= chunkBytes && s.readErr == nil {
		s.conn.postLocked(frame{kind: kindCredit, stream: s.id, payload: binary.LittleEndian.AppendUint32(nil, uint32(s.owed))})
		s.room += s.owed
		s.owed = 0
	}
	return n, nil
}

// send sends a head, unless that is nil, and a part of the body. It returns when all of it is in the connection's queue.
func (s *stream) send(h *head, p []byte, last bool) error {
	f := frame{kind: kindData, stream: s.id}
	if h != nil {
		encoded := newBuffer()
		defer encoded.recycle()
		encoded.bytes = h.appendTo(encoded.bytes)
		if len(encoded.bytes) > MaxHeadBytes {
			s.reset(errLargeHead)
			return errLargeHead
		}
		f.kind, f.payload = kindHead, encoded.bytes
	}
	c := s.conn
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		for s.sendErr == nil && s.credit == 0 && len(p) > 0 {
			s.changed.Wait()
		}
		c.awaitTurnLocked(s, len(f.payload)+len(p))
		if s.sendErr != nil {
			return s.sendErr
		}
		n := min(len(p), s.credit, chunkBytes)
		s.credit -= n
		f.last = last && n == len(p)
		s.sentLast = f.last
		c.enqueueLocked(f, p[:n])
		c.dispatchLocked()
		p = p[n:]
		if len(p) == 0 {
			return nil
		}
		f.kind, f.payload = kindData, nil
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"bufio"
	"context"
	"errors"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// A Link sends calls to one partition of one peer. It dials when there is something to send, and keeps the connection.
//
// Run dials and then flushes. It starts one reader per connection, and waits for it.
type Link struct {
	dial  func(context.Context) (net.Conn, error)
	log   hclog.Logger
	calls Calls         // for further pages of lists
	wake  chan struct{} // Send → Run; depth 1; never closed
	// pages has one element per page in flight, except first pages; depth maxPagesInFlight; never closed.
	pages chan struct{}
	reads atomic.Uint64 // grows while data arrives

	mu struct {
		sync.Mutex
		out        *outbox          // nil while there is no connection
		calls      map[uint64]*Call // sent or about to be sent, without a reply
		parked     []*Call          // sent once connected
		nextID     uint64
		closed     bool
		dialing    bool
		overlapped bool // the latest call was sent while another one had no reply
	}
}

// NewLink returns a link that connects on demand. The caller starts Run.
func NewLink(dial func(context.Context) (net.Conn, error), log hclog.Logger) *Link {
	l := &Link{dial: dial, log: log, wake: make(chan struct{}, 1), pages: make(chan struct{}, maxPagesInFlight)}
	l.mu.calls = make(map[uint64]*Call)
	return l
}

// Send sends a call to the peer and returns an ID for Forget. The call gets a reply: NotLeader if it could not be sent, and
// Unknown if the connection broke. After an error it gets none. The error is contract.ErrBusy, contract.ErrStopping or, for
// a later page of a list, errListLost.
func (l *Link) Send(c *Call) (uint64, error) {
	l.mu.Lock()
	if l.mu.closed {
		l.mu.Unlock()
		return 0, contract.ErrStopping
	}
	if len(l.mu.calls)+len(l.mu.parked) >= 2*contract.MaxOutstanding {
		l.mu.Unlock()
		return 0, contract.ErrBusy
	}
	out := l.mu.out
	if c.rest != nil && c.rest.out != out {
		l.mu.Unlock()
		return 0, errListLost
	}
	l.mu.nextID++
	id := l.mu.nextID
	c.id, c.abandoned = id, false
	if out == nil {
		l.mu.parked = append(l.mu.parked, c)
		if !l.mu.dialing {
			l.mu.dialing = true
			l.kick()
		}
		l.mu.Unlock()
		return id, nil
	}
	mode := l.sendModeLocked()
	l.mu.calls[id] = c
	body := c.body
	l.mu.Unlock()
	err := out.put(mode, func(b []byte) []byte { return appendRequest(b, id, c.Kind, body) })
	switch {
	case err == nil:
	case errors.Is(err, contract.ErrBusy):
		if !l.remove(id) {
			return id, nil // the connection broke, and the call has its reply
		}
		return 0, contract.ErrBusy
	default:
		// Closing the connection stops the reader, which replies to every call.
		_ = out.conn.Close()
	}
	return id, nil
}

// sendModeLocked returns how the next call is sent. It yields if it or its predecessor overlaps another call: the replies to
// concurrent callers often arrive together, and the first to continue then finds none in flight.
func (l *Link) sendModeLocked() sendMode {
	earlier := l.mu.overlapped
	l.mu.overlapped = len(l.mu.calls) > 0
	if earlier || l.mu.overlapped {
		return afterYield
	}
	return directly
}

// remove withdraws a call. It returns false if the call has its reply or is about to get it.
func (l *Link) remove(id uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.mu.calls[id]
	delete(l.mu.calls, id)
	return ok
}

// Forget abandons a call.
func (l *Link) Forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.calls[id]; c != nil && c.list {
		c.abandoned = true // the leader may open a list for it, which must be closed
		return
	}
	delete(l.mu.calls, id)
	l.mu.parked = slices.DeleteFunc(l.mu.parked, func(c *Call) bool { return c.id == id })
}

func (l *Link) kick() {
	select {
	case l.wake <- struct{}{}:
	default:
	}
}

// Run dials and serves connections until ctx is done.
func (l *Link) Run(ctx context.Context) {
	defer l.close()
	for {
		select {
		case <-l.wake:
		case <-ctx.Done():
			return
		}
		conn, err := l.dial(ctx)
		if err != nil {
			l.log.Debug("no connection to the leader", "error", err)
			l.failParked()
			continue
		}
		l.serve(ctx, conn)
	}
}

// serve owns a connection until it breaks or ctx is done.
func (l *Link) serve(ctx context.Context, conn net.Conn) {
	out := newOutbox(conn)
	// Connect before the reader starts. Otherwise the reader could disconnect a dead connection first, and connect would
	// then install it permanently.
	l.connect(out)
	stop := make(chan struct{}) // closed by the reader
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(stop)
		err := l.read(out)
		out.fail(err)
		_ = conn.Close() // stops the writer too
		if ctx.Err() == nil {
			l.log.Debug("the connection to the leader was lost", "error", err)
		}
		l.disconnect()
	})
	unhook := context.AfterFunc(ctx, func() { _ = conn.Close() })
	if err := out.flush(stop); err != nil {
		_ = conn.Close()
	}
	wg.Wait()
	unhook()
}

// connect sends the parked calls and installs the connection for later ones.
func (l *Link) connect(out *outbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.dialing = false
	for _, c := range l.mu.parked {
		l.mu.calls[c.id] = c
		err := out.put(byFlusher, func(b []byte) []byte { return appendRequest(b, c.id, c.Kind, c.body) })
		if errors.Is(err, contract.ErrBusy) { // after any other error, the reader replies to the call
			delete(l.mu.calls, c.id)
			c.deliver(&Reply{Outcome: Busy})
		}
	}
	l.mu.parked = nil
	l.mu.out = out
}

// disconnect replies Unknown to every call on the connection, because it is not known which of them were written.
func (l *Link) disconnect() {
	l.mu.Lock()
	calls := l.mu.calls
	l.mu.calls = make(map[uint64]*Call)
	l.mu.out = nil
	l.mu.Unlock()
	for _, c := range calls {
		c.deliver(&Reply{Outcome: Unknown})
	}
}

// failParked replies NotLeader to the calls that waited for a connection.
func (l *Link) failParked() {
	l.mu.Lock()
	parked := l.mu.parked
	l.mu.parked, l.mu.dialing = nil, false
	l.mu.Unlock()
	for _, c := range parked {
		c.deliver(&Reply{Outcome: NotLeader})
	}
}

func (l *Link) close() {
	l.mu.Lock()
	l.mu.closed = true
	l.mu.Unlock()
	l.failParked()
	l.disconnect()
}

// read dispatches replies until the connection breaks.
func (l *Link) read(from *outbox) error {
	r := bufio.NewReaderSize(countedReader{from.conn, &l.reads}, 64<<10)
	var buf []byte
	for {
		var err error
		if buf, err = peernet.ReadFrame(r, buf); err != nil {
			return err
		}
		for rest := buf; len(rest) > 0; {
			var id uint64
			var out Outcome
			var body []byte
			if id, out, body, rest, err = nextReply(rest); err != nil {
				return err
			}
			if err = l.dispatch(from, id, out, body); err != nil {
				return err
			}
		}
		if cap(buf) > 4*peernet.SoftFrameBytes {
			buf = nil // do not retain the buffer of one large list
		}
	}
}

// dispatch delivers a reply to its call.
func (l *Link) dispatch(from *outbox, id uint64, out Outcome, body []byte) error {
	l.mu.Lock()
	c := l.mu.calls[id]
	delete(l.mu.calls, id)
	abandoned := c != nil && c.abandoned
	l.mu.Unlock()
	if c == nil {
		return nil // abandoned by its caller
	}
	r, err := decodeReply(c.Kind, out, body)
	if err != nil {
		c.deliver(&Reply{Outcome: Unknown})
		return err
	}
	if r.more {
		if r.rest = c.rest; r.rest == nil {
			r.rest = &listCursor{link: l, out: from, id: id}
		}
		if abandoned {
			r.rest.close()
		}
	}
	c.deliver(&r)
	return nil
}

// Backoff returns how long a call waits before it retries an unreachable leader, unless another one is elected.
func Backoff(attempt int) time.Duration {
	return min(5*time.Millisecond<<min(attempt, 6), 100*time.Millisecond)
}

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
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// Link is the way to one peer's partition: one connection, made when there is
// something to send and kept from then on.
//
// Goroutines: run, owned by the link, which dials and then flushes; one
// reader per connection, which run waits for.
type Link struct {
	dial  func(context.Context) (net.Conn, error)
	log   hclog.Logger
	calls Calls         // for further pages of lists
	wake  chan struct{} // send → run; depth 1; never closed
	// pages has one element per piece of a list that is on its way, but for
	// first ones; depth maxPagesInFlight; never closed.
	pages chan struct{}

	mu struct {
		sync.Mutex
		out     *outbox          // nil while there is no connection
		plain   bool             // the peer at the other end of out knows no tails of queries
		calls   map[uint64]*Call // sent or about to be, not answered
		parked  []*Call          // sent once connected
		nextID  uint64
		closed  bool
		dialing bool
	}
}

// NewLink returns a link that connects on demand. The caller starts Run.
func NewLink(dial func(context.Context) (net.Conn, error), log hclog.Logger) *Link {
	l := &Link{dial: dial, log: log, wake: make(chan struct{}, 1), pages: make(chan struct{}, maxPagesInFlight)}
	l.mu.calls = make(map[uint64]*Call)
	return l
}

// Send hands a call to the peer; it will be answered, with NotLeader
// where it could not be sent and Unknown where the connection broke.
// The returned id is for forget. The error is contract.ErrBusy, contract.ErrStopping or, for the
// rest of a list, errListLost, and then there is no answer.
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
	l.mu.calls[id] = c
	c.plain = c.tail > 0 && l.mu.plain
	body := c.wire()
	l.mu.Unlock()
	err := out.put(true, func(b []byte) []byte { return appendRequest(b, id, c.Kind, body) })
	switch {
	case err == nil:
	case errors.Is(err, contract.ErrBusy):
		if !l.remove(id) {
			return id, nil // answered meanwhile: the connection broke
		}
		return 0, contract.ErrBusy
	default:
		// The reader ends with the connection and answers every call.
		_ = out.conn.Close()
	}
	return id, nil
}

// remove takes a call back; false means that it was answered or is about to be.
func (l *Link) remove(id uint64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, ok := l.mu.calls[id]
	delete(l.mu.calls, id)
	return ok
}

// Forget gives a call up.
func (l *Link) Forget(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if c := l.mu.calls[id]; c != nil && c.list {
		c.abandoned = true // its answer may begin a list at the leader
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

// Run makes connections and serves them until ctx ends.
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

// serve owns a connection until it breaks or ctx ends.
func (l *Link) serve(ctx context.Context, conn net.Conn) {
	out := newOutbox(conn)
	// Before there is a reader, which disconnects when a connection ends: one that
	// is dead already would else become everybody's after that, and stay it.
	l.connect(out)
	stop := make(chan struct{}) // closed by the reader
	var wg sync.WaitGroup
	wg.Go(func() {
		defer close(stop)
		err := l.read(out)
		out.fail(err)
		_ = conn.Close() // both directions end together
		if ctx.Err() == nil {
			l.log.Debug("the connection to the leader broke", "error", err)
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

// connect sends what was parked and makes the connection everybody's.
func (l *Link) connect(out *outbox) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.dialing, l.mu.plain = false, false
	for _, c := range l.mu.parked {
		l.mu.calls[c.id], c.plain = c, false
		err := out.put(false, func(b []byte) []byte { return appendRequest(b, c.id, c.Kind, c.body) })
		if errors.Is(err, contract.ErrBusy) { // another error is the connection's: the reader answers the call
			delete(l.mu.calls, c.id)
			c.deliver(&Reply{Outcome: Busy})
		}
	}
	l.mu.parked = nil
	l.mu.out = out
}

// disconnect answers every call on the connection. Those that never left this
// node are answered like the others: it is not known which.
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

// failParked answers the calls that waited for a connection.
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

// read takes answers off the connection until it breaks.
func (l *Link) read(from *outbox) error {
	r := bufio.NewReaderSize(from.conn, 64<<10)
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
			if err = l.take(from, id, out, body); err != nil {
				return err
			}
		}
		if cap(buf) > 4*peernet.SoftFrameBytes {
			buf = nil // one large list is not kept
		}
	}
}

// take hands an answer to who waits for it.
func (l *Link) take(from *outbox, id uint64, out Outcome, body []byte) error {
	l.mu.Lock()
	c := l.mu.calls[id]
	delete(l.mu.calls, id)
	left := c != nil && c.abandoned
	l.mu.Unlock()
	if c == nil {
		return nil // given up by its caller
	}
	if out == Refused && c.tail > 0 && !c.plain {
		l.resendWithoutTail(from, c)
		return nil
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
		if left {
			r.rest.close()
		}
	}
	c.deliver(&r)
	return nil
}

// resendWithoutTail asks again without a tail, of a peer that is of the first version
// and has refused the question. It gets no other one with a tail.
func (l *Link) resendWithoutTail(at *outbox, c *Call) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.plain, c.plain = true, true
	l.mu.calls[c.id] = c
	err := at.put(false, func(b []byte) []byte { return appendRequest(b, c.id, c.Kind, c.wire()) })
	if errors.Is(err, contract.ErrBusy) { // another error is the connection's, whose reader this is
		delete(l.mu.calls, c.id)
		c.deliver(&Reply{Outcome: Busy})
	}
}

// Backoff is how long a call waits before it tries a leader again that
// could not be reached, while nobody else is elected.
func Backoff(attempt int) time.Duration {
	return min(5*time.Millisecond<<min(attempt, 6), 100*time.Millisecond)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package forward carries reads and writes from any server to the leader of a partition.
//
// A Call is one encoded request. A Link multiplexes the calls for one leader on one connection, and Serve passes them to
// a Handler at the other end. Every attempt gets exactly one Reply, whose Outcome tells the caller whether a retry is
// safe. Window numbers writes, so that the state machine can recognize retries. Lists travel in pages. A probe tests a link.
//
// The package does not know who leads, and does not retry: package replica does.
package forward

import (
	"bytes"
	"encoding/binary"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// A Call is one request on the node that received it from a client: the bytes for the leader, and space for the reply.
type Call struct {
	pool *Calls
	Kind Kind
	body []byte // command or query, encoded once
	// Done receives one value per attempt. It has depth 1, so the sender never waits for a caller that has left. It is
	// never closed.
	Done     chan struct{}
	Reply    Reply       // written before the send to Done
	Deadline *time.Timer // the end of the retry window

	list bool        // the reply may come in pages
	rest *listCursor // the list whose next page is requested

	// Owned by the link, and guarded by its mutex until the reply.
	id        uint64
	abandoned bool // the caller has left, and the leader must close the list
}

// Calls creates calls and reuses those that were released. The zero value is ready to use.
type Calls struct{ free sync.Pool }

func (p *Calls) get(kind Kind, window time.Duration) *Call {
	c, ok := p.free.Get().(*Call)
	if !ok {
		return &Call{pool: p, Kind: kind, Done: make(chan struct{}, 1), Deadline: time.NewTimer(window)}
	}
	*c = Call{pool: p, Kind: kind, body: c.body[:0], Done: c.Done, Deadline: c.Deadline}
	c.Deadline.Reset(window)
	return c
}

// Write returns a call that applies a command and may be retried for the duration of window.
func (p *Calls) Write(cmd *kv.Command, window time.Duration) *Call {
	c := p.get(KindApply, window)
	c.body = kv.AppendCommand(c.body, cmd)
	return c
}

// Read returns a call that runs a query. The reply to a list is read with Pages.
func (p *Calls) Read(q *kv.Query, consistency contract.Consistency, window time.Duration) *Call {
	c := p.get(KindRead, window)
	if consistency == contract.Consistent {
		c.Kind = KindConsistentRead
	}
	if c.body = kv.AppendQuery(c.body, q); q.Kind.IsList() {
		c.body, c.list = append(c.body, tailPaged), true
	}
	return c
}

// Confirm adds the forwarding server's ID and current term to a consistent read that is not a list.
func (c *Call) Confirm(term uint64, id string) {
	c.body = append(binary.AppendUvarint(append(c.body, tailConfirmation), term), id...)
}

// Serve passes the call to a handler on this node.
func (c *Call) Serve(h Handler) { h.Serve(c.Kind, c.body, Sink{call: c, kind: c.Kind}) }

// Release returns the call to its pool. No attempt may be in flight.
func (c *Call) Release() {
	c.Deadline.Stop()
	if cap(c.body) > 64<<10 {
		c.body = nil
	}
	c.pool.free.Put(c)
}

// Clone returns the same request for another attempt while the first is still in flight. A late reply to the first goes to
// memory that is no longer read.
func (c *Call) Clone() *Call {
	// The body is copied: the first attempt may still be parked at a link.
	return &Call{pool: c.pool, Kind: c.Kind, body: bytes.Clone(c.body), list: c.list, Done: make(chan struct{}, 1), Deadline: c.Deadline}
}

// deliver completes an attempt.
func (c *Call) deliver(r *Reply) {
	c.Reply = *r
	c.Done <- struct{}{}
}

// A Sink is the destination of a reply: a call on this node, or the node that forwarded it.
type Sink struct {
	call *Call       // nil for a forwarded call
	conn *serverConn // with id and kind
	id   uint64
	kind Kind
}

// Send delivers the reply, which it does not retain. It never blocks.
func (s *Sink) Send(r *Reply) {
	if s.call != nil {
		s.call.deliver(r)
		return
	}
	s.conn.reply(s.id, s.kind, r)
}

// Outcome is the result of one attempt at a call. The values are part of the wire format.
type Outcome byte

const (
	// OK means that the reply has a result or an answer.
	OK Outcome = 1
	// NotLeader means that the call was never sent, or that the receiver is not a ready leader. It had no effect.
	NotLeader Outcome = 2
	// Unknown means that the command may be in a log. A retry with the same ID resolves that.
	Unknown Outcome = 3
	// Busy means that a queue was full. The call had no effect.
	Busy Outcome = 4
	// Refused means that the leader rejected the call. Reply.Text has the reason.
	Refused Outcome = 5
)

// A Reply is the response to one attempt. It has a Result for a write, and an Answer for a read.
type Reply struct {
	Outcome Outcome
	Result  kv.Result
	Answer  kv.Answer
	Text    string // the reason, if Outcome is Refused

	// The leader opens a list, and the caller iterates over it with Pages.
	Scan *kv.Scan    // replaces Answer if this node leads
	more bool        // Answer is a page, and more follow
	rest *listCursor // the following pages, if another node leads
}

// long reports whether the reply is so large that other replies should not queue behind it.
func (r *Reply) long() bool {
	n := len(r.Text)
	for i := 0; i < len(r.Answer.Entries) && n < longReply; i++ {
		n += len(r.Answer.Entries[i].Key) + len(r.Answer.Entries[i].Value)
	}
	for i := 0; i < len(r.Answer.Keys) && n < longReply; i++ {
		n += len(r.Answer.Keys[i])
	}
	return n >= longReply
}

// A Window numbers this node's writes to one partition. It tracks the floor: the lowest number that may still be retried.
// The state machine may forget the results below it.
type Window struct {
	mu struct {
		sync.Mutex
		// floor ≤ every number in flight < next.
		floor, next uint64
		// done has one bit per number, modulo contract.MaxOutstanding. It is set if the write has completed while an
		// older one is in flight. Bits outside floor … next are 0.
		done [contract.MaxOutstanding / 64]uint64
	}
}

// NewWindow returns a window that starts at 1.
func NewWindow() *Window {
	w := &Window{}
	w.mu.floor, w.mu.next = 1, 1
	return w
}

// Begin returns a new number and the floor. ok is false if too many writes were started since the oldest one in flight.
func (w *Window) Begin() (seq, floor uint64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.next-w.mu.floor >= contract.MaxOutstanding {
		return 0, 0, false
	}
	seq = w.mu.next
	w.mu.next++
	return seq, w.mu.floor, true
}

// End records that seq will not be sent again.
func (w *Window) End(seq uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if seq != w.mu.floor {
		w.mu.done[seq%contract.MaxOutstanding/64] |= 1 << (seq % 64)
		return
	}
	for w.mu.floor++; w.mu.floor < w.mu.next; w.mu.floor++ {
		word, bit := &w.mu.done[w.mu.floor%contract.MaxOutstanding/64], uint64(1)<<(w.mu.floor%64)
		if *word&bit == 0 {
			return
		}
		*word &^= bit
	}
}

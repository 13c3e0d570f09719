// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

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
	tail int         // bytes that follow the query of a read; see frame.go

	// Owned by the link, and guarded by its mutex until the reply.
	id        uint64
	noTail    bool // sent without the tail, which the peer does not support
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
		c.body, c.list, c.tail = append(c.body, tailPaged), true, 1
	}
	return c
}

// Confirm adds the forwarding server's ID and current term to a consistent read that is not a list.
func (c *Call) Confirm(term uint64, id string) {
	before := len(c.body)
	c.body = append(binary.AppendUvarint(append(c.body, tailConfirmation), term), id...)
	c.tail = len(c.body) - before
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
	return &Call{pool: c.pool, Kind: c.Kind, body: bytes.Clone(c.body), list: c.list, tail: c.tail, Done: make(chan struct{}, 1), Deadline: c.Deadline}
}

// wire returns the body in the form that the peer supports.
func (c *Call) wire() []byte {
	if c.noTail {
		return c.body[:len(c.body)-c.tail]
	}
	return c.body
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"bytes"
	"encoding/binary"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Call is one request on the node that a client sent it to: the bytes to hand
// to a leader, and a place for the answer.
type Call struct {
	pool *Calls
	Kind Kind
	body []byte // command or query, encoded once
	// Done gets one value per attempt, from whoever answers it; depth 1, so
	// that nobody waits for a caller who gave up; never closed.
	Done     chan struct{}
	Reply    Reply       // written before done is sent to
	Deadline *time.Timer // the end of the retry window

	list bool        // the answer may come in pieces
	rest *listCursor // whose next piece is asked for
	tail int         // how many bytes stand behind the query of a read, see frame.go

	// The link's, guarded by its mu until there is an answer.
	id        uint64
	plain     bool // the peer knows no tails: it was asked without
	abandoned bool // the caller gave up: the leader is to hear so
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

// Release gives the call back. Nobody may be about to answer it.
func (c *Call) Release() {
	c.Deadline.Stop()
	if cap(c.body) > 64<<10 {
		c.body = nil
	}
	c.pool.free.Put(c)
}

// Clone is the same request for another attempt, while somebody may still
// answer the first: that answer goes to memory which nobody looks at.
func (c *Call) Clone() *Call {
	// The body is copied: the first attempt may still be parked at a link.
	return &Call{pool: c.pool, Kind: c.Kind, body: bytes.Clone(c.body), list: c.list, tail: c.tail, Done: make(chan struct{}, 1), Deadline: c.Deadline}
}

// wire is the body as the peer knows it.
func (c *Call) wire() []byte {
	if c.plain {
		return c.body[:len(c.body)-c.tail]
	}
	return c.body
}

// deliver ends an attempt.
func (c *Call) deliver(r *Reply) {
	c.Reply = *r
	c.Done <- struct{}{}
}

// Sink is where an answer goes: to a call of this node, or to the node that
// forwarded it.
type Sink struct {
	call *Call       // nil for a forwarded one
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
	s.conn.answer(s.id, s.kind, r)
}

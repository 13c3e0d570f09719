// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"fmt"
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

const (
	// operatorBytes is the cost of the largest request that may use the operators' reserve.
	operatorBytes = 64 << 10
	// upstreamBytes is the goroutines and the buffers of a relayed request and of its connection to a server.
	upstreamBytes = 40 << 10
)

// An exchange is the current request of a connection, and its http.ResponseWriter. It charges a response before it is
// written, so every route is covered. Hold, Reserve and Share are for memory that it cannot see.
type exchange struct {
	http.ResponseWriter
	controller *Controller
	conn       *Conn
	r          *http.Request
	identify   Identify

	client    budget.Client
	confirmed bool // identifying the client again would not change it
	operator  bool // the request may use the operators' reserve

	held   budget.Cost // until the request ends
	buffer int64       // the largest buffer of the response, beyond the allowance
	share  *share      // the shared body that it sends, or nil

	work exchangeWork

	recorded bool  // the status is that of a refusal which has been recorded, or does not stand for one
	started  bool  // the status can no longer change
	err      error // why the handler's response was discarded
}

// resolve identifies the client, and reports whether that is a client node acting for itself.
func (x *exchange) resolve(confirm bool) (node bool) {
	x.client, node = x.identify(x.r, confirm)
	x.confirmed = confirm || x.client.Kind() == budget.ByToken
	return node
}

// admit charges the connection and the request to the request's client.
func (x *exchange) admit(watch bool) *budget.Refusal {
	c := x.conn
	if c.Excess() != nil || c.stream > 0 {
		switch refusal := x.promote(); {
		case refusal == nil:
		case x.operator:
			return x.useReserve(x.held)
		default:
			return refusal
		}
	}
	h := c.holding.Load()
	switch {
	case watch:
		return x.granted(x.held, h.Claim(x.client, budget.Watch, c.cost(x.held)))
	case c.standard || !x.covers(x.held):
		return x.charge(x.held)
	case c.Client() != x.client:
		h.Move(x.client, budget.Connection)
	}
	return nil
}

// promote admits a stream, or a connection that did not fit its peer's share, if it fits that of the request's client.
func (x *exchange) promote() *budget.Refusal {
	c := x.conn
	if c.stream > 0 {
		hold := x.controller.ledger.Hold
		if x.operator {
			hold = x.controller.ledger.TryHold
		}
		h, err := hold(x.client, budget.Request, c.cost(budget.Cost{}), c.Evict)
		c.holding.Store(h)
		return asRefusal(err)
	}
	excess := c.Excess()
	if excess.Limit == MaxConnsPerClient {
		return excess
	}
	c.excess.Store(nil)
	refusal := x.granted(budget.Cost{}, x.change(budget.Connection, budget.Cost{}))
	if refusal != nil {
		c.excess.Store(excess)
	}
	return refusal
}

// change charges the connection with a request to its client. An operator's refusal is not recorded, because the reserve remains.
func (x *exchange) change(kind budget.Kind, request budget.Cost) error {
	h, cost := x.conn.holding.Load(), x.conn.cost(request)
	if x.operator {
		return h.TryChange(x.client, kind, cost)
	}
	return h.Change(x.client, kind, cost)
}

// covers reports whether a cost is already charged.
func (x *exchange) covers(cost budget.Cost) bool {
	return cost.Bytes <= max(x.conn.charged.Bytes, allowance) && cost.Descriptors <= x.conn.charged.Descriptors
}

// charge sets the cost of the request.
func (x *exchange) charge(cost budget.Cost) *budget.Refusal {
	c := x.conn
	if c.reserve.Load() != nil {
		return x.useReserve(cost)
	}
	if !x.confirmed && !x.operator && cost.Bytes > upstreamBytes+keptBytes {
		x.resolve(true)
	}
	kind := budget.Request
	if c.interrupt.Load() != nil {
		kind = budget.Watch
	} else if !c.standard && cost.Descriptors == 0 {
		kind = budget.Connection // the fast path does not report the end of a small request
	}
	refusal := x.granted(cost, x.change(kind, cost))
	if refusal != nil && x.operator && c.holding.Load().Err() == nil {
		return x.useReserve(cost)
	}
	return refusal
}

func (x *exchange) granted(cost budget.Cost, err error) *budget.Refusal {
	if err != nil {
		return asRefusal(err)
	}
	x.conn.charged = cost
	return nil
}

// useReserve charges the request to the operators' ledger, until the connection closes after the response.
func (x *exchange) useReserve(cost budget.Cost) *budget.Refusal {
	c := x.conn
	x.Header().Set("Connection", "close")
	total := cost
	total.Bytes += c.stream
	if h := c.reserve.Load(); h != nil {
		return x.granted(cost, h.Resize(total))
	}
	h, err := x.controller.operators.Hold(x.client, budget.Request, total, c.Disconnect)
	c.reserve.Store(h)
	return x.granted(cost, err)
}

// grow charges more, unless it is refused.
func (x *exchange) grow(more budget.Cost, buffer int64) *budget.Refusal {
	held := budget.Cost{Bytes: x.held.Bytes + more.Bytes, Descriptors: x.held.Descriptors + more.Descriptors}
	buffer = max(buffer-allowance, x.buffer)
	if total := (budget.Cost{Bytes: held.Bytes + buffer, Descriptors: held.Descriptors}); !x.covers(total) {
		if refusal := x.charge(total); refusal != nil {
			return refusal
		}
	}
	x.held, x.buffer = held, buffer
	return nil
}

// refuse responds with a refusal of a request that had no effect. It closes the connection, so that a client that keeps
// retrying cannot use up connections instead. A client node without streams keeps its connection: it shares
// them among all retries, and would otherwise need a handshake for each.
func (x *exchange) refuse(refusal *budget.Refusal) {
	if c := x.conn; !c.Relayed || c.Excess() != nil || c.holding.Load().Err() != nil {
		x.Header().Set("Connection", "close")
	}
	x.started, x.err = true, refusal
	x.Record(refusal).Respond(x.ResponseWriter)
}

// discard replaces the handler's response.
func (x *exchange) discard(refusal *budget.Refusal) {
	switch {
	case x.started: // the client must see that the response is incomplete
		x.err = refusal
		x.conn.Disconnect()
	case x.r.Method == http.MethodGet:
		x.refuse(refusal)
	default: // status 429 would promise that the request had no effect
		x.started, x.err = true, refusal
		x.Header().Del("Content-Encoding")
		http.Error(x.ResponseWriter, fmt.Sprintf("the outcome of the write is unknown, because its response was discarded: %s. %s",
			refusal.Why, refusal.Next), http.StatusInternalServerError)
	}
}

// start reports whether the handler's response may start or continue.
func (x *exchange) start() bool {
	if !x.started && x.conn.interrupt.Load() != nil {
		x.conn.interrupt.Store(nil)
		if refusal := asRefusal(x.conn.holding.Load().Err()); refusal != nil {
			x.refuse(refusal)
		}
	}
	x.started = true
	return x.err == nil
}

// require charges a buffer of the response, or else discards the response.
func (x *exchange) require(bytes int) error {
	if x.err == nil && int64(bytes)-allowance > x.buffer {
		if refusal := x.grow(budget.Cost{}, int64(bytes)); refusal != nil {
			x.discard(refusal)
		}
	}
	return x.err
}

// WriteHeader implements http.ResponseWriter.
func (x *exchange) WriteHeader(status int) {
	if x.start() {
		x.recordStatus(status)
		x.ResponseWriter.WriteHeader(status)
	}
}

// Write implements http.ResponseWriter.
func (x *exchange) Write(p []byte) (int, error) {
	if x.share == nil && x.require(len(p)+min(cap(p)-len(p), len(p))) != nil || !x.start() {
		return 0, x.err
	}
	return x.send(p)
}

// FlushError is for http.ResponseController.
func (x *exchange) FlushError() error {
	if !x.start() {
		return x.err
	}
	return http.NewResponseController(x.ResponseWriter).Flush()
}

// Unwrap is for http.ResponseController.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }

// end releases what the handler held. The request and its response stay charged until Conn.Idle or Conn.Sent.
func (x *exchange) end() {
	c := x.conn
	if c.interrupt.Load() != nil {
		c.interrupt.Store(nil)
	}
	x.endWork()
	x.controller.shares.leave(x)
	*x = exchange{}
}

// exchangeOf returns the exchange that w wraps, or nil if the node has no limits.
func exchangeOf(w http.ResponseWriter) *exchange {
	for {
		switch outer := w.(type) {
		case *exchange:
			return outer
		case interface{ Unwrap() http.ResponseWriter }:
			w = outer.Unwrap()
		default:
			return nil
		}
	}
}

func grow(w http.ResponseWriter, more budget.Cost, buffer int) error {
	if x := exchangeOf(w); x != nil {
		if refusal := x.grow(more, int64(buffer)); refusal != nil {
			return refusal
		}
	}
	return nil
}

// Hold charges memory to the client of the request that w responds to, until the request ends. The error is a *Refusal.
func Hold(w http.ResponseWriter, bytes int) error {
	return grow(w, budget.Cost{Bytes: int64(bytes)}, 0)
}

// Reserve is Hold for the buffer that the response will be written from. Only the largest buffer of a response counts.
func Reserve(w http.ResponseWriter, bytes int) error { return grow(w, budget.Cost{}, bytes) }

// Release reverses Reserve and Share, for a response that was not sent.
func Release(w http.ResponseWriter) {
	x := exchangeOf(w)
	if x == nil {
		return
	}
	x.controller.shares.leave(x)
	if x.buffer > 0 {
		x.buffer = 0
		_ = x.charge(x.held) // a decrease
	}
}

// Require is Reserve for a request that may have had an effect, or whose response may have started. If it fails, it has ended
// the response.
func Require(w http.ResponseWriter, bytes int) error {
	if x := exchangeOf(w); x != nil {
		return x.require(bytes)
	}
	return nil
}

// HoldUpstream charges the connection and the copies of the headers with which a request is relayed. If it fails, it has
// responded.
func HoldUpstream(w http.ResponseWriter) error {
	x := exchangeOf(w)
	if x == nil {
		return nil
	}
	if refusal := x.grow(budget.Cost{Bytes: upstreamBytes + 2*x.conn.head, Descriptors: 1}, 0); refusal != nil {
		x.refuse(refusal)
	}
	return x.err
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"net/http"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

const (
	// streamBytes is the goroutine and the buffers of a stream.
	streamBytes = 20 << 10
	// multiplexBytes is what streams add to a connection: its goroutines and its buffers.
	multiplexBytes = 32 << 10
)

// Multiplex charges a client node's connection for carrying streams, or returns why that does not fit.
func (c *Conn) Multiplex() *budget.Refusal {
	if excess := c.Excess(); excess != nil {
		return excess
	}
	cost := c.cost(budget.Cost{})
	cost.Bytes += multiplexBytes
	return asRefusal(c.holding.Load().Change(c.Peer, budget.Response, cost))
}

// Stream returns the account of one request on a multiplexed connection. Controller.Handler charges it to the request's
// client, with memory but no descriptor, and the caller must release it. window is how much of a body can arrive unread.
// reset is its Disconnect. Any goroutine may call Stream.
func (c *Conn) Stream(r *http.Request, window int64, reset func()) *Conn {
	s := &Conn{Peer: c.Peer, Relayed: true, Controller: c.Controller, Disconnect: reset, standard: true}
	if r.ContentLength >= 0 {
		window = min(window, r.ContentLength)
	}
	s.stream = streamBytes + window
	head := 2 * (len(r.Method) + len(r.Host) + len(r.RequestURI))
	for _, header := range []http.Header{r.Header, r.Trailer} {
		for name, values := range header {
			head += 2*len(name) + lineBytes*max(len(values), 1)
			for _, value := range values {
				head += 2 * len(value)
			}
		}
	}
	s.head = int64(head)
	return s
}

// MayRespond reports whether a stream whose handler has returned may wait until its response is sent. One that was refused or
// evicted is charged to a reserve meanwhile, because a client node that reads nothing could accumulate any number of them.
func (c *Conn) MayRespond() bool {
	if c.reserve.Load() != nil {
		return true
	}
	if _, charged := c.holding.Load().Client(); charged && c.charged != (budget.Cost{}) {
		return true
	}
	h, err := c.Controller.refused.Hold(c.Peer, budget.Response, c.cost(budget.Cost{Bytes: c.head}), c.Disconnect)
	c.reserve.Store(h)
	return err == nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"net/http"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// unsharedBytes is the size up to which a shared body is charged to each of its senders.
const unsharedBytes = 16 << 10

// shares charges each shared body once, however many requests send it. The client of one sender pays, and when that
// sender leaves, the next one. An eviction disconnects only the sender that pays.
type shares struct {
	mu struct {
		sync.Mutex
		bodies map[any]*share
	}
}

// A share is a body that is being sent. The mutex of shares guards it.
type share struct {
	body    any
	cost    budget.Cost
	senders map[*Conn]budget.Client
	payer   *Conn // Invariant: it is one of senders
	holding *budget.Holding
}

// Share charges a body that other requests may be sending too, in place of the writes to w and of the body that it was last
// called with. body identifies it, and is a pointer. The error is a *Refusal.
func Share(w http.ResponseWriter, body any, bytes int) error {
	x := exchangeOf(w)
	if x == nil || x.share != nil && x.share.body == body {
		return nil
	}
	x.controller.shares.leave(x)
	if bytes <= unsharedBytes || x.operator {
		return Reserve(w, bytes)
	}
	if !x.confirmed {
		x.resolve(true)
	}
	return x.controller.shares.join(x, body, budget.Cost{Bytes: int64(bytes)})
}

func (s *shares) join(x *exchange, body any, cost budget.Cost) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	one := s.mu.bodies[body]
	if one == nil {
		h, err := x.controller.ledger.Hold(x.client, budget.Response, cost, x.conn.Disconnect)
		if err != nil {
			return err
		}
		if s.mu.bodies == nil {
			s.mu.bodies = map[any]*share{}
		}
		one = &share{body: body, cost: cost, senders: map[*Conn]budget.Client{}, payer: x.conn, holding: h}
		s.mu.bodies[body] = one
	}
	one.senders[x.conn], x.share = x.client, one
	return nil
}

func (s *shares) leave(x *exchange) {
	one := x.share
	if one == nil {
		return
	}
	x.share = nil
	s.mu.Lock()
	defer s.mu.Unlock()
	if delete(one.senders, x.conn); one.payer != x.conn {
		return
	}
	for conn, client := range one.senders {
		if one.holding.Transfer(client, conn.Disconnect) {
			one.payer = conn
			return
		}
		if h, err := x.controller.ledger.Hold(client, budget.Response, one.cost, conn.Disconnect); err == nil {
			one.payer, one.holding = conn, h
			return
		}
		conn.Disconnect()
		delete(one.senders, conn)
	}
	one.holding.Release()
	one.payer = nil
	delete(s.mu.bodies, one.body)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package portlimit admits the connections and queries of every port to the node's ledger. A Pool limits one kind of work, such as
// handshakes or DNS queries, and has a reserve for when the ledger is full. It chooses no victims: the ledger does.
package portlimit

import (
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// ErrFull means that no slot is free, and that no other client holds more than its share. The refusal has been recorded.
var ErrFull = errors.New("the client has used its share of the port")

// Options configure a Pool.
type Options struct {
	Ledger *budget.Ledger // may be nil
	// Limit names the pool in refusals, and What is its slots in the plural, such as "DNS queries".
	Limit budget.Limit
	What  string
	Kind  budget.Kind
	// Cost is that of one slot.
	Cost budget.Cost
	// Max is the number of slots.
	Max int
	// Reserved is the number of slots that are granted from the node's reserve when the ledger has no memory or descriptors.
	Reserved int
	// Pinned keeps the ledger from evicting slots in favor of other kinds of work. Max is then lowered to what a
	// quarter of the ledger's memory allows.
	Pinned bool
	// WriteTimeout, if set, closes a connection on which a write takes longer.
	WriteTimeout time.Duration
	// Socket, if set, returns the socket below a connection.
	Socket func(net.Conn) net.Conn
}

// A Pool is a limited number of slots. It is safe for concurrent use, and starts no goroutine.
type Pool struct {
	opts     Options
	reserve  *budget.Cap   // nil without one
	freed    chan struct{} // wakes one call of Admit; depth 1; never closed
	detached atomic.Int64  // when a connection last left the pool without being closed, in Unix nanoseconds
}

// New returns an empty pool. One of kind Connection or Handshake is for Admit and Listen, and any other for Take.
func New(o Options) *Pool {
	if o.Ledger == nil {
		o.Ledger = budget.New(budget.Cost{}, nil)
	}
	if memory := o.Ledger.Usage(0).Limit.Bytes; o.Pinned && memory > 0 && o.Cost.Bytes > 0 {
		o.Max = int(min(int64(o.Max), max(int64(o.Reserved), memory/4/o.Cost.Bytes)))
	}
	newCap := func(places int, why string) *budget.Cap {
		return o.Ledger.NewCap(budget.CapOptions{
			Max: places, Pinned: o.Pinned, Patient: o.Kind == budget.Connection || o.Kind == budget.Handshake,
			Full: budget.Refusal{
				Limit: o.Limit, Why: fmt.Sprintf(why, places, o.What),
				Next: "Find the client in the node's log or usage, or add nodes. Small nodes allow more with more memory and a higher limit of open files",
			},
		})
	}
	p := &Pool{opts: o, freed: make(chan struct{}, 1)}
	p.opts.Cost.Cap = newCap(max(o.Max, 1), "the node allows %d %s at a time")
	if o.Reserved > 0 {
		p.reserve = newCap(o.Reserved, "the node has only its reserve of %d %s left")
	}
	return p
}

// Size returns the number of slots.
func (p *Pool) Size() int { return p.opts.Max }

// Favor is budget.Cap.Favor for all slots.
func (p *Pool) Favor(clients map[budget.Client]bool) {
	p.opts.Cost.Cap.Favor(clients)
	if p.reserve != nil {
		p.reserve.Favor(clients)
	}
}

// Take returns a slot, and does not wait. evict must make the slot's owner stop, and must not block.
func (p *Pool) Take(client budget.Client, evict func()) (*budget.Holding, error) {
	slot, refusal, _ := p.grant(func(cost budget.Cost) (*budget.Holding, error) {
		return p.opts.Ledger.TryHold(client, p.opts.Kind, cost, evict)
	})
	if refusal != nil {
		return nil, p.refuse(client, refusal)
	}
	return slot, nil
}

// grant calls hold for an ordinary slot, and for a reserved one if memory or descriptors are lacking. full means that a refusal
// is for lack of a slot.
func (p *Pool) grant(hold func(budget.Cost) (*budget.Holding, error)) (_ *budget.Holding, _ *budget.Refusal, full bool) {
	slot, err := hold(p.opts.Cost)
	refusal, _ := errors.AsType[*budget.Refusal](err)
	if refusal != nil && refusal.Limit != p.opts.Limit && p.reserve != nil {
		slot, err = hold(budget.Cost{Cap: p.reserve})
		refusal, _ = errors.AsType[*budget.Refusal](err)
	}
	return slot, refusal, refusal != nil && refusal.Limit == p.opts.Limit
}

func (p *Pool) refuse(client budget.Client, refusal *budget.Refusal) error {
	_ = p.opts.Ledger.Record(client, refusal)
	return ErrFull
}

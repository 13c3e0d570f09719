// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cpugate

import (
	"context"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
)

// maxHold is when the turn of Hold expires, in case its holder blocks.
const maxHold = 100 * slice

// Hold waits for a turn for one step that cannot be interrupted and does not wait for the network. Unlike the turn of a Pass, it
// outlasts a slice, so a starved process does not start steps faster than it completes them. Any goroutine may call end, also
// repeatedly. Hold fails only if ctx is done.
func (g *Gate) Hold(ctx context.Context, kind Kind, client budget.Client) (end func(), _ error) {
	if g == nil {
		return func() {}, nil
	}
	t := newTicket(kind, fresh, client)
	if err := g.turn(ctx, t); err != nil {
		return nil, err
	}
	expiry := time.AfterFunc(maxHold, func() { g.leave(t) })
	return func() {
		expiry.Stop()
		g.leave(t)
	}, nil
}

// A Pass takes turns for short steps that may wait for the network, such as writing a part of a response. Its turn expires
// after a slice without a call of Step, so a slow peer cannot keep one. It belongs to one goroutine at a time, and its zero
// value is ready for use.
type Pass struct {
	gate    *Gate
	ticket  *ticket     // nil without a turn
	expiry  *time.Timer // ends the turn
	until   time.Time   // the end of the slice
	stepped time.Time   // the start of the last step
}

// Step waits until a client has a turn at a gate, which may be nil. It fails only if ctx is done.
func (p *Pass) Step(ctx context.Context, g *Gate, kind Kind, client budget.Client) error {
	if g == nil {
		return nil
	}
	switch {
	case p.ticket == nil:
		p.gate, p.ticket = g, newTicket(kind, fresh, client)
	case !p.expiry.Stop():
		p.gate, p.ticket = g, newTicket(kind, continued, client)
	case time.Now().Before(p.until):
		p.stepped = time.Now()
		p.expiry.Reset(slice)
		return nil
	}
	t := p.ticket
	if err := g.turn(ctx, t); err != nil {
		p.ticket = nil
		return err
	}
	p.stepped = time.Now()
	p.until = p.stepped.Add(slice)
	p.expiry = time.AfterFunc(slice, func() { g.leave(t) })
	return nil
}

// Expired reports whether the turn of the last step has expired.
func (p *Pass) Expired() bool { return p.ticket != nil && time.Since(p.stepped) >= slice }

// End ends the turn before it expires. The pass can be used again.
func (p *Pass) End() {
	if p.ticket != nil {
		p.expiry.Stop()
		p.gate.leave(p.ticket)
		p.ticket = nil
	}
}

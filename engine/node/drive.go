// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Apply implements httpapi.Backend. It returns once the command is applied on
// the leader; across an election it waits and sends the command again, with
// the ID that it had, so that it is applied once.
//
// Errors: ErrNoLeader where no leader took it within the retry window,
// ErrOutcomeUnknown where one did and never answered, contract.ErrBusy, contract.ErrStopping,
// kv.ErrInvalid, or ctx's; after ctx's the command may yet be applied.
func (n *Node) Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	p, err := n.serving(ctx, partition, contract.Default)
	if err != nil {
		return kv.Result{}, err
	}
	if err := cmd.Validate(); err != nil {
		return kv.Result{}, err
	}
	if err := n.requireLevel(ctx, p, cmd.Op, contract.Default); err != nil {
		return kv.Result{}, err
	}
	begun := time.Now()
	if id, ok := httpapi.WriteNumber(ctx); ok { // a node that is no server numbers what it passes on
		cmd.ID = id
	} else {
		seq, floor, ok := p.window.Begin()
		if !ok {
			return kv.Result{}, contract.ErrBusy
		}
		defer p.window.End(seq)
		cmd.ID = kv.ID{Origin: n.origin, Seq: seq, Floor: floor}
	}
	r, err := p.drive(ctx, p.calls.Write(&cmd, n.cfg.RetryWindow))
	switch {
	case err != nil:
		return kv.Result{}, err
	case r.Result.Code == kv.CodeExpired:
		return kv.Result{}, fmt.Errorf("%w: %s", contract.ErrOutcomeUnknown, r.Result.Message)
	}
	p.stats.applied(time.Since(begun))
	if cmd.Op == kv.OpSettings {
		p.catchUpTo(ctx, r.Result.Index, settingsTime)
	}
	return r.Result, nil
}

// settingsTime is how long a change of the settings waits for this node.
const settingsTime = 2 * time.Second

// catchUpTo waits until this node has applied what the leader has, so that
// whoever changed a setting here finds it here. After most it returns either way.
func (p *partition) catchUpTo(ctx context.Context, index uint64, most time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	for p.machine.Index() < index {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

// Read implements httpapi.Backend. A list is better read in pieces: see List.
func (n *Node) Read(ctx context.Context, partition string, q kv.Query, consistency contract.Consistency) (kv.Answer, contract.Meta, error) {
	if q.Kind.IsList() {
		return n.readWhole(ctx, partition, q, consistency)
	}
	p, err := n.serving(ctx, partition, consistency)
	if err == nil && q.Kind != kv.QueryGet {
		err = n.requireLevel(ctx, p, q.Kind.Op(), consistency) // older servers know no such query
	}
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	if meta, ok := p.here(consistency); ok {
		return p.machine.Read(q), meta, nil
	}
	c := p.calls.Read(&q, consistency, n.readWindow(p, consistency))
	if consistency == contract.Consistent && !p.view.Load().self {
		term, _ := p.running.Following()
		c.Confirm(term, p.self.Name)
	}
	r, err := p.drive(ctx, c)
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return r.Answer, contract.LeaderMeta(max(r.Answer.Index, p.machine.Index())), nil
}

// here tells whether a read can be answered from this node's memory without
// asking anybody, and what the answer says of itself.
func (p *partition) here(c contract.Consistency) (contract.Meta, bool) {
	v := p.view.Load()
	switch {
	case c == contract.Stale:
		return contract.Meta{Index: p.machine.Index(), KnownLeader: v.addr != "", LastContact: p.lastContact()}, true
	case c == contract.Default && v.self && v.ready && !v.confirm && p.trans.HasLease(v.term):
		return contract.LeaderMeta(p.machine.Index()), true
	}
	return contract.Meta{}, false
}

// lastContact is how long ago the leader was heard.
func (p *partition) lastContact() time.Duration {
	if p.view.Load().self {
		return 0
	}
	var last time.Time
	if r := p.running.Load(); r != nil {
		last = r.LastContact()
	}
	if last.IsZero() {
		return time.Since(p.started) // never: at least as old as this process
	}
	return time.Since(last)
}

// attempt is one sending of a call.
type attempt struct {
	view *leaderView   // whom it was sent to
	link *forward.Link // nil where that is this node
	id   uint64
}

// drive brings a call to the leader, whoever that is by then, and returns its
// answer. It takes the call over.
func (p *partition) drive(ctx context.Context, c *forward.Call) (forward.Reply, error) {
	handed := c.Kind == forward.KindApply && relay.Retried(ctx) // some leader may have done it
	for tries := 0; ; tries++ {
		view := p.view.Load()
		if view.addr == "" {
			if err := p.pause(ctx, c, view, 0, handed); err != nil {
				return forward.Reply{}, err
			}
			continue
		}
		a, err := p.send(c, view)
		if err != nil {
			c.Release()
			return forward.Reply{}, err
		}
		answered, err := p.await(ctx, c, &a)
		if err != nil {
			return forward.Reply{}, err
		}
		if !answered {
			handed = true
			p.stats.retried()
			c = c.Clone()
			continue
		}
		r, kind := c.Reply, c.Kind
		if (r.Outcome == forward.Busy || r.Outcome == forward.Refused) && kind == forward.KindApply && handed {
			c.Release()
			return forward.Reply{}, errWindow(kind, handed) // refused is this attempt alone: an earlier one may be in the log
		}
		switch r.Outcome {
		case forward.OK:
			c.Release()
			if r.Result.Code == kv.CodeDelayed {
				if handed { // an earlier attempt may be in the log, and its lock have ended since
					return forward.Reply{}, errWindow(kind, handed)
				}
				r.Result.Code = kv.CodeOK
			}
			return r, nil
		case forward.Busy:
			c.Release()
			return forward.Reply{}, contract.ErrBusy
		case forward.Refused:
			c.Release()
			return forward.Reply{}, fmt.Errorf("the leader refused the request: %s", r.Text)
		case forward.Unknown:
			handed = true
		}
		p.stats.retried()
		if err := p.pause(ctx, c, view, tries+1, handed); err != nil {
			return forward.Reply{}, err
		}
	}
}

// send starts an attempt.
func (p *partition) send(c *forward.Call, view *leaderView) (attempt, error) {
	a := attempt{view: view}
	if view.self {
		c.Serve(p)
		return a, nil
	}
	a.link = p.link(peernet.Peer{ID: view.id, Addr: view.addr})
	if a.link == nil {
		return a, contract.ErrStopping
	}
	p.stats.forwarded()
	var err error
	a.id, err = a.link.Send(c)
	return a, err
}

// await waits for the answer of an attempt. It returns false if there is a
// new leader, and so perhaps nobody left to answer. With an error the call is
// gone.
func (p *partition) await(ctx context.Context, c *forward.Call, a *attempt) (bool, error) {
	for {
		select {
		case <-c.Done:
			return true, nil
		case <-a.view.changed:
			next := p.view.Load()
			if next.addr != "" && !a.view.sameLeader(next) {
				if answered := a.abandon(c); answered {
					return true, nil
				}
				return false, nil
			}
			// The same leader under a new view, or none yet: the old one may
			// still answer.
			a.view = a.view.under(next)
		case <-c.Deadline.C:
			return false, p.giveUp(c, a, errWindow(c.Kind, true))
		case <-ctx.Done():
			return false, p.giveUp(c, a, ctx.Err())
		}
	}
}

// under is the leader of v with next's signal of change.
func (v *leaderView) under(next *leaderView) *leaderView {
	return &leaderView{addr: v.addr, id: v.id, term: v.term, self: v.self, changed: next.changed}
}

// abandon gives an attempt up; true means that its answer came just now.
func (a *attempt) abandon(c *forward.Call) bool {
	if a.link != nil {
		a.link.Forget(a.id)
	}
	select {
	case <-c.Done:
		return true
	default:
		return false
	}
}

// giveUp ends a call that was sent. Its memory is left to the collector:
// somebody may be about to answer.
func (p *partition) giveUp(c *forward.Call, a *attempt, err error) error {
	if a.link != nil {
		a.link.Forget(a.id)
	}
	c.Deadline.Stop()
	return err
}

// pause waits until another attempt may go better: the leader changed, or, if
// that takes long, the same one may be back. With an error the call is gone.
func (p *partition) pause(ctx context.Context, c *forward.Call, view *leaderView, tries int, handed bool) error {
	var again <-chan time.Time // nil where there is no leader to try again
	if view.addr != "" {
		t := time.NewTimer(forward.Backoff(tries))
		defer t.Stop()
		again = t.C
	}
	var err error
	select {
	case <-view.changed:
		return nil
	case <-again:
		return nil
	case <-c.Deadline.C:
		err = errWindow(c.Kind, handed)
	case <-ctx.Done():
		err = ctx.Err()
	case <-p.stopped:
		err = contract.ErrStopping
	}
	c.Release()
	return err
}

// errWindow is the error of a call whose retry window is over.
func errWindow(kind forward.Kind, handed bool) error {
	if kind == forward.KindApply && handed {
		return fmt.Errorf("%w: a leader took it and did not answer in time: read the key and decide", contract.ErrOutcomeUnknown)
	}
	return contract.ErrNoLeader
}

var errRaftEnded = errors.New("raft stopped by itself")

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// settingsTimeout is how long a change of the settings waits until this node has applied it, so that the client can read it here.
const settingsTimeout = 2 * time.Second

// Apply implements feature.Replica.
func (r *Replica) Apply(ctx context.Context, cmd kv.Command) (kv.Result, error) {
	return r.Write(ctx, cmd, Relayed{})
}

// Relayed describes a write that a client node has numbered. The zero value is for any other write.
type Relayed struct {
	ID kv.ID
	// Retried means that an earlier attempt may have been applied.
	Retried bool
}

// Write replicates a command, and returns once the leader has applied it. Across an election it waits and resends the
// command with the same ID, so that it is applied once.
//
// Errors: contract.ErrNoLeader if no leader received it within the retry window, ErrOutcomeUnknown if one did and never
// responded, ErrBusy, ErrStopping, admission.ErrQuota, kv.ErrInvalid, or ctx's error, after which the command may still be applied.
func (r *Replica) Write(ctx context.Context, cmd kv.Command, relayed Relayed) (kv.Result, error) {
	if err := r.serving(ctx, contract.Default); err != nil {
		return kv.Result{}, err
	}
	if err := cmd.ValidateAt(max(r.machine.Level(), formatlevel.Floor)); err != nil {
		return kv.Result{}, err
	}
	if err := r.requireLevel(ctx, cmd.Op, contract.Default); err != nil {
		return kv.Result{}, err
	}
	start := time.Now()
	cmd = cmd.At(r.opts.TimeOfDay())
	if r.opts.Author != nil {
		cmd.Author = r.machine.AuthorFor(cmd.Op, func() kv.Author {
			sender := r.opts.Author(ctx)
			sender.Node = cmp.Or(sender.Node, r.opts.Node)
			return sender
		})
	}
	if cmd.ID = relayed.ID; cmd.ID == (kv.ID{}) {
		seq, floor, ok := r.window.Begin()
		if !ok {
			return kv.Result{}, contract.ErrBusy
		}
		defer r.window.End(seq)
		cmd.ID = kv.ID{Origin: r.opts.Origin, Seq: seq, Floor: floor}
	}
	reply, err := r.deliver(ctx, r.calls.Write(&cmd, r.opts.RetryWindow), relayed.Retried)
	switch {
	case err != nil:
		return kv.Result{}, err
	case reply.Result.Code == kv.CodeExpired:
		return kv.Result{}, fmt.Errorf("%w: %s", contract.ErrOutcomeUnknown, reply.Result.Message)
	}
	took := time.Since(start)
	r.stats.apply.AddDuration(took)
	r.opts.OnWrite(took)
	if cmd.Op == kv.OpSettings {
		_ = r.awaitState(ctx, settingsTimeout, func() bool { return r.machine.Index() >= reply.Result.Index }) // the write has succeeded either way
	}
	return reply.Result, nil
}

// Read runs a query. Use List to read a long list in pages.
func (r *Replica) Read(ctx context.Context, q kv.Query, consistency contract.Consistency) (kv.Answer, contract.Meta, error) {
	if q.Kind.IsList() {
		return r.readWhole(ctx, q, consistency)
	}
	err := r.serving(ctx, consistency)
	if err == nil && q.Kind != kv.QueryGet { // a key reads the same at every level
		err = r.requireLevel(ctx, q.Kind.Op(), consistency)
	}
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	if meta, ok := r.localMeta(consistency); ok {
		return r.machine.Read(q), meta, nil
	}
	c := r.calls.Read(&q, consistency, r.readWindow(consistency))
	if consistency == contract.Consistent && !r.leaderInfo.Load().Self {
		if term, _ := r.running.Following(); term > 0 { // until raft runs, Start may be writing r.id
			c.Confirm(term, r.id)
		}
	}
	reply, err := r.deliver(ctx, c, false)
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return reply.Answer, contract.LeaderMeta(max(reply.Answer.Index, r.machine.Index())), nil
}

// localMeta reports whether a read can be served locally without contacting another server, and returns its metadata.
func (r *Replica) localMeta(c contract.Consistency) (contract.Meta, bool) {
	v := r.leaderInfo.Load()
	switch {
	case c == contract.Stale:
		return r.Meta(), true
	case c == contract.Default && v.Self && v.Ready && !v.confirm && r.trans.HasLease(v.Term):
		return contract.LeaderMeta(r.machine.Index()), true
	}
	return contract.Meta{}, false
}

// lastContact returns the time since the last contact with the leader.
func (r *Replica) lastContact() time.Duration {
	if r.leaderInfo.Load().Self {
		return 0
	}
	var last time.Time
	if rf := r.running.Load(); rf != nil {
		last = rf.LastContact()
	}
	if last.IsZero() {
		return time.Since(r.started) // never: at least as old as this process
	}
	return time.Since(last)
}

// An attempt is one transmission of a call.
type attempt struct {
	leaderInfo *LeaderInfo   // the leader that it was sent to
	link       *forward.Link // nil if this node leads
	id         uint64
}

// deliver sends a call to the current leader, retrying across elections, and returns the reply. It takes ownership of the
// call. maybeApplied means that a leader may already have applied it.
func (r *Replica) deliver(ctx context.Context, c *forward.Call, maybeApplied bool) (forward.Reply, error) {
	for tries := 0; ; tries++ {
		leaderInfo := r.leaderInfo.Load()
		if leaderInfo.Addr == "" {
			if err := r.pause(ctx, c, leaderInfo, 0, maybeApplied); err != nil {
				return forward.Reply{}, err
			}
			continue
		}
		a, err := r.send(c, leaderInfo)
		if err != nil {
			c.Release()
			return forward.Reply{}, err
		}
		answered, err := r.await(ctx, c, &a)
		if err != nil {
			return forward.Reply{}, err
		}
		if !answered {
			maybeApplied = true
			r.stats.retried()
			c = c.Clone()
			continue
		}
		reply, kind := c.Reply, c.Kind
		if (reply.Outcome == forward.Busy || reply.Outcome == forward.Refused) && kind == forward.KindApply && maybeApplied {
			c.Release()
			return forward.Reply{}, errWindow(kind, maybeApplied) // only this attempt was refused: an earlier one may be in the log
		}
		switch reply.Outcome {
		case forward.OK:
			c.Release()
			if reply.Result.Code == kv.CodeDelayed { // only from a leader of the previous release, right after a raise from below level 6
				if maybeApplied { // an earlier attempt may have acquired the lock, and lost it since
					return forward.Reply{}, errWindow(kind, maybeApplied)
				}
				reply.Result.Code = kv.CodeOK
			}
			return reply, nil
		case forward.Busy:
			c.Release()
			return forward.Reply{}, contract.ErrBusy
		case forward.Refused:
			c.Release()
			return forward.Reply{}, refusal(reply.Text)
		case forward.Unknown:
			maybeApplied = true
		}
		r.stats.retried()
		if err := r.pause(ctx, c, leaderInfo, tries+1, maybeApplied); err != nil {
			return forward.Reply{}, err
		}
	}
}

// refusal returns the error for the outcome Refused. The class of a quota error travels as the prefix of the text, and that of a
// pending migration as its suffix.
func refusal(text string) error {
	if strings.HasPrefix(text, admission.ErrQuota.Error()) {
		return admission.ParseQuotaError(text)
	}
	if why, pending := strings.CutSuffix(text, contract.ErrMigrationPending.Error()); pending {
		return fmt.Errorf("%s%w", why, contract.ErrMigrationPending)
	}
	return fmt.Errorf("the leader refused the request: %s", text)
}

// send starts an attempt.
func (r *Replica) send(c *forward.Call, leaderInfo *LeaderInfo) (attempt, error) {
	a := attempt{leaderInfo: leaderInfo}
	if leaderInfo.Self {
		c.Serve(r)
		return a, nil
	}
	a.link = r.link(peernet.Peer{ID: leaderInfo.ID, Addr: leaderInfo.Addr})
	if a.link == nil {
		return a, contract.ErrStopping
	}
	r.stats.forwarded()
	var err error
	a.id, err = a.link.Send(c)
	return a, err
}

// await waits for the reply to an attempt. It returns false if there is a new leader, because the old one may never reply.
// After an error the call must not be used.
func (r *Replica) await(ctx context.Context, c *forward.Call, a *attempt) (bool, error) {
	for {
		select {
		case <-c.Done:
			return true, nil
		case <-a.leaderInfo.Changed:
			next := r.leaderInfo.Load()
			if next.Addr != "" && !a.leaderInfo.sameLeader(next) {
				if answered := a.abandon(c); answered {
					return true, nil
				}
				return false, nil
			}
			// The leader is unchanged or has no successor yet, so it may still reply.
			a.leaderInfo = a.leaderInfo.withSignal(next)
		case <-c.Deadline.C:
			return false, r.cancelAttempt(c, a, errWindow(c.Kind, true))
		case <-ctx.Done():
			return false, r.cancelAttempt(c, a, ctx.Err())
		}
	}
}

// abandon abandons an attempt, and reports whether its reply has just arrived.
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

// cancelAttempt abandons a call that was sent. It is left to the garbage collector, because a reply may be about to arrive.
func (r *Replica) cancelAttempt(c *forward.Call, a *attempt, err error) error {
	if a.link != nil {
		a.link.Forget(a.id)
	}
	c.Deadline.Stop()
	return err
}

// pause waits until a retry may succeed: the leader has changed, or the backoff for the same one has expired. After an
// error the call must not be used.
func (r *Replica) pause(ctx context.Context, c *forward.Call, leaderInfo *LeaderInfo, tries int, maybeApplied bool) error {
	var backoff <-chan time.Time // nil without a leader to retry
	if leaderInfo.Addr != "" {
		t := time.NewTimer(forward.Backoff(tries))
		defer t.Stop()
		backoff = t.C
	}
	var err error
	select {
	case <-leaderInfo.Changed:
		return nil
	case <-backoff:
		return nil
	case <-c.Deadline.C:
		err = errWindow(c.Kind, maybeApplied)
	case <-ctx.Done():
		err = ctx.Err()
	case <-r.stopped:
		err = contract.ErrStopping
	}
	c.Release()
	return err
}

// errWindow returns the error of a call whose retry window has expired.
func errWindow(kind forward.Kind, maybeApplied bool) error {
	if kind == forward.KindApply && maybeApplied {
		return fmt.Errorf("%w: a leader accepted it but did not respond in time: read the key to find out whether it was applied", contract.ErrOutcomeUnknown)
	}
	return contract.ErrNoLeader
}

// List runs a list query and calls page for each page. See authz.Backend.
func (r *Replica) List(ctx context.Context, q kv.Query, consistency contract.Consistency, page func(kv.Answer, contract.Meta) error) error {
	if err := r.serving(ctx, consistency); err != nil {
		return err
	}
	if meta, ok := r.localMeta(consistency); ok {
		return forward.ScanPages(r.machine.Scan(q), func(a kv.Answer) error { return page(a, meta) })
	}
	reply, err := r.deliver(ctx, r.calls.Read(&q, consistency, r.readWindow(consistency)), false)
	if err != nil {
		return err
	}
	meta := contract.LeaderMeta(max(reply.Answer.Index, r.machine.Index()))
	return reply.Pages(ctx, func(a kv.Answer) error { return page(a, meta) })
}

// readWhole collects all pages of a list.
func (r *Replica) readWhole(ctx context.Context, q kv.Query, consistency contract.Consistency) (whole kv.Answer, meta contract.Meta, err error) {
	err = r.List(ctx, q, consistency, func(a kv.Answer, m contract.Meta) error {
		a.Entries, a.Keys = append(whole.Entries, a.Entries...), append(whole.Keys, a.Keys...)
		whole, meta = a, m
		return nil
	})
	if err != nil {
		return kv.Answer{}, contract.Meta{}, err
	}
	return whole, meta, nil
}

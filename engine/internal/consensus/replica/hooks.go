// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// An Observer sees the log as the state machine does. Its methods must not block.
type Observer interface {
	// Observe is called before an entry is applied. If it returns true, the entry is a marker and is skipped.
	Observe(*raft.Log) bool
	// Restored is called after a snapshot has replaced the state.
	Restored()
}

// hooks holds the callbacks of the features and the observer. They do not change after Start.
type hooks struct {
	features []feature.Hooks
	admit    []func(cmd []byte) error
	observer Observer // may be nil
	// The log ended with this entry when raft started.
	startTerm, startIndex uint64
}

// noteStart must be called before raft starts. A log that is empty replays nothing, and raft reports an unreadable one.
func (h *hooks) noteStart(entries raft.LogStore) {
	var last raft.Log
	index, err := entries.LastIndex()
	if err == nil && index > 0 && entries.GetLog(index, &last) == nil {
		h.startTerm, h.startIndex = last.Term, last.Index
	}
}

// Use adds the hooks of a feature. It must be called before Start.
func (r *Replica) Use(h feature.Hooks) {
	r.hooks.features = append(r.hooks.features, h)
	if h.Admit != nil {
		r.hooks.admit = append(r.hooks.admit, h.Admit)
	}
}

// SetObserver sets the observer of the log. It must be called before Start.
func (r *Replica) SetObserver(o Observer) { r.hooks.observer = o }

func (r *Replica) startHooks() {
	for _, h := range r.hooks.features {
		if h.Run != nil {
			r.tasks.start(func() { h.Run(r.ctx) })
		}
		if h.Lead != nil {
			r.tasks.start(func() { r.eachTerm(h.Lead) })
		}
	}
}

func (h *hooks) applied(log *raft.Log, commands []kv.Run, notices []kv.Notice) {
	replayed := log.Index <= h.startIndex && log.Term <= h.startTerm // a later leader may have replaced the end
	entry := feature.Entry{Term: log.Term, Index: log.Index, At: log.AppendedAt, Replayed: replayed}
	for i := range h.features {
		if applied := h.features[i].Applied; applied != nil {
			applied()
		}
		if changed := h.features[i].Changed; changed != nil && len(commands) > 0 {
			changed(entry, commands)
		}
		if noticed := h.features[i].Noticed; noticed != nil && len(notices) > 0 {
			noticed(entry, notices)
		}
	}
}

func (h *hooks) restored() {
	for _, f := range h.features {
		if f.Restored != nil {
			f.Restored()
		}
	}
	if h.observer != nil {
		h.observer.Restored()
	}
}

// eachTerm calls lead for each term that this server leads, until the replica stops.
func (r *Replica) eachTerm(lead func(context.Context, feature.Leader)) {
	for r.ctx.Err() == nil {
		v := r.leaderInfo.Load()
		if !v.Ready {
			select {
			case <-v.Changed:
			case <-r.ctx.Done():
			}
			continue
		}
		term, cancel := r.while(r.ctx, func(now *LeaderInfo) bool { return now.Ready && now.Term == v.Term })
		lead(term, v.leader)
		<-term.Done()
		cancel()
	}
}

// while returns a context that is canceled when the LeaderInfo no longer meets a condition.
func (r *Replica) while(ctx context.Context, holds func(*LeaderInfo) bool) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		defer cancel()
		for v := r.leaderInfo.Load(); holds(v); v = r.leaderInfo.Load() {
			select {
			case <-v.Changed:
			case <-ctx.Done():
				return
			}
		}
	}()
	return ctx, cancel
}

// leadership implements feature.Leader.
type leadership struct {
	r    *Replica
	term uint64
}

func (l *leadership) current() bool {
	v := l.r.leaderInfo.Load()
	return v.Ready && v.Term == l.term
}

func (l *leadership) Term() uint64 { return l.term }

func (l *leadership) LastContact(node string) (at time.Time, isServer bool) {
	if node == l.r.opts.Node {
		return time.Now(), true
	}
	for _, s := range l.r.running.Servers() {
		if peernet.NodeOf(string(s.ID)) == node {
			if sent := l.r.trans.Ack(s.ID).Sent; sent.After(at) {
				at = sent
			}
			isServer = true
		}
	}
	return at, isServer
}

func (l *leadership) Propose(ctx context.Context, cmds ...kv.Command) error {
	if !l.current() {
		return contract.ErrNotLeader
	}
	return l.r.Propose(ctx, cmds...)
}

// proposeTimeout limits how long Propose waits for a majority.
const proposeTimeout = 10 * time.Second

// Propose appends the commands as one entry if this server leads, and waits until it is applied.
func (r *Replica) Propose(ctx context.Context, cmds ...kv.Command) error {
	ctx, cancel := context.WithTimeout(ctx, proposeTimeout)
	defer cancel()
	entry, now := r.machine.AppendHeader(nil), r.opts.TimeOfDay()
	kv.StampBatch(entry, now)
	for _, cmd := range cmds {
		entry = kv.AppendCommand(entry, new(cmd.At(now)))
	}
	return r.WaitFor(ctx, func() raft.Future { return r.raft.Apply(entry, 0) })
}

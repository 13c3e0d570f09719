// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/lockdelay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// delays tracks a partition's lock delays. From level 6 on the state machine enforces them, and
// timers expires them. Delays that started below level 6 exist only in each server's memory, and
// the leader enforces them before a command enters the log (screenLocks).
type delays struct {
	timers lockdelay.Timers

	last atomic.Pointer[time.Time] // the latest time in until; nil if there never was one
	// mu is held while an entry is applied, so that a key is never seen free without its delay.
	mu struct {
		sync.Mutex
		until map[string]time.Time
		swept time.Time // when expired keys were last removed
	}
}

// apply applies a log entry and starts the lock delays that it causes. A replayed entry starts
// them again: its age could only be known by comparing two machines' clocks.
func (d *delays) apply(m *kv.StateMachine, entry []byte) ([]kv.Result, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	results, err := m.Apply(entry)
	for _, e := range m.TakeEnded() {
		if e.Index != 0 {
			d.timers.Start(e)
		} else {
			d.addLocked(e)
		}
	}
	return results, err
}

func (d *delays) addLocked(e kv.Ended) {
	now := time.Now()
	if d.mu.until == nil {
		d.mu.until = map[string]time.Time{}
	}
	if now.Sub(d.mu.swept) > kv.MaxLockDelay {
		maps.DeleteFunc(d.mu.until, func(_ string, until time.Time) bool { return now.After(until) })
		d.mu.swept = now
	}
	until := now.Add(e.Delay)
	for _, key := range e.Keys {
		d.mu.until[string(key)] = until
	}
	if last := d.last.Load(); last == nil || until.After(*last) {
		d.last.Store(&until)
	}
}

// any reports whether a delay that started below level 6 is still running.
func (d *delays) any() bool {
	last := d.last.Load()
	return last != nil && time.Now().Before(*last)
}

// expireDelays runs until the partition stops.
func (p *partition) expireDelays() {
	p.delays.timers.Run(p.stopCh, p.machine, func(entry []byte) error {
		if !p.view.Load().self {
			return contract.ErrNotLeader
		}
		ctx, cancel := context.WithTimeout(p.ctx, changeTime)
		defer cancel()
		return p.awaitRaft(ctx, func() raft.Future { return p.raft.Apply(entry, 0) })
	})
}

// screenLocks enforces, on the leader, the lock delays that the state machine does not know.
// It returns either the command to append or the reply.
func (p *partition) screenLocks(v *leaderView, body []byte) ([]byte, *forward.Reply) {
	replicated := p.machine.Level() >= kv.OpExpireDelay.Level()
	if replicated && !p.delays.any() {
		return body, nil
	}
	if c := (kv.Command{Op: kv.OpOf(body)}); c.Op != kv.OpLock && !c.HasTxn() {
		return body, nil
	}
	if !v.ready { // entries of earlier terms may start delays
		return nil, &forward.Reply{Outcome: forward.NotLeader}
	}
	cmd, _, err := kv.DecodeCommand(body)
	if err != nil {
		return nil, &forward.Reply{Outcome: forward.Refused, Text: err.Error()}
	}
	p.delays.mu.Lock()
	defer p.delays.mu.Unlock()
	if cmd.Op == kv.OpLock {
		if !p.delayedLocked(cmd.Key) && (replicated || !p.contended(&cmd)) {
			return body, nil
		}
		// A release without a session fails like a refused acquire, on every version. It
		// keeps the ID, so a retry of an acquire that succeeded still gets its first result.
		return kv.AppendCommand(nil, &kv.Command{ID: cmd.ID, Op: kv.OpUnlock, Key: cmd.Key}), nil
	}
	if !p.delays.any() {
		return body, nil
	}
	res, refused := p.machine.TryLocks(cmd.Value, func(key []byte) string {
		if p.delayedLocked(string(key)) {
			return "due to lock delay"
		}
		return ""
	})
	if !refused {
		return body, nil
	}
	res.Code = kv.CodeDelayed
	return nil, &forward.Reply{Outcome: forward.OK, Result: res}
}

// delayedLocked ignores a delay on a key that is held: it comes from a replayed entry.
func (p *partition) delayedLocked(key string) bool {
	return time.Now().Before(p.delays.mu.until[key]) && p.holder(key) == ""
}

// contended reports whether a valid session tries to acquire a key that another one holds. The
// holder's invalidation may already be in flight, and the acquire must not succeed after it.
func (p *partition) contended(acquire *kv.Command) bool {
	holder := p.holder(acquire.Key)
	_, valid := p.machine.Session(acquire.Session)
	return valid && holder != "" && holder != acquire.Session
}

// holder is the ID of the session that holds a key, or empty.
func (p *partition) holder(key string) string {
	if a := p.machine.Read(kv.Query{Kind: kv.QueryGet, Key: key}); a.Found {
		return a.Entries[0].Session
	}
	return ""
}

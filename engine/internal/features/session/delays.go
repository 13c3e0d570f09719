// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/feature"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// delays tracks a partition's lock delays. From level 6 on the state machine enforces them, and
// delayTimers expires them. Delays that started below level 6 exist only in each server's memory, and
// the leader enforces them before a command enters the log (screenLocks).
type delays struct {
	state  *kv.StateMachine
	timers delayTimers

	last atomic.Pointer[time.Time] // the latest time in until; nil if there never was one
	// mu is held while an entry is applied, so that a key is never seen free without its delay.
	mu struct {
		sync.Mutex
		until map[string]time.Time
		swept time.Time // when expired keys were last removed
	}
}

// wrap returns a function that applies a log entry and starts the lock delays that it causes. A replayed entry starts
// them again: its age could only be known by comparing two machines' clocks.
func (d *delays) wrap(apply feature.ApplyFunc) feature.ApplyFunc {
	return func(entry []byte) ([]kv.Result, error) {
		d.mu.Lock()
		defer d.mu.Unlock()
		results, err := apply(entry)
		for _, e := range d.state.TakeEnded() {
			if e.Index != 0 {
				d.timers.Start(e)
			} else {
				d.addLocked(e)
			}
		}
		return results, err
	}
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

// screenLocks enforces, on the leader, the lock delays that the state machine does not know.
// See feature.Hooks.Admit. leads reports whether the entries of earlier terms are applied.
func (d *delays) screenLocks(body []byte, leads func() bool) ([]byte, *kv.Result, error) {
	replicated := d.state.Level() >= kv.OpExpireDelay.Level()
	if replicated && !d.any() {
		return body, nil, nil
	}
	if c := (kv.Command{Op: kv.OpOf(body)}); c.Op != kv.OpLock && !c.HasTxn() {
		return body, nil, nil
	}
	if !leads() { // entries of earlier terms may start delays
		return nil, nil, contract.ErrNotLeader
	}
	cmd, _, err := kv.DecodeCommand(body)
	if err != nil {
		return nil, nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if cmd.Op == kv.OpLock {
		if !d.delayedLocked(cmd.Key) && (replicated || !d.contended(&cmd)) {
			return body, nil, nil
		}
		// Replace the acquire with an unlock that has no session, which on every version fails like a refused acquire. It
		// keeps the ID, so a retry of an acquire that succeeded still gets its first result.
		return kv.AppendCommand(nil, &kv.Command{ID: cmd.ID, Op: kv.OpUnlock, Key: cmd.Key}), nil, nil
	}
	if !d.any() {
		return body, nil, nil
	}
	res, refused := d.state.TryLocks(cmd.Value, func(key []byte) string {
		if d.delayedLocked(string(key)) {
			return "due to lock delay"
		}
		return ""
	})
	if !refused {
		return body, nil, nil
	}
	return nil, &res, nil
}

// delayedLocked ignores a delay on a key that is held: it comes from a replayed entry.
func (d *delays) delayedLocked(key string) bool {
	return time.Now().Before(d.mu.until[key]) && d.holder(key) == ""
}

// contended reports whether a valid session tries to acquire a key that another one holds. The
// holder's invalidation may already be in flight, and the acquire must not succeed after it.
func (d *delays) contended(acquire *kv.Command) bool {
	holder := d.holder(acquire.Key)
	_, valid := d.state.Session(acquire.Session)
	return valid && holder != "" && holder != acquire.Session
}

// holder returns the ID of the session that holds a key, or the empty string.
func (d *delays) holder(key string) string {
	if a := d.state.Read(kv.Query{Kind: kv.QueryGet, Key: key}); a.Found {
		return a.Entries[0].Session
	}
	return ""
}

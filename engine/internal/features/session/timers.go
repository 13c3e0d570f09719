// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package session

import (
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

const (
	// retryInterval is how often a server tries again to expire a delay that is due.
	retryInterval = 100 * time.Millisecond
	// batchSize is how many expirations share a log entry.
	batchSize = 256
)

// delayTimers expires the lock delays that the state machine enforces. The zero value is ready to
// use, and safe for concurrent use.
type delayTimers struct {
	mu struct {
		sync.Mutex
		pending []timer       // earliest first
		wake    chan struct{} // schedule → Run; depth 1; nil before Run; never closed
	}
}

type timer struct {
	due   time.Time
	delay kv.Ended
}

// Start starts timing delays.
func (t *delayTimers) Start(delays ...kv.Ended) {
	now := time.Now()
	for _, d := range delays {
		t.schedule(now.Add(d.Delay), d)
	}
}

func (t *delayTimers) schedule(due time.Time, d kv.Ended) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.pending = slices.Insert(t.mu.pending, t.dueLocked(due), timer{due, d})
	select {
	case t.mu.wake <- struct{}{}:
	default:
	}
}

// dueLocked returns the number of timers that are due by a given time.
func (t *delayTimers) dueLocked(by time.Time) int {
	n, _ := slices.BinarySearchFunc(t.mu.pending, by, func(p timer, by time.Time) int {
		if p.due.After(by) {
			return 1
		}
		return -1
	})
	return n
}

// take removes the timers that are due. The channel next fires when the earliest remaining timer is due.
func (t *delayTimers) take() (due []timer, next <-chan time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	n := t.dueLocked(time.Now())
	due, t.mu.pending = t.mu.pending[:n:n], t.mu.pending[n:]
	if len(t.mu.pending) > 0 {
		next = time.After(time.Until(t.mu.pending[0].due))
	}
	return due, next
}

// Run expires the delays of m until stop is closed. propose appends commands to the log and waits until they are applied;
// on a follower it fails.
func (t *delayTimers) Run(stop <-chan struct{}, m *kv.StateMachine, propose func(...kv.Command) error) {
	wake := make(chan struct{}, 1)
	t.mu.Lock()
	t.mu.wake = wake
	t.mu.Unlock()
	for {
		due, next := t.take()
		if err := expire(due, m, propose); err != nil {
			retry := time.Now().Add(retryInterval)
			for _, d := range due {
				if slices.ContainsFunc(d.delay.Keys, func(key []byte) bool { return m.HasLockDelay(key, d.delay.Index) }) {
					t.schedule(retry, d.delay)
				}
			}
		}
		select {
		case <-next:
		case <-wake:
		case <-stop:
			return
		}
	}
}

func expire(due []timer, m *kv.StateMachine, propose func(...kv.Command) error) error {
	var cmds []kv.Command
	for _, d := range due {
		for _, key := range d.delay.Keys {
			if m.HasLockDelay(key, d.delay.Index) {
				cmds = append(cmds, kv.Command{Op: kv.OpExpireDelay, Key: string(key), Index: d.delay.Index})
			}
		}
	}
	for batch := range slices.Chunk(cmds, batchSize) {
		if err := propose(batch...); err != nil {
			return err
		}
	}
	return nil
}

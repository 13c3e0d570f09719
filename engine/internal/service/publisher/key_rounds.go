// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package publisher

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

const (
	// leaderGrace is how long changes wait for the leader's confirmation. Stale reads do not need it.
	leaderGrace = 200 * time.Millisecond
	// maxKeyLag is how long a round waits for this server to catch up. Client nodes then relay their reads, or ask again.
	maxKeyLag = 3 * time.Second
)

// keyRounds confirms the keys of many connections with one read at the leader. A change is sent together with such a
// confirmation, so the blocking queries that it wakes need no barrier.
type keyRounds struct {
	replica Replica
	// wanted starts a round. Depth 1; never closed.
	wanted  chan struct{}
	applied atomic.Uint64 // viewproto.KeyUpdate.Applied

	mu struct {
		sync.Mutex
		// next has the sessions of the next round, and whether each still has to be woken if that is late.
		next map[*session]bool
	}
}

func newKeyRounds(replica Replica) *keyRounds {
	return &keyRounds{replica: replica, wanted: make(chan struct{}, 1)}
}

// add wakes sessions after a round that starts later than the call.
func (r *keyRounds) add(sessions ...*session) {
	if len(sessions) == 0 {
		return
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.next == nil {
		r.mu.next = make(map[*session]bool, len(sessions))
	}
	for _, s := range sessions {
		r.mu.next[s] = true
	}
	signal(r.wanted)
}

// remove releases a session that has ended.
func (r *keyRounds) remove(s *session) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.mu.next, s)
}

func (r *keyRounds) run(ctx context.Context) {
	for {
		select {
		case <-r.wanted:
			r.round(ctx)
		case <-ctx.Done():
			return
		}
	}
}

func (r *keyRounds) round(ctx context.Context) {
	r.mu.Lock()
	sessions := r.mu.next
	r.mu.next = nil
	r.mu.Unlock()
	if len(sessions) == 0 {
		return
	}
	starts := make(map[*session]uint64, len(sessions))
	for s := range sessions {
		s.mu.Lock()
		starts[s] = s.mu.clock.atLeast(time.Now())
		s.mu.Unlock()
	}
	done := make(chan struct{})
	late := time.AfterFunc(leaderGrace, func() { r.wakeUnconfirmed(sessions, done) })
	keys, _, err := r.replica.Keyspace(ctx, "", contract.Default, maxKeyLag)
	late.Stop()
	close(done)
	if err == nil {
		r.applied.Store(keys.Index(""))
	}
	for s, start := range starts {
		if err == nil {
			s.mu.Lock()
			s.mu.keysConfirmed = max(s.mu.keysConfirmed, start)
			s.mu.Unlock()
		}
		s.wakeUp()
	}
}

// wakeUnconfirmed lets the sessions of a late round send their changes, and those of the next one until done is closed.
func (r *keyRounds) wakeUnconfirmed(sessions map[*session]bool, done <-chan struct{}) {
	for s := range sessions {
		s.wakeUp()
	}
	for {
		r.mu.Lock()
		for s, asleep := range r.mu.next {
			if asleep {
				r.mu.next[s] = false
				s.wakeUp()
			}
		}
		r.mu.Unlock()
		select {
		case <-time.After(leaderGrace):
		case <-done:
			return
		}
	}
}

// A nodeClock is the last reading of a client node's clock, which is the number of a ping, and the time of its arrival.
type nodeClock struct {
	number  uint64
	arrival time.Time
}

// atLeast returns a number that the client node's clock has reached. Like the leader's lease, it assumes that this server's
// clock runs at most 20% faster.
func (c nodeClock) atLeast(now time.Time) uint64 {
	if c.number == 0 {
		return 0
	}
	return c.number + uint64(now.Sub(c.arrival).Microseconds())*5/6
}

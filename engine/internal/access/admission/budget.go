// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import "sync"

// A budget divides a resource among clients. One client may take 7/8 of it; the rest is for clients that hold little.
type budget struct {
	capacity int64
	refusal  *Refusal

	mu struct {
		sync.Mutex
		total int64
		held  map[Client]int64 // Invariant: the values are positive, and their sum is total
	}
}

// newBudget returns nil if the capacity is 0, which means unlimited.
func newBudget(capacity int64, refusal *Refusal) *budget {
	if capacity == 0 {
		return nil
	}
	b := &budget{capacity: capacity, refusal: refusal}
	b.mu.held = map[Client]int64{}
	return b
}

// take reserves n units if they are available to the client.
func (b *budget) take(client Client, n int64) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	held, limit := b.mu.held[client], b.capacity
	if held > 0 && held+n > b.capacity/64 {
		limit -= limit / 8
	}
	if b.mu.total+n > limit {
		return false
	}
	b.mu.total += n
	b.mu.held[client] += n
	return true
}

func (b *budget) release(client Client, n int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mu.total -= n
	if b.mu.held[client] -= n; b.mu.held[client] == 0 {
		delete(b.mu.held, client)
	}
}

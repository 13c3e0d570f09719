// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// A Window numbers this node's writes to one partition. It tracks the floor: the lowest number that may still be retried.
// The state machine may forget the results below it.
type Window struct {
	mu struct {
		sync.Mutex
		// floor ≤ every number in flight < next.
		floor, next uint64
		// done has one bit per number, modulo contract.MaxOutstanding. It is set if the write has completed while an
		// older one is in flight. Bits outside floor … next are 0.
		done [contract.MaxOutstanding / 64]uint64
	}
}

// NewWindow returns a window that starts at 1.
func NewWindow() *Window {
	w := &Window{}
	w.mu.floor, w.mu.next = 1, 1
	return w
}

// Begin returns a new number and the floor. ok is false if too many writes were started since the oldest one in flight.
func (w *Window) Begin() (seq, floor uint64, ok bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.next-w.mu.floor >= contract.MaxOutstanding {
		return 0, 0, false
	}
	seq = w.mu.next
	w.mu.next++
	return seq, w.mu.floor, true
}

// End records that seq will not be sent again.
func (w *Window) End(seq uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if seq != w.mu.floor {
		w.mu.done[seq%contract.MaxOutstanding/64] |= 1 << (seq % 64)
		return
	}
	for w.mu.floor++; w.mu.floor < w.mu.next; w.mu.floor++ {
		word, bit := &w.mu.done[w.mu.floor%contract.MaxOutstanding/64], uint64(1)<<(w.mu.floor%64)
		if *word&bit == 0 {
			return
		}
		*word &^= bit
	}
}

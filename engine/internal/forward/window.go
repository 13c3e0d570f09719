// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package forward

import (
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
)

// Window numbers the writes of this node to one partition, and knows the
// lowest number that may still be retried: the floor, below which the state
// machine may forget results.
type Window struct {
	mu struct {
		sync.Mutex
		// floor ≤ every number under way < next.
		floor, next uint64
		// ended has a bit per number modulo contract.MaxOutstanding: done with, though
		// an older one is not. Invariant: bits outside of floor … next are 0.
		ended [contract.MaxOutstanding / 64]uint64
	}
}

// NewWindow returns a window that starts at 1.
func NewWindow() *Window {
	w := &Window{}
	w.mu.floor, w.mu.next = 1, 1
	return w
}

// Begin returns a new number and the floor; ok is false where too many are
// under way, or one has been for very long.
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

// End says that seq will not be sent again.
func (w *Window) End(seq uint64) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if seq != w.mu.floor {
		w.mu.ended[seq%contract.MaxOutstanding/64] |= 1 << (seq % 64)
		return
	}
	for w.mu.floor++; w.mu.floor < w.mu.next; w.mu.floor++ {
		word, bit := &w.mu.ended[w.mu.floor%contract.MaxOutstanding/64], uint64(1)<<(w.mu.floor%64)
		if *word&bit == 0 {
			return
		}
		*word &^= bit
	}
}

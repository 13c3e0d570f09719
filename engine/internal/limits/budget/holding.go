// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

import (
	"sync/atomic"
	"time"
)

// A Holding is something that a client makes the node hold. It is safe for concurrent use. A nil Holding accepts every call.
type Holding struct {
	ledger  *Ledger
	evict   func()                  // does not change after an eviction
	conn    Conn                    // nil unless Admit created the holding
	account atomic.Pointer[account] // nil once released or evicted; written under the ledger's mutex
	evicted atomic.Pointer[Refusal]

	// The ledger's mutex guards the rest.
	kind     Kind
	cost     Cost
	attached bool   // the cost is counted
	turn     uint64 // when it last changed
	ranks    [dimensions]rank[*Holding]

	// What conn last reported. Invariant: a connection is in the ledger's due ranking if and only if that is Busy.
	standing Standing
	since    time.Time
	due      rank[*Holding]
}

// lock takes the ledger's mutex if the holding is still charged.
func (h *Holding) lock() bool {
	if h == nil {
		return false
	}
	h.ledger.mu.Lock()
	if h.account.Load() == nil {
		h.ledger.mu.Unlock()
		return false
	}
	return true
}

// Resize changes the cost. Only an increase can be refused, which leaves the holding as it was. After an eviction it
// returns the reason, and after Release it does nothing.
func (h *Holding) Resize(cost Cost) error {
	if !h.lock() {
		return h.Err()
	}
	return h.ledger.grantAndUnlock(h, h.account.Load(), demand{kind: h.kind, cost: cost, granted: h.cost, headroom: headroom})
}

// Change is Move and Resize in one step.
func (h *Holding) Change(c Client, k Kind, cost Cost) error { return h.change(c, k, cost, false) }

// TryChange is Change for a caller that has an alternative. A refusal is not recorded.
func (h *Holding) TryChange(c Client, k Kind, cost Cost) error { return h.change(c, k, cost, true) }

func (h *Holding) change(c Client, k Kind, cost Cost, quiet bool) error {
	if !h.lock() {
		return h.Err()
	}
	return h.ledger.grantAndUnlock(h, h.accountOfLocked(c), demand{kind: k, cost: cost, granted: h.cost, headroom: headroom, quiet: quiet})
}

// Claim is Change for something that lasts, such as a blocking query. All of the cost counts as new, and a group may use only
// 7/8 of a resource in this way, so that its short requests still succeed.
func (h *Holding) Claim(c Client, k Kind, cost Cost) error {
	if !h.lock() {
		return h.Err()
	}
	return h.ledger.grantAndUnlock(h, h.accountOfLocked(c), demand{kind: k, cost: cost, headroom: claimHeadroom})
}

// accountOfLocked is Ledger.accountLocked, without a lookup for the client that is already charged.
func (h *Holding) accountOfLocked(c Client) *account {
	if a := h.account.Load(); a.client == c {
		return a
	}
	return h.ledger.accountLocked(c)
}

// Client returns the client that is charged. ok is false once the holding was released or evicted. It takes no lock.
func (h *Holding) Client() (c Client, ok bool) {
	if h != nil {
		if a := h.account.Load(); a != nil {
			return a.client, true
		}
	}
	return Client{}, false
}

// Move charges the holding to another client, or changes its kind.
func (h *Holding) Move(c Client, k Kind) {
	if h.lock() {
		defer h.ledger.mu.Unlock()
		h.moveLocked(c, k)
	}
}

// Transfer gives an evictable holding to another owner, with that owner's client and evict function. It returns false if
// the holding was evicted.
func (h *Holding) Transfer(c Client, evict func()) bool {
	if !h.lock() {
		return h.Err() == nil
	}
	defer h.ledger.mu.Unlock()
	h.evict = evict
	h.moveLocked(c, h.kind)
	return true
}

func (h *Holding) moveLocked(c Client, k Kind) {
	l, from := h.ledger, h.account.Load()
	l.detachLocked(h)
	l.attachLocked(h, h.accountOfLocked(c), k, h.cost)
	l.retireLocked(from)
}

// Release ends the holding. It may be called more than once, and after an eviction.
func (h *Holding) Release() {
	if h.lock() {
		defer h.ledger.mu.Unlock()
		h.ledger.detachLocked(h)
		h.ledger.endLocked(h)
	}
}

// Err returns the *Refusal for which the holding was evicted, or nil.
func (h *Holding) Err() error {
	if h != nil {
		if r := h.evicted.Load(); r != nil {
			return r
		}
	}
	return nil
}

// CountRequest counts a request of the holding's client. It takes no lock.
func (h *Holding) CountRequest() {
	if h != nil {
		if a := h.account.Load(); a != nil {
			a.requests.Add(1)
		}
	}
}

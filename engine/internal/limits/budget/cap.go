// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package budget

// CapOptions configure a Cap.
type CapOptions struct {
	// Max is the number of places. It must be positive.
	Max int
	// Full describes the limit. The ledger adds to Why what has happened to the client.
	Full Refusal
	// Patient is for connections that can wait for a place, so that a burst queues instead of failing. One of them replaces
	// only a connection of the heaviest client that is not Busy, and all places are open to every client.
	Patient bool
	// Pinned keeps the holdings from being evicted for memory or descriptors.
	Pinned bool
}

// A Cap limits the number of the holdings whose Cost names it. It is safe for concurrent use.
type Cap struct {
	ledger   *Ledger
	pinned   bool
	resource resource // guarded by the ledger's mutex
}

// NewCap returns a cap for the holdings of this ledger, which must not be nil. It lasts as long as the ledger.
func (l *Ledger) NewCap(o CapOptions) *Cap {
	l.mu.Lock()
	defer l.mu.Unlock()
	r := resource{id: l.mu.resources, limit: int64(o.Max), reasons: reasonsOf(o.Full), patient: o.Patient}
	l.mu.resources++
	return &Cap{ledger: l, pinned: o.Pinned, resource: r}
}

// favoredPlaces is how many places a favored client may hold before it is treated like any other.
const favoredPlaces = 16

// Favor replaces the set of clients that are evicted last, as long as each holds only a few places. It applies to a client
// from its next holding on. The cap keeps the map.
func (c *Cap) Favor(clients map[Client]bool) {
	c.ledger.mu.Lock()
	defer c.ledger.mu.Unlock()
	c.resource.favored = clients
}

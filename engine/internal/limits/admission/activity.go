// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package admission

import (
	"net/http"
	"sync/atomic"
)

// writeActivity tells the gate whether the node takes part in writes. A client node sees only its requests, whereas a server
// also commits and replicates those that other servers have received.
type writeActivity struct {
	requests atomic.Uint64
	data     atomic.Pointer[Quota] // nil on a client node
}

// FollowData makes the writes that are applied to a server's partitions count like those that it receives.
func (c *Controller) FollowData(data *Quota) { c.writes.data.Store(data) }

// note counts a request if it may be a write.
func (a *writeActivity) note(r *http.Request) {
	if r.Method != http.MethodGet && r.Method != http.MethodHead {
		a.requests.Add(1)
	}
}

// count returns a number that changes with each write. It does not block.
func (a *writeActivity) count() uint64 {
	n := a.requests.Load()
	if data := a.data.Load(); data != nil {
		for _, state := range *data.states.Load() {
			n += state.Index()
		}
	}
	return n
}

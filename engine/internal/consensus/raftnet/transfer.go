// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftnet

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Raft usually has one connection to a follower, and opens another for a request that finds it busy. A leader often gives
// way because its links fail, and a path that drops large packets lets no TLS handshake pass. So the request that starts
// the successor's election waits for the connection of the heartbeats. A heartbeat never waits, because the lease depends on it.

// heartbeatWait limits that wait. It is well below the time after which the followers start an election themselves.
const heartbeatWait = 100 * time.Millisecond

// TimeoutNow implements raft.Transport. It still opens a connection if a heartbeat is overdue, or if a read sends the next
// one first.
func (t *Transport) TimeoutNow(id raft.ServerID, addr raft.ServerAddress, args *raft.TimeoutNowRequest, resp *raft.TimeoutNowResponse) error {
	if returned := t.heartbeats.to(id); returned != nil {
		select {
		case <-returned: // also when the transport closes
		case <-time.After(heartbeatWait):
		}
	}
	return t.NetworkTransport.TimeoutNow(id, target(id, addr), args, resp)
}

// ForceElection makes a follower start an election as in a leadership transfer, even while raft's main loop hangs.
func (t *Transport) ForceElection(to raft.Server) error {
	return t.TimeoutNow(to.ID, to.Address, &raft.TimeoutNowRequest{RPCHeader: t.header()}, new(raft.TimeoutNowResponse))
}

// heartbeatsInFlight tracks the latest heartbeat to each follower until it returns.
type heartbeatsInFlight struct {
	mu       sync.Mutex
	returned map[raft.ServerID]chan struct{} // closed by the function that begin returns
}

// begin records a heartbeat. Call end when its connection is idle again.
func (h *heartbeatsInFlight) begin(id raft.ServerID) (end func()) {
	returned := make(chan struct{})
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.returned == nil {
		h.returned = map[raft.ServerID]chan struct{}{}
	}
	h.returned[id] = returned
	return func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.returned[id] == returned {
			delete(h.returned, id)
		}
		close(returned)
	}
}

// to returns a channel that is closed when the heartbeat to a follower has returned, or nil if none is in flight.
func (h *heartbeatsInFlight) to(id raft.ServerID) <-chan struct{} {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.returned[id]
}

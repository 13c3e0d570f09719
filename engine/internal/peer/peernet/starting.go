// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"net"
	"time"
)

// startingWait covers an election, and leaves the caller time to read a refusal.
const startingWait = HandshakeTimeout - 500*time.Millisecond

// awaitAPI delays a client node until a starting server serves it. Its handshake is complete by then, so a refusal would make
// the whole fleet repeat that work at every server during the first election.
func (m *Mux) awaitAPI(conn net.Conn, p *preamble) error {
	if p.kind != KindAPI {
		return nil
	}
	m.mu.Lock()
	fromServer := m.mu.nodes[p.from]
	m.mu.Unlock()
	if !m.isServer() || fromServer {
		return nil
	}
	select {
	case <-m.servesAPI.Done():
	case <-time.After(startingWait):
	}
	return conn.SetDeadline(time.Now().Add(HandshakeTimeout))
}

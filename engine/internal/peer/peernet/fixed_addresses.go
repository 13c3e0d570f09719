// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// callBackTimeout is how long an unreachable configured address delays a new process. It allows for one retransmission.
const callBackTimeout = 1500 * time.Millisecond

// FixAddresses declares that servers do not move from the addresses in SetServers.
func (m *Mux) FixAddresses() { m.fixedAddresses.Store(true) }

// fixedAddress returns the only address at which a node may run, or the empty string.
func (m *Mux) fixedAddress(node string) string {
	if !m.fixedAddresses.Load() {
		return ""
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.mu.servers {
		if s.Name == node {
			return s.Address
		}
	}
	return ""
}

// callBack refuses a new process if another one responds at the server's fixed address. The address that p states is no
// evidence, because a copy has the configuration of its original. After a restart, the call reaches p itself, and accepts it.
func (m *Mux) callBack(partition string, p process, after moment) error {
	node := NodeOf(p.Server)
	address := m.fixedAddress(node)
	if address == "" || !m.processes.wouldReplace(partition, p) {
		return nil
	}
	m.processes.challenge(partition, p.Server)
	ctx, cancel := context.WithCancel(m.ctx) // a deadline would not limit the preamble
	defer cancel()
	defer time.AfterFunc(callBackTimeout, cancel).Stop()
	conn, err := m.Dial(ctx, Peer{p.Server, address}, Route{KindRaft, partition})
	switch {
	case err == nil:
		_ = conn.Close()
		return m.processes.keepCurrent(partition, p, after)
	case !errors.Is(err, ErrRejected) && m.Reaches(node, address) && m.processes.wouldReplace(partition, p):
		return fmt.Errorf("server %s responds to pings at %s, so a new process is accepted only there", p.Server, address)
	}
	return nil
}

// atFixedAddress returns a server's fixed address if it responds there, and to has another one, which a copy may have announced.
func (m *Mux) atFixedAddress(to Peer) (Peer, bool) {
	node := NodeOf(to.ID)
	fixed := Peer{to.ID, m.fixedAddress(node)}
	return fixed, fixed != to && m.Reaches(node, fixed.Addr)
}

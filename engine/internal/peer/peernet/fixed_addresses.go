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

var errOriginalResponds = errors.New("another process responds")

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
func (m *Mux) callBack(partition string, p process) error {
	node := NodeOf(p.Server)
	address := m.fixedAddress(node)
	if address == "" || !m.processes.wouldReplace(partition, p) {
		return nil
	}
	m.knowsLineages.Store(node, true) // it has stated a process
	ctx, cancel := context.WithCancel(m.ctx) // a deadline would not limit the preamble
	defer cancel()
	defer time.AfterFunc(callBackTimeout, cancel).Stop()
	conn, err := m.Dial(ctx, Peer{p.Server, address}, Route{KindRaft, partition})
	if err == nil {
		_ = conn.Close()
	}
	responds := err == nil || !errors.Is(err, ErrRejected) && m.Reaches(node, address)
	if responds && m.processes.wouldReplace(partition, p) {
		return fmt.Errorf("%w as server %s, at %s: stop the new one, which may run on a copy of its store", errOriginalResponds, p.Server, address)
	}
	return nil
}

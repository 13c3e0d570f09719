// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// maxStrangers limits the callers that are remembered between two calls of TakeStrangers.
const maxStrangers = 16

func (m *Mux) noteStrangerLocked(p *preamble) {
	if p.process == nil {
		return
	}
	s := contract.Server{Name: p.from, Address: p.process.Address}
	if len(m.mu.strangers) < maxStrangers && !slices.Contains(m.mu.strangers, s) {
		m.mu.strangers = append(m.mu.strangers, s)
	}
}

// TakeStrangers returns the servers that were refused since the previous call because they expected another cluster, another
// log or another list of servers here. With TLS, each had a server's certificate.
func (m *Mux) TakeStrangers() []contract.Server {
	m.mu.Lock()
	defer m.mu.Unlock()
	strangers := m.mu.strangers
	m.mu.strangers = nil
	return strangers
}

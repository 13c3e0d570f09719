// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"crypto/tls"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
)

// serverHint is offered as an application protocol by a server, whose address may be unknown. It is never negotiated.
// Any caller can send it, and gains only its turn at the gate.
const serverHint = "holdfast-server"

// admits reports whether the server port continues with a handshake. Only servers have crowds, and they belong to none.
func (m *Mux) admits(among *tlsgate.Crowd, hello *tls.ClientHelloInfo) bool {
	if !m.isServer() || slices.Contains(hello.SupportedProtos, serverHint) {
		return true
	}
	m.mu.Lock()
	full := len(m.mu.conns) > m.handshakes.Size()/2
	m.mu.Unlock()
	slot, _ := hello.Conn.(*portlimit.Conn) // wrap adds both layers
	gated, _ := slot.NetConn().(*tlsgate.Conn)
	return gated.Admit(among, full)
}

// isServer reports whether WatchPaths has been called.
func (m *Mux) isServer() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.paths != nil
}

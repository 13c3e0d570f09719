// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package peernet

import (
	"cmp"
	"math"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/portlimit"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/tlsgate"
)

// A connection to the server port is charged to its address until its handshake completes. After that, a server's
// connections belong to the node's reserve, a client node's gossip is charged here, and its requests by the HTTP API.
//
// Both pools are pinned and have a reserve, so that a full ledger neither delays an election nor makes a node appear failed.

const (
	maxHandshakes = 1024
	maxGossip     = 4096
)

// connCost is the cost of a goroutine and the buffers of TLS.
var connCost = budget.Cost{Bytes: 48 << 10, Descriptors: 1}

// share returns a fraction of the descriptors, up to a limit.
func (o *Options) share(divisor, limit int) int {
	return min(max(cmp.Or(o.Descriptors, math.MaxInt32)/divisor, 4), limit)
}

func newHandshakePool(o *Options) *portlimit.Pool {
	return portlimit.New(portlimit.Options{
		Limit: "server_port", What: "handshakes on the server port",
		Ledger: o.Ledger, Kind: budget.Handshake, Cost: connCost, Max: o.share(8, maxHandshakes), Reserved: o.share(32, 64), Pinned: true, Socket: Socket,
	})
}

// addressesOf returns the clients of the servers that are listed by IP address. A server opens several connections at once,
// so it would otherwise be the heaviest client among many that have one each.
func addressesOf(servers []contract.Server) map[budget.Client]bool {
	clients := make(map[budget.Client]bool, len(servers))
	for _, s := range servers {
		if c := budget.Remote(s.Address); c.Addr().IsValid() {
			clients[c] = true
		}
	}
	return clients
}

// The handshakes of servers take no turns, so that a reconnecting fleet cannot delay an election. Nor do those of a client node
// that is busy while it has no streams: it needs a connection for each request that it relays, so one of its clients could delay
// all others.
const (
	// trustedFor is how long an address stays exempt after such a handshake.
	trustedFor = time.Minute
	// A node that relays over more than busyConnections new connections within busyWithin counts as busy. No dialer is that fast.
	busyConnections = 8
	busyWithin      = time.Second
	maxCallers      = 1 << 16
)

// A caller is an address at which a node has authenticated.
type caller struct {
	trusted time.Time // when it last counted as a server or as busy
	since   time.Time
	relayed int // connections since then
}

// skipsQueue reports whether the handshakes of an address take no turns.
func (m *Mux) skipsQueue(c budget.Client) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.mu.addresses[c] || time.Since(m.mu.callers[c].trusted) < trustedFor
}

// recordCaller records a completed handshake. Only that reveals the address of a server that is listed by its host name.
func (m *Mux) recordCaller(conn net.Conn, p *preamble) {
	m.mu.Lock()
	defer m.mu.Unlock()
	server := m.mu.nodes[p.from]
	if !server && p.kind != KindAPI {
		return
	}
	if m.mu.callers == nil || len(m.mu.callers) >= maxCallers {
		m.mu.callers = map[budget.Client]caller{}
	}
	address := budget.Remote(conn.RemoteAddr().String())
	c := m.mu.callers[address]
	if time.Since(c.since) >= busyWithin {
		c.since = time.Now()
		c.relayed = 0
	}
	c.relayed++
	if server || c.relayed > busyConnections {
		c.trusted = time.Now()
	}
	m.mu.callers[address] = c
}

func newGossipPool(o *Options) *portlimit.Pool {
	return portlimit.New(portlimit.Options{
		Limit: "gossip", What: "gossip connections of client nodes",
		Ledger: o.Ledger, Kind: budget.Connection, Cost: connCost, Max: o.share(4, maxGossip), Reserved: o.share(64, 64), Pinned: true,
	})
}

// slotOf returns the handshake's slot of an accepted connection.
func slotOf(conn net.Conn) *portlimit.Conn {
	slot, _ := layer[*portlimit.Conn](conn) // Listen wraps every listener
	return slot
}

// charged returns a handler that frees the slot of a completed handshake, and then calls serve.
func (m *Mux) charged(p *preamble, serve func(net.Conn, string)) func(net.Conn, string) {
	m.mu.Lock()
	exempt := p.kind != KindGossip || m.mu.nodes[p.from]
	paced := p.kind == KindAPI && !m.mu.nodes[p.from]
	m.mu.Unlock()
	return func(conn net.Conn, from string) {
		handshake := slotOf(conn)
		if !exempt { // it may wait, so the handshake's slot is still held
			admitted, err := m.gossip.Admit(conn, clientOf(conn))
			if err != nil {
				_ = conn.Close() // the caller reconnects
				return
			}
			conn = admitted
		}
		handshake.Detach()
		if gated, ok := handshake.NetConn().(*tlsgate.Conn); ok && paced {
			gated.Pace()
		}
		serve(conn, from)
	}
}

// clientOf returns the node in a connection's certificate, or else its address. The name in the preamble could be invented.
func clientOf(conn net.Conn) budget.Client {
	if c, ok := conn.(authenticated); ok {
		if name, err := c.Node(); err == nil && name != "" {
			return budget.Node(name)
		}
	}
	return budget.Remote(conn.RemoteAddr().String())
}

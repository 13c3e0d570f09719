// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package redirect sends the connections to the ports of a running Consul agent to the client node in front of it. The agent is
// not restarted, because it would report its services as critical until their checks have run again.
//
// Apply installs one nftables table (rules.go), which sends new connections and DNS queries to the node. It then closes the
// connections that still go to the agent, each at a moment when its client can cope with that. Undo does the reverse. Both are
// idempotent, need CAP_NET_ADMIN and the program nft, and store nothing: the table is lost at a reboot.
//
// After the move, Retire has the node open the agent's ports before it ends the redirect, so that no client notices (retire.go).
//
// Unix sockets and the agent's gRPC ports are not redirected.
package redirect

import (
	"math/rand/v2"
	"net/netip"
	"runtime"
)

// sources has several addresses, because an agent accepts only 200 connections from each by default.
var sources = netip.MustParsePrefix("127.0.0.80/28")

// Sources returns the addresses from which a client node connects to the agent at an address. Connections from them are not
// redirected. It is invalid if the system has no redirection, and the node may then use any address.
func Sources(agent netip.Addr) netip.Prefix {
	if runtime.GOOS != "linux" || !agent.Unmap().Is4() {
		return netip.Prefix{}
	}
	return sources
}

// Source returns a random one of Sources, or the zero value.
func Source(agent netip.Addr) netip.Addr {
	all := Sources(agent)
	if !all.IsValid() {
		return netip.Addr{}
	}
	ip := all.Addr().As4()
	ip[3] += rand.N(byte(1) << (32 - all.Bits()))
	return netip.AddrFrom4(ip)
}

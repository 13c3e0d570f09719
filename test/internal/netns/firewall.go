// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package netns

import (
	"encoding/binary"
	"slices"
	"sync"

	"golang.org/x/sys/unix"
)

// Admit puts a stateful firewall in front of a host until restore is called. It drops new connections and datagrams, unless
// they are for one of the ports or respond to the host.
func (n *Network) Admit(to *Host, tcp, udp []uint16) (restore func()) {
	return n.filterBothWays(to, func() (in, out filter) {
		var sent sync.Map // has the ports of the datagrams that the host has sent to this peer
		out = func(packet []byte) bool {
			if h := headerOf(packet); h.protocol == unix.IPPROTO_UDP {
				sent.Store([2]uint16{h.source, h.destination}, true)
			}
			return false
		}
		in = func(packet []byte) bool {
			switch h := headerOf(packet); h.protocol {
			case unix.IPPROTO_TCP:
				return h.opens && !slices.Contains(tcp, h.destination)
			case unix.IPPROTO_UDP:
				_, responds := sent.Load([2]uint16{h.destination, h.source})
				return !responds && !slices.Contains(udp, h.destination)
			}
			return false
		}
		return in, out
	})
}

// Unplug drops all packets from and to a host until restore is called.
func (n *Network) Unplug(h *Host) (restore func()) {
	all := func([]byte) bool { return true }
	return n.filterBothWays(h, func() (in, out filter) { return all, all })
}

// filterBothWays adds a pair of filters to the links between a host and each peer.
func (n *Network) filterBothWays(h *Host, pair func() (in, out filter)) (restore func()) {
	var restores []func()
	for _, peer := range n.Hosts {
		in, out := pair()
		restores = append(restores, n.filter(peer, h, in), n.filter(h, peer, out))
	}
	return func() {
		for _, restore := range restores {
			restore()
		}
	}
}

// A header is what a firewall reads of a TCP segment or a UDP datagram.
type header struct {
	protocol            byte
	source, destination uint16
	opens               bool // it is the first segment of a TCP connection
}

// headerOf returns the zero value for an IPv4 packet that is too short to have ports.
func headerOf(packet []byte) header {
	const flags, syn, ack = 13, 0x02, 0x10
	payload := packet[min(len(packet), 4*int(packet[0]&0xf)):]
	if len(payload) < 4 {
		return header{}
	}
	return header{
		protocol:    packet[9],
		source:      binary.BigEndian.Uint16(payload),
		destination: binary.BigEndian.Uint16(payload[2:]),
		opens:       len(payload) > flags && payload[flags]&(syn|ack) == syn,
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"errors"
	"net/netip"
	"slices"
	"time"
)

// A socket is one end of a TCP connection, or a listener.
type socket struct {
	local, remote netip.AddrPort
	listening     bool
	// id identifies the socket to the kernel, and inode to /proc.
	id    socketID
	inode uint32
	// queued counts the bytes that the owner has not read, or that the peer has not acknowledged.
	queued uint32
	// sent and received count all bytes.
	sent, received uint64
	// The times since the last data was sent, the last data was received, and the last acknowledgment was received. They
	// have the resolution of the kernel's clock tick.
	sinceSent, sinceReceived, sinceAck time.Duration
}

// socketID is the kernel's inet_diag_sockid, with its address family.
type socketID struct {
	family uint8
	raw    [48]byte
}

var localhost = netip.AddrFrom4([4]byte{127, 0, 0, 1})

// listenersOf returns the addresses on which the agent at an address listens with that port. Other loopback addresses belong to
// other agents, and so does every other address unless this is the machine's usual agent.
func listenersOf(agent netip.AddrPort, all []socket) (found []netip.AddrPort) {
	usual := agent.Addr() == localhost || agent.Addr().IsUnspecified()
	for _, s := range all {
		ip := s.local.Addr()
		sibling := ip.Is4() && ip.IsLoopback() && ip != localhost
		if s.listening && s.local.Port() == agent.Port() && (covers(ip, agent.Addr()) || usual && !sibling) {
			found = append(found, s.local)
		}
	}
	return found
}

// direct returns the agent's ends of the connections to the listeners, other than those from the node.
func direct(listeners []netip.AddrPort, all []socket) (found []socket) {
	for _, s := range all {
		accepted := slices.ContainsFunc(listeners, func(l netip.AddrPort) bool { return coversPort(l, s.local) })
		if accepted && !s.listening && !sources.Contains(s.remote.Addr()) {
			found = append(found, s)
		}
	}
	return found
}

// errCannotClose is returned by closeSocket if the kernel lacks the feature.
var errCannotClose = errors.New("the kernel was built without CONFIG_INET_DIAG_DESTROY, and cannot close connections")

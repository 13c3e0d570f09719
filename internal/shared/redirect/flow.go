// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"net"
	"net/netip"
	"slices"
)

// A flow is an entry of the kernel's connection tracking. It keeps the translation of its first packet.
type flow struct {
	udp bool
	// from and to are the addresses of the first packet, and server is where it was delivered. client is from as the server
	// sees it.
	from, to, client, server netip.AddrPort
	// key identifies the entry to the kernel.
	key []byte
}

// A machine is a set of local addresses, in addition to loopback.
type machine []netip.Addr

func readMachine() (m machine, err error) {
	all, err := net.InterfaceAddrs()
	for _, a := range all {
		if prefix, err := netip.ParsePrefix(a.String()); err == nil {
			m = append(m, prefix.Addr())
		}
	}
	return m, err
}

// receives reports whether a listener on this machine gets what is sent to an address.
func (m machine) receives(listener, to netip.AddrPort) bool {
	return coversPort(listener, to) && (to.Addr().IsLoopback() || slices.Contains(m, to.Addr()))
}

// misroutes reports whether a flow keeps a client's DNS queries from the side that should answer. A resolver that reuses its
// socket would keep such a flow alive forever.
func (m machine) misroutes(f flow, r Route, redirected bool) bool {
	switch {
	case !f.udp || r.Protocol != DNS || sources.Contains(f.from.Addr()) || sources.Contains(f.to.Addr()):
		return false
	case m.receives(r.Agent, f.to):
		if redirected {
			return !coversPort(r.Node, f.server)
		}
		return f.server != f.to
	}
	// A response of the agent has started the flow, so the client's queries count as its replies.
	return redirected && m.receives(r.Agent, f.from)
}

// forgetMisrouted deletes the flows for which misroutes holds, and reports whether there were any.
func (p Plan) forgetMisrouted(redirected bool) (bool, error) {
	if !slices.ContainsFunc(p.Routes, func(r Route) bool { return r.Protocol == DNS }) {
		return false, nil
	}
	m, err := readMachine()
	if err != nil {
		return false, err
	}
	flows, err := listFlows(func(f flow) bool {
		return slices.ContainsFunc(p.Routes, func(r Route) bool { return m.misroutes(f, r, redirected) })
	})
	if err != nil {
		return false, err
	}
	return len(flows) > 0, forgetFlows(flows)
}

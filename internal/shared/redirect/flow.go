// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"net"
	"net/netip"
)

// A flow is a TCP connection in the kernel's connection tracking. It keeps the translation of its first packet.
type flow struct {
	// from and to are the addresses of the first packet, and server is where NAT has sent it. client is from as the server
	// sees it.
	from, to, client, server netip.AddrPort
}

// A connection is the server's end of one.
type connection struct{ local, remote netip.AddrPort }

// redirected returns the node's end of a flow, if the table has sent it there. Otherwise the connection is zero.
func (p Plan) redirected(f flow) connection {
	for _, r := range p.Routes {
		switch {
		case coversPort(r.Agent, f.server): // it is carried, unless it is older than the table
			ip := r.Node.Addr()
			if ip.IsUnspecified() {
				ip = f.server.Addr()
			}
			return connection{netip.AddrPortFrom(ip, r.Node.Port()), f.client}
		case coversPort(r.Agent, f.to):
			return connection{f.server, f.client}
		}
	}
	return connection{}
}

// Tracks reports whether the kernel is known to track connections already. Otherwise Apply turns that on, for all traffic of
// the network namespace. The node must be listening, because Tracks opens a connection to it.
func (p Plan) Tracks(ctx context.Context) bool {
	dialer := net.Dialer{Timeout: probeTimeout}
	probe, err := dialer.DialContext(ctx, "tcp", p.Routes[0].Node.String())
	if err != nil {
		return false
	}
	defer probe.Close()
	flows, err := listFlows(func(f flow) bool { return f.from.String() == probe.LocalAddr().String() })
	return err == nil && len(flows) > 0
}

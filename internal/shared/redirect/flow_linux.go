// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"
)

// The messages and attributes of linux/netfilter/nfnetlink_conntrack.h. A message is
//
//	family | version | resource (2) | attributes
const (
	flowGet = unix.NFNL_SUBSYS_CTNETLINK<<8 | 1

	flowHeaderSize = 4

	attrOriginal, attrReply                        = 1, 2 // of a message
	attrAddresses, attrPorts                       = 1, 2 // of a direction
	attrSource4, attrDest4, attrSource6, attrDest6 = 1, 2, 3, 4
	attrProtocol, attrSourcePort, attrDestPort     = 1, 2, 3
)

// parseFlow decodes an entry for TCP.
func parseFlow(b []byte) (f flow, ok bool) {
	if len(b) < flowHeaderSize {
		return f, false
	}
	attributes := b[flowHeaderSize:]
	original := attribute(attributes, attrOriginal)
	protocol := attribute(attribute(original, attrPorts), attrProtocol)
	if len(protocol) != 1 || protocol[0] != unix.IPPROTO_TCP {
		return f, false
	}
	f.from, f.to = parseDirection(original)
	f.server, f.client = parseDirection(attribute(attributes, attrReply))
	return f, f.from.IsValid() && f.to.IsValid() && f.server.IsValid() && f.client.IsValid()
}

func parseDirection(b []byte) (from, to netip.AddrPort) {
	addresses, ports := attribute(b, attrAddresses), attribute(b, attrPorts)
	end := func(v4, v6, port uint16) netip.AddrPort {
		ip, ok := netip.AddrFromSlice(slices.Concat(attribute(addresses, v4), attribute(addresses, v6)))
		number := attribute(ports, port)
		if !ok || len(number) != 2 {
			return netip.AddrPort{}
		}
		return netip.AddrPortFrom(ip, binary.BigEndian.Uint16(number))
	}
	return end(attrSource4, attrSource6, attrSourcePort), end(attrDest4, attrDest6, attrDestPort)
}

// listFlows returns the matching flows of this network namespace.
func listFlows(match func(flow) bool) (all []flow, err error) {
	n, err := dialNetlink(unix.NETLINK_NETFILTER)
	if err != nil {
		return nil, err
	}
	defer n.close()
	err = n.request(flowGet, unix.NLM_F_DUMP, make([]byte, flowHeaderSize), func(b []byte) {
		if f, ok := parseFlow(b); ok && match(f) {
			all = append(all, f)
		}
	})
	if err != nil {
		return nil, fmt.Errorf("list the tracked connections, which needs the module nf_conntrack_netlink: %w", err)
	}
	return all, nil
}

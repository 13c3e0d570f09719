// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"net"
	"net/netip"
	"slices"

	"github.com/miekg/dns"
)

// A prepared query can sort its results by distance from the client. A resolver names that client in the option EDNS Client
// Subnet (RFC 7871), and otherwise the client is the sender.

func isSubnet(option dns.EDNS0) bool { return option.Option() == dns.EDNS0SUBNET }

// subnetOf returns nil if a message has no client subnet.
func subnetOf(m *dns.Msg) *dns.EDNS0_SUBNET {
	if opt := m.IsEdns0(); opt != nil {
		for _, option := range opt.Option {
			if subnet, ok := option.(*dns.EDNS0_SUBNET); ok {
				return subnet
			}
		}
	}
	return nil
}

// clientAddress returns the address on whose behalf a query was sent, or the zero Addr. subnet may be nil.
func clientAddress(subnet *dns.EDNS0_SUBNET, sender net.Addr) netip.Addr {
	if subnet != nil {
		ip, _ := netip.AddrFromSlice(subnet.Address) // decoding has checked its length
		return ip.Unmap()
	}
	at, _ := netip.ParseAddrPort(sender.String()) // the zero value for a sender outside of IP
	return at.Addr().Unmap().WithZone("")
}

// echoSubnet repeats a query's subnet in the OPT record of its response. The result has the scope 0, which lets a resolver use
// the response for all clients.
func echoSubnet(subnet *dns.EDNS0_SUBNET, response *dns.Msg) *dns.EDNS0_SUBNET {
	if subnet == nil {
		return nil
	}
	echo := *subnet
	echo.SourceScope = 0
	opt := response.IsEdns0()
	opt.Option = append(opt.Option, &echo)
	return &echo
}

// withSubnet returns a copy of a query that names a client. It accepts a response of the same size.
func withSubnet(query *dns.Msg, client netip.Addr) *dns.Msg {
	query = query.Copy()
	if query.IsEdns0() == nil {
		query.SetEdns0(dns.MinMsgSize, false)
	}
	subnet := &dns.EDNS0_SUBNET{Code: dns.EDNS0SUBNET, Family: 1, SourceNetmask: uint8(client.BitLen()), Address: client.AsSlice()}
	if client.Is6() {
		subnet.Family = 2
	}
	opt := query.IsEdns0()
	opt.Option = append(opt.Option, subnet)
	return query
}

// dropSubnet turns the response to the result of withSubnet into that to the original query.
func dropSubnet(response, original *dns.Msg) {
	if original.IsEdns0() == nil {
		response.Extra = slices.DeleteFunc(response.Extra, func(rr dns.RR) bool { return rr.Header().Rrtype == dns.TypeOPT })
	} else if opt := response.IsEdns0(); opt != nil {
		opt.Option = slices.DeleteFunc(opt.Option, isSubnet)
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package probe

import (
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
)

// metadataServices are the addresses of cloud metadata services that are not link-local.
var metadataServices = []netip.Prefix{
	netip.MustParsePrefix("fd00:ec2::/64"),          // AWS: instance metadata and pod identities
	netip.MustParsePrefix("fd20:ce::254/128"),       // Google Cloud
	netip.MustParsePrefix("168.63.129.16/32"),       // Azure
	netip.MustParsePrefix("100.100.100.200/32"),     // Alibaba Cloud
	netip.MustParsePrefix("192.0.0.192/32"),         // Oracle Cloud
	netip.MustParsePrefix("fd00:c1::a9fe:a9fe/128"), // Oracle Cloud
	netip.MustParsePrefix("fd00:a9fe:a9fe::1/128"),  // Akamai
	netip.MustParsePrefix("fd00:42::42/128"),        // Scaleway
}

// embedsIPv4 are the IPv6 networks whose last four bytes are the IPv4 address that receives the packets.
var embedsIPv4 = []netip.Prefix{
	netip.MustParsePrefix("::ffff:0:0/96"), // mapped
	netip.MustParsePrefix("::/96"),         // compatible
	netip.MustParsePrefix("64:ff9b::/96"),  // NAT64
}

// LinkLocal reports whether an address is link-local, or belongs to the metadata service of a cloud.
func LinkLocal(ip netip.Addr) bool {
	ip = ip.WithZone("") // no prefix contains an address with a zone
	contains := func(p netip.Prefix) bool { return p.Contains(ip) }
	if slices.ContainsFunc(embedsIPv4, contains) {
		ip = netip.AddrFrom4([4]byte(ip.AsSlice()[12:]))
	}
	return ip.IsLinkLocalUnicast() || ip.IsLinkLocalMulticast() || slices.ContainsFunc(metadataServices, contains)
}

// LiteralTarget returns the IP address that a check specifies. ok is false for a host name, and for a check without a target.
func LiteralTarget(c *servicedef.Check) (ip netip.Addr, ok bool) {
	var target url.URL
	switch c.Kind() { // the others connect to nothing
	case servicedef.HTTP:
		if u, err := url.Parse(c.HTTP); err == nil {
			target = *u
		}
	case servicedef.TCP:
		target.Host = c.TCP
	case servicedef.UDP:
		target.Host = c.UDP
	case servicedef.GRPC:
		target.Host, _, _ = strings.Cut(c.GRPC, "/")
	case servicedef.H2Ping:
		target.Host = c.H2PING
	}
	ip, err := netip.ParseAddr(target.Hostname())
	return ip, err == nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package dnshost decides which addresses and names DNS gives the nodes and instances of the catalog (host.go), and which
// instances a response needs (need.go). A server can thus narrow a result for the node that builds the response.
package dnshost

import (
	"encoding/hex"
	"net/netip"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A Host is where a node or an instance is: an IP address of either family, or else a name.
type Host struct {
	V4, V6 netip.Addr
	Name   string // fully qualified
}

// hostOf returns the host of an address from the catalog. The tagged addresses lan_ipv4 and lan_ipv6 take precedence
// for their family. ok is false if the address is neither an IP address nor a host name.
func hostOf(address string, tagged func(tag string) string) (h Host, ok bool) {
	if _, err := netip.ParseAddr(address); err != nil {
		h.Name = strings.TrimSuffix(address, ".") + "."
		return h, IsName(h.Name)
	}
	for _, text := range []string{address, tagged("lan_ipv4"), tagged("lan_ipv6")} {
		if text == "" { // parsing it would allocate an error
			continue
		}
		switch ip, _ := netip.ParseAddr(text); { // the zero Addr is of neither family
		case ip.Unmap().Is4():
			h.V4 = ip.Unmap()
		case ip.Is6():
			h.V6 = ip
		}
	}
	return h, true
}

// OfNode returns the host of a node. ok is false if its address is neither an IP address nor a host name.
func OfNode(n *api.Node) (h Host, ok bool) {
	return hostOf(n.Address, func(tag string) string { return n.TaggedAddresses[tag] })
}

// OfAddress returns the host that has only one address.
func OfAddress(ip netip.Addr) Host {
	if ip.Is4() {
		return Host{V4: ip}
	}
	return Host{V6: ip}
}

// IsName reports whether a fully qualified name can be put into a record as it is.
func IsName(name string) bool {
	label := 0 // the length of the current label
	for _, c := range []byte(name) {
		switch {
		case c == '.' && label > 0:
			label = 0
		case label < 63 && ('a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '_' || c == '-'):
			label++
		default:
			return false
		}
	}
	return label == 0 && name != "" && len(name) <= 254
}

// A Location is where an instance of a service is.
type Location struct {
	Host

	Node string
	// own is the service's address, or the zero Addr if it uses its node's or a host name.
	own netip.Addr
}

// Locate returns the location of an instance. ok is as for OfNode.
func Locate(e *api.ServiceEntry) (l Location, ok bool) {
	l.Node = e.Node.Node
	if e.Service.Address == "" {
		l.Host, ok = OfNode(&e.Node)
		return l, ok
	}
	l.Host, ok = hostOf(e.Service.Address, func(tag string) string { return e.Service.TaggedAddresses[tag].Address })
	own, _ := netip.ParseAddr(e.Service.Address) // the zero Addr if it is not an IP address
	l.own = own.Unmap()
	return l, ok
}

// Target returns the name by which SRV and NS records refer to an instance, and the host that the name resolves to.
// zone is the datacenter and the domain.
func (l *Location) Target(zone string) (string, Host) {
	node := l.Node + ".node." + zone
	ip := l.own
	switch {
	case l.Name != "":
		return l.Name, l.Host
	case ip.IsValid():
	case IsName(node):
		return node, l.Host
	case l.V4.IsValid():
		ip = l.V4
	default:
		ip = l.V6
	}
	return hex.EncodeToString(ip.AsSlice()) + ".addr." + zone, OfAddress(ip)
}

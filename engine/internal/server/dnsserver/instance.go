// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package dnsserver

import (
	"cmp"
	"math"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/miekg/dns"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A host is where a node or an instance is: an IP address of either family, or else a name.
type host struct {
	v4, v6 netip.Addr
	name   string // fully qualified
}

// hostOf returns the host of an address from the catalog. The tagged addresses lan_ipv4 and lan_ipv6 take precedence
// for their family. ok is false if the address is neither an IP address nor a host name.
func hostOf(address string, tagged func(tag string) string) (h host, ok bool) {
	if _, err := netip.ParseAddr(address); err != nil {
		h.name = dns.Fqdn(address)
		return h, isHostName(h.name)
	}
	for _, text := range []string{address, tagged("lan_ipv4"), tagged("lan_ipv6")} {
		switch ip, _ := netip.ParseAddr(text); { // the zero Addr is of neither family
		case ip.Unmap().Is4():
			h.v4 = ip.Unmap()
		case ip.Is6():
			h.v6 = ip
		}
	}
	return h, true
}

func nodeHost(n *api.Node) (host, bool) {
	return hostOf(n.Address, func(tag string) string { return n.TaggedAddresses[tag] })
}

var hostNameRE = regexp.MustCompile(`^([A-Za-z0-9_-]{1,63}\.)+$`)

// isHostName reports whether a fully qualified name can be put into a record as it is.
func isHostName(name string) bool { return len(name) <= 254 && hostNameRE.MatchString(name) }

// An instance is a healthy instance of a service.
type instance struct {
	host

	node *api.Node
	// own is the service's address, or the zero Addr if it uses its node's or a host name.
	own          netip.Addr
	port, weight uint16
}

// instancesOf converts catalog entries, and omits those with an invalid address.
func instancesOf(entries []api.ServiceEntry) []instance {
	all := make([]instance, 0, len(entries))
	for i := range entries {
		e := &entries[i]
		h, ok := nodeHost(&e.Node)
		if e.Service.Address != "" {
			h, ok = hostOf(e.Service.Address, func(tag string) string { return e.Service.TaggedAddresses[tag].Address })
		}
		if !ok {
			continue
		}
		weights := cmp.Or(e.Service.Weights, api.Weights{Passing: 1, Warning: 1})
		weight := weights.Passing
		if hasStatus(e, api.HealthWarning) {
			weight = weights.Warning
		}
		own, _ := netip.ParseAddr(e.Service.Address) // the zero Addr if it is not an IP address
		all = append(all, instance{host: h, node: &e.Node, own: own.Unmap(), port: clamp(e.Service.Port), weight: clamp(weight)})
	}
	return all
}

func clamp(n int) uint16 { return uint16(min(max(n, 0), math.MaxUint16)) }

func hasStatus(e *api.ServiceEntry, status string) bool {
	return slices.ContainsFunc(e.Checks, func(c api.HealthCheck) bool { return c.Status == status })
}

// healthy returns the entries that DNS serves.
func healthy(entries []api.ServiceEntry, onlyPassing bool) []api.ServiceEntry {
	return slices.DeleteFunc(slices.Clone(entries), func(e api.ServiceEntry) bool {
		return hasStatus(&e, api.HealthCritical) || onlyPassing && hasStatus(&e, api.HealthWarning)
	})
}

func hasTag(e *api.ServiceEntry, match func(lowercase string) bool) bool {
	return slices.ContainsFunc(e.Service.Tags, func(tag string) bool { return match(strings.ToLower(tag)) })
}

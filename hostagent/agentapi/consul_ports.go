// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"net/netip"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// CheckConsulPorts returns an error if Consul's agent has one of the ports of the node in front of it.
func CheckConsulPorts(a options.ConsulAgent, p Ports) *problem.Cause {
	for _, l := range [][2]string{{"http_address", a.HTTPAddress}, {"https_address", a.HTTPSAddress}, {"dns_address", a.DNSAddress}} {
		address, err := netip.ParseAddrPort(l[1])
		if err == nil && address.Port() != 0 && slices.Contains([]int{p.Server, p.HTTP, p.HTTPS, p.DNS}, int(address.Port())) {
			return bad("consul_agent."+l[0], l[1], "the node itself uses this port",
				"Consul's agent keeps its ports, so give the node others, such as http = 18500, https = 18501 and dns = 18600 in ports.")
		}
	}
	return nil
}

// portShift moves a port out of the way of Consul's agent: 8500 becomes 18500.
const portShift = 10000

// Declared reverses Beside.
func (p Ports) Declared(a options.ConsulAgent) Ports {
	for _, port := range []*int{&p.HTTP, &p.HTTPS, &p.DNS} {
		before := Ports{HTTP: *port - portShift}
		if before.HTTP > 0 && before.Beside(a).HTTP == *port {
			*port = before.HTTP
		}
	}
	return p
}

// Beside returns the ports of a managed node in front of Consul's agent. Those that the agent has are replaced, and reach the node
// through the redirect.
func (p Ports) Beside(a options.ConsulAgent) Ports {
	for _, text := range []string{a.HTTPAddress, a.HTTPSAddress, a.DNSAddress} {
		address, _ := netip.ParseAddrPort(text) // an empty one has no port
		for _, port := range []*int{&p.HTTP, &p.HTTPS, &p.DNS} {
			if *port != 0 && *port == int(address.Port()) {
				*port += portShift
			}
		}
	}
	return p
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package agentapi

import (
	"net/netip"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
)

// isAgentAddress accepts only IPv4, because a node needs a second loopback address to bypass the redirect.
func isAgentAddress(v string) bool {
	address, err := netip.ParseAddrPort(v)
	return err == nil && address.Addr().Is4() && !address.Addr().IsMulticast() && address.Port() != 0
}

// checkConsulAgent checks the rules that involve several keys of consul_agent.
func checkConsulAgent(a options.ConsulAgent) *Error {
	switch {
	case a == options.ConsulAgent{}:
	case a.DataDir == "":
		return bad("consul_agent.data_dir", "", "it is required", "Specify the data_dir of Consul's agent, which has the tokens of its services.")
	case a.DNSAddress != "" && !a.Running():
		return bad("consul_agent.dns_address", a.DNSAddress, "the agent's API has no address", "Also set http_address or https_address.")
	case a.HTTPAddress != "" && a.HTTPAddress == a.HTTPSAddress:
		return bad("consul_agent.https_address", a.HTTPSAddress, "the same as http_address", "Specify the agent's ports.https, or omit it.")
	case a.DNSAddress != "" && (a.DNSAddress == a.HTTPAddress || a.DNSAddress == a.HTTPSAddress):
		return bad("consul_agent.dns_address", a.DNSAddress, "the same as the address of the API", "Specify the agent's ports.dns, or omit it.")
	case a.CertFile != "" && a.KeyFile == "":
		return bad("consul_agent.cert_file", a.CertFile, "key_file is not set", "Set both, or neither.")
	case a.CertFile == "" && a.KeyFile != "":
		return bad("consul_agent.key_file", a.KeyFile, "cert_file is not set", "Set both, or neither.")
	}
	return nil
}

// CheckConsulPorts returns an error if Consul's agent has one of the ports of the node in front of it.
func CheckConsulPorts(a options.ConsulAgent, p Ports) *Error {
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

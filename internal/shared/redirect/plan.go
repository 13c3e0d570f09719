// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A Protocol is what a port serves. A route never changes it.
type Protocol string

// The protocols. DNS uses both UDP and TCP.
const (
	HTTP  Protocol = "http"
	HTTPS Protocol = "https"
	DNS   Protocol = "dns"
)

// Name returns the protocol's name in a sentence.
func (p Protocol) Name() string { return strings.ToUpper(string(p)) }

// key returns the configuration key of the agent's address.
func (p Protocol) key() string { return "consul_agent." + string(p) + "_address" }

// Listeners are the addresses on which a node listens.
type Listeners struct{ HTTP, HTTPS, DNS []netip.AddrPort }

// Receive reports whether the listeners get what is sent to the agent's address of a route.
func (l Listeners) Receive(r Route) bool {
	own := map[Protocol][]netip.AddrPort{HTTP: l.HTTP, HTTPS: l.HTTPS, DNS: l.DNS}[r.Protocol]
	return slices.ContainsFunc(own, func(listener netip.AddrPort) bool { return coversPort(listener, r.Agent) })
}

// A Route sends what is addressed to the agent to the node. If the agent's address is unspecified, so is the node's: only the
// port changes, on every address of the machine.
type Route struct {
	Protocol Protocol       `json:"protocol"`
	Agent    netip.AddrPort `json:"agent"`
	Node     netip.AddrPort `json:"node"`
}

// A Plan is the redirect of one agent.
type Plan struct {
	// Table is the name of its nftables table, in the family inet.
	Table  string  `json:"table"`
	Routes []Route `json:"routes"`
}

// Table returns the name of the table for an agent that has an address.
func Table(agent options.ConsulAgent) string {
	return "holdfast_" + strings.NewReplacer(".", "_", ":", "_").Replace(cmp.Or(agent.HTTPAddress, agent.HTTPSAddress))
}

// NewPlan returns the redirect of an agent to the node in front of it. It depends only on the configuration, so that it is the
// same at boot, before the agent listens.
func NewPlan(agent options.ConsulAgent, node Listeners) (Plan, error) {
	if !agent.Running() {
		return Plan{}, refused("consul_agent has no http_address or https_address", "Specify the configuration of the client node in front of Consul's agent.")
	}
	p := Plan{Table: Table(agent)}
	for _, port := range []struct {
		protocol Protocol
		agent    string
		node     []netip.AddrPort
	}{{HTTP, agent.HTTPAddress, node.HTTP}, {HTTPS, agent.HTTPSAddress, node.HTTPS}, {DNS, agent.DNSAddress, node.DNS}} {
		if port.agent == "" {
			continue
		}
		from, err := netip.ParseAddrPort(port.agent)
		if err != nil || !from.Addr().Is4() {
			return Plan{}, refused(fmt.Sprintf("%s = %q is not an IPv4 address with a port", port.protocol.key(), port.agent), "Correct it.")
		}
		routes := routesOf(port.protocol, from, port.node)
		if len(routes) == 0 {
			return Plan{}, refused(fmt.Sprintf("%s is %s, but the node does not serve %s on %s", port.protocol.key(), from, port.protocol.Name(), from.Addr()),
				fmt.Sprintf("Set the node's ports.%s and addresses.%[1]s.", port.protocol))
		}
		p.Routes = append(p.Routes, routes...)
	}
	return p, nil
}

// routesOf returns the routes of one of the agent's ports. The unspecified address stands for all those of the node.
func routesOf(protocol Protocol, agent netip.AddrPort, node []netip.AddrPort) []Route {
	ip := agent.Addr()
	i := slices.IndexFunc(node, func(l netip.AddrPort) bool { return covers(l.Addr(), ip) })
	if i >= 0 {
		return []Route{{protocol, agent, netip.AddrPortFrom(ip, node[i].Port())}}
	}
	var routes []Route
	for _, l := range node {
		switch {
		case ip.IsUnspecified():
			routes = append(routes, Route{protocol, netip.AddrPortFrom(l.Addr(), agent.Port()), l})
		case ip.IsLoopback() && l.Addr().Is4():
			return []Route{{protocol, agent, l}} // it applies only to local clients, which can reach the node anyway
		}
	}
	return routes
}

// covers reports whether a listener on one address receives what is sent to another.
func covers(listener, ip netip.Addr) bool { return listener.IsUnspecified() || listener == ip }

// coversPort is covers for addresses with ports.
func coversPort(listener, to netip.AddrPort) bool {
	return listener.Port() == to.Port() && covers(listener.Addr(), to.Addr())
}

func refused(why, next string) error {
	return &problem.Cause{What: "the agent's ports cannot be redirected", Why: why, Next: next}
}

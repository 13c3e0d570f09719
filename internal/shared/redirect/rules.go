// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os/exec"
	"strings"
)

// The table has two ways to the node.
//
// The chains output and prerouting translate the destination of connections to the API, with the kernel's NAT. That keeps any
// number of long connections apart, but the kernel translates a destination only once. It therefore misses what another rule
// sends to the agent, such as the usual one for port 53, and what is exempt from connection tracking.
//
// The other chains carry all that still arrives for the agent, and all DNS. They rewrite each packet after every other rule has
// seen it, and rewrite the node's reply before any rule sees that. The rest of the machine thus believes that the agent has
// answered. A set for each port has the clients whose replies must be rewritten.
//
//	follow  forgets a client that starts again, and rewrites the later packets of a carried connection
//	admit   adds a client to the set, and rewrites its datagram or the first packet of its connection
//	reply   restores the agent's address as the source
//
// The priority of the translation precedes that of a container runtime's rules.
const chains = `table inet %s {
	chain output { type nat hook output priority -101; policy accept; }
	chain prerouting { type nat hook prerouting priority -101; policy accept; }
	chain follow { type filter hook input priority 199; policy accept; }
	chain admit { type filter hook input priority 200; policy accept; }
	chain reply { type filter hook output priority -301; policy accept; }
}
`

// maxCarried limits the clients in a set. Memory is used only for those that exist.
const maxCarried = 1 << 20

// handshake matches the first packet of a connection.
const handshake = "tcp flags & (syn | ack) == syn"

// A script is a list of nft commands for one table.
type script struct {
	strings.Builder

	table string
}

// newScript returns the commands that create the table's chains, unless they exist.
func newScript(table string) *script {
	s := &script{table: table}
	fmt.Fprintf(s, chains, table)
	return s
}

// rule appends a rule to a chain.
func (s *script) rule(chain string, parts ...string) {
	fmt.Fprintf(s, "add rule inet %s %s %s\n", s.table, chain, strings.Join(parts, " "))
}

// exemptNode lets the node reach the agent. The kernel translates existing connections only while some rule needs connection
// tracking. The match on "ct" does nothing else, and so keeps them working in a table without routes.
func (s *script) exemptNode() {
	s.rule("output", "ct state new ip saddr", sources.String(), "return")
	s.rule("admit", "ip saddr", sources.String(), "return")
}

// ruleset returns the commands that replace the table's rules with those of the routes. The sets keep their clients.
func (p Plan) ruleset() string {
	s := newScript(p.Table)
	fmt.Fprintf(s, "flush table inet %s\n", p.Table)
	s.exemptNode()
	for _, r := range p.Routes {
		if r.Protocol != DNS {
			s.translate(r)
		}
		for _, f := range familiesOf(r.Agent.Addr()) {
			s.carry(r, f, tcp)
			if r.Protocol == DNS {
				s.carry(r, f, udp)
			}
		}
	}
	return s.String()
}

// withdrawal returns the commands after which the table serves only the connections that it already has.
func (p Plan) withdrawal() string {
	s := newScript(p.Table)
	for _, chain := range []string{"output", "prerouting", "admit"} {
		fmt.Fprintf(s, "flush chain inet %s %s\n", p.Table, chain)
	}
	s.exemptNode()
	return s.String()
}

// removal returns the commands that delete the table, whether or not it exists.
func (p Plan) removal() string {
	return fmt.Sprintf("add table inet %s\ndelete table inet %[1]s\n", p.Table)
}

// translate adds the rules for NAT.
func (s *script) translate(r Route) {
	var match, target string
	switch ip := r.Agent.Addr().WithZone(""); {
	case ip.IsUnspecified():
		match, target = "fib daddr type local", fmt.Sprintf("to :%d", r.Node.Port())
	case ip.Is4():
		match, target = "ip daddr "+ip.String(), "ip to "+r.Node.String()
	default:
		match, target = "ip6 daddr "+ip.String(), fmt.Sprintf("ip6 to [%s]:%d", ip, r.Node.Port())
	}
	// If this table starts connection tracking, the next packet of an established connection counts as new. Translating it
	// would reset that connection in the middle of a request, so only the first packet of a handshake matches.
	rule := fmt.Sprintf("%s tcp dport %d %s dnat %s", match, r.Agent.Port(), handshake, target)
	s.rule("output", rule)
	if !r.Agent.Addr().IsLoopback() {
		s.rule("prerouting", rule)
	}
}

// A family is a version of IP, with its names in nft.
type family struct{ header, name string }

var ipv4, ipv6 = family{"ip", "ipv4"}, family{"ip6", "ipv6"}

// familiesOf returns those that a listener on an address receives.
func familiesOf(ip netip.Addr) []family {
	switch {
	case ip.IsUnspecified():
		return []family{ipv4, ipv6}
	case ip.Is4():
		return []family{ipv4}
	}
	return []family{ipv6}
}

// A transport is TCP or UDP.
type transport struct {
	header string
	// start matches the packets with which a client starts again.
	start string
	// timeout is the silence after which a client is forgotten. The node's keep-alives refresh an idle connection.
	timeout string
}

var tcp, udp = transport{"tcp", handshake, "5m"}, transport{"udp", "", "30s"}

// An end is the source or the destination of a packet.
type end struct {
	family    family
	transport transport
	// side is "s" or "d".
	side string
}

func (e end) address() string { return e.family.header + " " + e.side + "addr" }

func (e end) port() string { return e.transport.header + " " + e.side + "port" }

// key is the end as an element of a set.
func (e end) key() string { return e.address() + " . " + e.port() }

// is matches an address.
func (e end) is(a netip.AddrPort) string {
	if a.Addr().IsUnspecified() {
		return fmt.Sprintf("meta nfproto %s %s %d", e.family.name, e.port(), a.Port())
	}
	return fmt.Sprintf("%s %s %s %d", e.address(), a.Addr().WithZone(""), e.port(), a.Port())
}

// rewrite replaces one address with another.
func (e end) rewrite(from, to netip.AddrPort) string {
	port := fmt.Sprintf("%s set %d", e.port(), to.Port())
	if from.Addr() == to.Addr() {
		return port
	}
	return fmt.Sprintf("%s set %s %s", e.address(), to.Addr(), port)
}

// carry adds the set and the rules that rewrite packets.
func (s *script) carry(r Route, f family, t transport) {
	source, destination := end{f, t, "s"}, end{f, t, "d"}
	set := fmt.Sprintf("%s_%s_%d", t.header, f.name, r.Agent.Port())
	fmt.Fprintf(s, "add set inet %s %s { type %s_addr . inet_service; flags dynamic, timeout; timeout %s; size %d; }\n",
		s.table, set, f.name, t.timeout, maxCarried)
	remember := fmt.Sprintf("update @%s { %s }", set, source.key())
	forget := fmt.Sprintf("delete @%s { %s }", set, source.key())
	toNode := destination.rewrite(r.Agent, r.Node)

	s.rule("follow", destination.is(r.Node), t.start, forget)
	if t == tcp {
		s.rule("follow", destination.is(r.Agent), t.start, forget)
		s.rule("follow", destination.is(r.Agent), source.key(), "@"+set, remember, toNode)
	}
	s.rule("admit", destination.is(r.Agent), t.start, remember, toNode)
	s.rule("admit", destination.is(r.Agent), t.start, "drop") // the set is full
	s.rule("reply", source.is(r.Node), destination.key(), "@"+set, source.rewrite(r.Node, r.Agent))
}

// nft runs commands as one transaction.
func nft(ctx context.Context, commands string) error {
	cmd := exec.CommandContext(ctx, "nft", "-f", "-")
	cmd.Stdin = strings.NewReader(commands)
	output, err := cmd.CombinedOutput()
	switch {
	case err == nil:
		return nil
	case errors.Is(err, exec.ErrNotFound):
		return refused("the program nft is not installed, or not in PATH", "Install the package nftables. Its service need not be enabled.")
	}
	return refused(fmt.Sprintf("nft: %v: %s", err, strings.TrimSpace(string(output))), "The kernel needs nftables with NAT in the family inet, as from Linux 5.4.")
}

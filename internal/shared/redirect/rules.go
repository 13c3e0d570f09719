// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
)

// removal returns the nft commands that delete the table, whether or not it exists.
func (p Plan) removal() string {
	return fmt.Sprintf("add table inet %s\ndelete table inet %[1]s\n", p.Table)
}

// ruleset returns the nft commands that replace the table with one that has the routes.
func (p Plan) ruleset() string {
	var local, remote strings.Builder
	for _, r := range p.Routes {
		local.WriteString(r.rules())
		if !r.Agent.Addr().IsLoopback() {
			remote.WriteString(r.rules())
		}
	}
	// The kernel translates existing connections only while some rule needs connection tracking. The rule with "ct" does nothing
	// else, and so keeps them working in a table without routes. The priority precedes that of a container runtime's rules.
	return p.removal() + fmt.Sprintf(`table inet %s {
	chain output {
		type nat hook output priority -101; policy accept;
		ct state new ip saddr %s return
%s	}
	chain prerouting {
		type nat hook prerouting priority -101; policy accept;
%s	}
}
`, p.Table, sources, local.String(), remote.String())
}

// rules returns the lines that translate the route.
func (r Route) rules() string {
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
	lines := fmt.Sprintf("\t\t%s tcp dport %d tcp flags & (syn | ack) == syn dnat %s\n", match, r.Agent.Port(), target)
	if r.Protocol == DNS {
		lines += fmt.Sprintf("\t\t%s udp dport %d dnat %s\n", match, r.Agent.Port(), target)
	}
	return lines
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
	return refused(fmt.Sprintf("nft: %v: %s", err, strings.TrimSpace(string(output))), "The kernel needs nftables with NAT in the family inet, as from Linux 5.2.")
}

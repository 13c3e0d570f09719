// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package redirect

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/plural"
)

// probeTimeout limits a connection to a listener on this machine.
const probeTimeout = 2 * time.Second

// Bypasses returns why clients can reach one of the agent's addresses without passing the node, or the empty string. It
// needs no privileges. The node must be listening, because it opens one connection to each address.
func Bypasses(ctx context.Context, agent options.ConsulAgent) (problem string) {
	agent = agent.Dialable()
	for _, text := range []string{agent.HTTPAddress, agent.HTTPSAddress, agent.DNSAddress} {
		if text == "" {
			continue
		}
		address, err := netip.ParseAddrPort(text)
		if err == nil {
			problem, err = bypassesAt(ctx, address)
		}
		if err != nil {
			return fmt.Sprintf("the redirect of %s cannot be verified: %v", text, err)
		}
		if problem != "" {
			return problem
		}
	}
	return ""
}

func bypassesAt(ctx context.Context, address netip.AddrPort) (string, error) {
	notRedirected := fmt.Sprintf("%s is not redirected to the node: run holdfast redirect", address)
	dialer := net.Dialer{Timeout: probeTimeout}
	probe, err := dialer.DialTCP(ctx, "tcp4", netip.AddrPort{}, address)
	if err != nil {
		return notRedirected, ctx.Err() // the node would have accepted it
	}
	defer probe.Close()
	all, err := listSockets()
	if err != nil {
		return "", err
	}
	bypassing := direct(listenersOf(address, all), all)
	switch {
	case len(bypassing) == 0:
		return "", nil
	case slices.ContainsFunc(bypassing, func(s socket) bool { return s.remote.String() == probe.LocalAddr().String() }):
		return notRedirected, nil
	}
	// The sentence has no client's port, because each new sentence is a write to the catalog.
	return fmt.Sprintf("Consul's agent still has %s on port %d: run holdfast redirect again", plural.Count(len(bypassing), "direct connection"), address.Port()), nil
}

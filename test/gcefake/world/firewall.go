// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package world

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os/exec"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/emulator"
	"github.com/holdfastdb/terraform-provider-holdfast/test/gcefake/metadata"
)

// Firewall enforces a project's firewall rules on the world's bridge.
type Firewall struct {
	// FiltersHost also applies the rules to the world's own processes, such as Terraform. Otherwise those reach every
	// port, as if the network's administrator had admitted them.
	FiltersHost bool
	// Outside puts those processes outside the machines' network, like a laptop. They reach no internal address, and external
	// addresses only as the rules allow, coming from 198.18.0.1.
	Outside bool

	loaded string
}

// Enforce is for emulator.Config.Enforce. Established TCP connections survive a change, as they do at Google.
func (f *Firewall) Enforce(n emulator.Network) error {
	if !Inside() {
		return errors.New("firewall rules are enforced only inside the emulator's namespaces")
	}
	script := f.script(n)
	if script == f.loaded {
		return nil
	}
	cmd := exec.Command("nft", "-f", "-")
	cmd.Stdin = strings.NewReader(script)
	out, err := cmd.CombinedOutput()
	if err != nil {
		return fmt.Errorf("load the firewall rules with nft: %w: %s", err, out)
	}
	f.loaded = script
	return nil
}

// table replaces the rules in one transaction. Not every kernel tracks connections on a bridge, so a new connection is
// a TCP packet with SYN but no ACK, or a UDP packet to a port below the ephemeral range.
const table = `table bridge firewall
delete table bridge firewall
table bridge firewall {
  chain closed {
%s  }
  chain packets {
    tcp flags & (syn | ack) == syn jump closed
    udp dport < 32768 jump closed
  }
  chain forward { type filter hook forward priority 0; jump packets; }
  chain output { type filter hook output priority 0; jump packets; }
}
`

func (f *Firewall) script(n emulator.Network) string {
	var sources, targets []emulator.Endpoint
	if f.FiltersHost || f.Outside {
		sources = []emulator.Endpoint{{Address: netip.MustParseAddr(metadata.Gateway)}, {Address: netip.MustParseAddr(externalGateway)}}
	}
	for _, name := range slices.Sorted(maps.Keys(n.Instances)) {
		e := n.Instances[name]
		sources = append(sources, e)
		if e.External.IsValid() { // tags and accounts identify only the internal address
			sources = append(sources, emulator.Endpoint{Address: e.External})
		}
		if len(e.Tags) > 0 || e.Account != "" { // other instances stand in for the machines of the ssh platform
			targets = append(targets, e)
		}
	}
	var drops strings.Builder
	if f.Outside {
		fmt.Fprintf(&drops, "    ip saddr %s drop\n", metadata.Gateway)
	}
	for _, to := range targets {
		addresses := to.Address.String()
		if to.External.IsValid() {
			addresses += ", " + to.External.String()
		}
		for _, from := range sources {
			for _, protocol := range []string{"tcp", "udp"} {
				for _, r := range n.Closed(from, to, protocol) {
					fmt.Fprintf(&drops, "    ip saddr %s ip daddr { %s } %s dport >= %d %[3]s dport <= %[5]d drop\n",
						from.Address, addresses, protocol, r.First, r.Last)
				}
			}
		}
	}
	return fmt.Sprintf(table, drops.String())
}

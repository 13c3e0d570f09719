// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
)

// firewall is a firewall rule. All rules of a cluster allow incoming traffic.
type firewall struct {
	name, network string
	description   string
	direction     string
	// The machines are identified either by tags or by service accounts.
	targetTags, targetAccounts []string
	sourceTags, sourceAccounts []string
	ranges                     []string
	protocols, ports           []string // allowed; each protocol has an equal share of the ports
	denied                     []string // protocols
	disabled                   bool
}

// rules returns the firewall rules for traffic between nodes, for SSH, and for other sources.
func (c Config) rules(id string, ports agentapi.Ports, network string) []firewall {
	rule := func(name, what string) firewall {
		f := firewall{name: tagOf(c.Cluster) + name, network: network, description: owner(id) + "\n" + what, direction: "INGRESS", protocols: []string{"tcp"}}
		if c.ByServiceAccount {
			f.targetAccounts = []string{c.ServiceAccount}
		} else {
			f.targetTags = []string{tagOf(c.Cluster)}
		}
		return f
	}
	nodes := rule("-nodes", "The nodes of the cluster "+c.Cluster+" reach each other.")
	nodes.sourceTags, nodes.sourceAccounts = nodes.targetTags, nodes.targetAccounts
	for _, p := range []int{ports.Server, ports.HTTPS} {
		if p != 0 {
			nodes.ports = append(nodes.ports, fmt.Sprint(p))
		}
	}
	all := []firewall{nodes}
	if len(c.SSHRanges) > 0 {
		f := rule("-ssh", "The nodes of the cluster "+c.Cluster+" are reached by SSH.")
		f.ranges, f.ports = slices.Sorted(slices.Values(c.SSHRanges)), []string{"22"}
		all = append(all, f)
	}
	for _, in := range c.ingresses(ports) {
		if f, ok := in.rule(rule(in.suffix, in.who+" reach the cluster "+c.Cluster+".")); ok {
			all = append(all, f)
		}
	}
	return all
}

// ruleNames returns all names that the cluster's rules may have.
func (c Config) ruleNames() []string {
	names := []string{tagOf(c.Cluster) + "-nodes", tagOf(c.Cluster) + "-ssh"}
	for _, in := range c.ingresses(agentapi.Ports{}) {
		names = append(names, tagOf(c.Cluster)+in.suffix)
	}
	return names
}

// planFirewall plans the changes to the firewall rules. A rule that cannot be patched is deleted and recreated.
func planFirewall(want, have []firewall) task {
	var t task
	var gone, made []action
	for _, w := range want {
		n := slices.IndexFunc(have, func(h firewall) bool { return h.name == w.name })
		if n < 0 {
			made = append(made, action{do: createFirewall, name: w.name, firewall: w})
			continue
		}
		switch why, patches := firewallDrift(w, have[n]); {
		case why == "":
		case patches:
			made = append(made, action{do: changeFirewall, name: w.name, why: why, firewall: w})
		default:
			gone = append(gone, action{do: deleteFirewall, name: w.name, why: why, firewall: have[n]})
			made = append(made, action{do: createFirewall, name: w.name, firewall: w})
		}
	}
	for _, h := range have {
		if !slices.ContainsFunc(want, func(w firewall) bool { return w.name == h.name }) {
			gone = append(gone, action{do: deleteFirewall, name: h.name, firewall: h})
		}
	}
	t.then(gone...)
	t.then(made...)
	return t
}

// firewallDrift lists what differs in a rule, and reports whether a patch corrects that. A patch cannot change the network or
// the direction, and cannot empty a list.
func firewallDrift(want, have firewall) (why string, patches bool) {
	var d differences
	d.compare("network", have.network, want.network)
	d.compare("direction", have.direction, want.direction)
	patches = len(d) == 0
	for _, list := range []struct {
		attribute  string
		have, want []string
	}{
		{"protocols", have.protocols, want.protocols}, {"ports", have.ports, want.ports}, {"denied protocols", have.denied, want.denied},
		{"source ranges", have.ranges, want.ranges},
		{"source tags", have.sourceTags, want.sourceTags}, {"source service accounts", have.sourceAccounts, want.sourceAccounts},
		{"target tags", have.targetTags, want.targetTags}, {"target service accounts", have.targetAccounts, want.targetAccounts},
	} {
		if d.compare(list.attribute, list.have, list.want) && len(list.want) == 0 {
			patches = false
		}
	}
	d.compare("disabled", have.disabled, want.disabled)
	d.compare("description", have.description, want.description)
	return d.String(), patches
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// An override is a value of a running engine that comes from something that Holdfast does not own, such as a systemd
// drop-in. It gets no operation, because one that cannot succeed would block every apply.

// overridesOf describes the overrides of a node, with their remedies.
func overridesOf(st agentapi.Status) []string {
	var lines []string
	for _, p := range st.Problems {
		if health.KindOf(p.Kind) == health.Overridden {
			lines = append(lines, p.What+": "+p.Why+". "+p.Next)
		}
	}
	return lines
}

// Overrides describes the overrides of the nodes that responded, or returns nil.
func (b Baseline) Overrides() *problem.Error {
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(b.Nodes)) {
		if !b.Nodes[name].Responds {
			continue
		}
		for _, line := range b.Nodes[name].Overrides {
			lines = append(lines, "node "+name+": "+line)
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return &problem.Error{What: "Nodes have drift that no apply can repair", Why: strings.Join(lines, "\n")}
}

// Overrides is Baseline.Overrides for an observation.
func Overrides(nodes observe.Nodes) *problem.Error {
	b := Baseline{Nodes: map[string]NodeBaseline{}}
	for name, n := range nodes {
		b.Nodes[name] = NodeBaseline{Responds: n.Reachable(), Overrides: overridesOf(n.Status)}
	}
	return b.Overrides()
}

// Defeated returns an error if overrides have kept completed operations from taking effect. A plan cannot foresee that, because an
// override is invisible while it equals the configured value. The next plan no longer has those operations.
func (ops Operations) Defeated(nodes observe.Nodes) *problem.Error {
	affected := observe.Nodes{}
	for _, o := range ops {
		n := nodes[o.Node]
		if slices.ContainsFunc(n.Status.Engine.Overridden, func(v agentapi.Override) bool { return slices.Contains(o.Reasons, v.Attribute) }) {
			affected[o.Node] = n
		}
	}
	p := Overrides(affected)
	if p != nil {
		p.What, p.Next = "A change has not taken effect", "All other steps of the apply are complete."
	}
	return p
}

// ForcedBackend returns the backend that overrides select, or the empty string.
func ForcedBackend(overrides []agentapi.Override) string {
	for _, o := range overrides {
		if o.Attribute == "raft_logstore.backend" {
			return o.Actual
		}
	}
	return ""
}

// MayConvert reports whether a log can be converted to a backend. An engine converts only to the backend that it runs with.
func MayConvert(forced, to string) bool { return forced == "" || forced == to }

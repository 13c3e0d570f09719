// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// A node whose agent does not respond is planned from its last known state, or else from the old configuration. An
// interrupted apply may have changed the node since.

// Reconnects returns the operation that reaches such a node. It approves whatever restart the node turns out to need.
func Reconnects(name string) Operation {
	return Operation{Kind: KindStartAgent, Node: name, Effect: EffectRestart, Conditional: true,
		Text: "reconnect to its agent or start it, and restart the engine if it is out of date or hung"}
}

// lastKnown returns the baseline of a node. The log of a server that has never responded is assumed to match old.
func (b Baseline) lastKnown(old spec.Cluster, name string) NodeBaseline {
	n := b.Nodes[name]
	if !n.Responds && n.Version == "" && n.Backend == "" && !old.Nodes[name].Client {
		n.Backend = old.Nodes[name].LogStore.Backend
	}
	return n
}

// withCaveats qualifies the text of each operation that a silent node may have completed. It does not make them Conditional:
// they still need their approval, and an apply that must skip them fails. The replacement of a store keeps its text, because
// a policy that forbids it may match the whole line.
func (ops Operations) withCaveats(b Baseline) Operations {
	skippedIfDone := []Kind{KindUpgrade, KindProvision, KindConvert, KindReboot}
	for i, o := range ops {
		if !b.Nodes[o.Node].Responds && !o.Conditional && slices.Contains(skippedIfDone, o.Kind) {
			ops[i].Text += ", if still necessary"
		}
	}
	return ops
}

// unseenChanges returns the changes to the spec of a node whose machine was never observed, as far as they follow from the
// configurations alone.
func unseenChanges(id string, old, want spec.Cluster, name string) []agentapi.Change {
	machines := map[string]platform.Machine{}
	for _, node := range slices.Concat(old.Names(), want.Names()) {
		machines[node] = platform.Machine{Stores: make([]platform.Directory, max(len(old.Stores), len(want.Stores)))}
	}
	had, _ := old.NodeSpec(id, name, machines)
	gets, _ := want.NodeSpec(id, name, machines)
	return agentapi.Diff(had, gets)
}

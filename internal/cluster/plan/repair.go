// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// The configuration selects a damaged store for replacement by its ID. The new store has a different ID, so the
// replacement is not repeated if replace_store stays set.

// HasStore reports whether a node's agent lists a store with the given ID.
func HasStore(n observe.Node, id string) bool {
	return id != "" && slices.ContainsFunc(n.Status.Stores, func(s agentapi.StoreStatus) bool { return s.ID == id })
}

// PartitionOf returns the partition that a store of the node holds. The node must have the store.
func PartitionOf(n observe.Node, id string) string {
	return store.PartitionName(slices.IndexFunc(n.Status.Stores, func(s agentapi.StoreStatus) bool { return s.ID == id }))
}

// Repairs returns the sorted names of the servers that still have the store named by their replace_store.
func Repairs(want spec.Cluster, nodes observe.Nodes) []string {
	return slices.DeleteFunc(want.Servers(), func(name string) bool { return !HasStore(nodes[name], want.Nodes[name].ReplaceStore) })
}

// MayRepair returns an error if replacing the servers' stores could lose data or the quorum.
func MayRepair(want spec.Cluster, repairs []string, nodes []Node) *problem.Error {
	if len(repairs) == 0 {
		return nil
	}
	name := repairs[0]
	refuse := func(why, next string) *problem.Error {
		return &problem.Error{Field: "nodes." + name + ".replace_store", What: "This store cannot be replaced now", Why: why, Next: next + " This step changed nothing."}
	}
	if len(repairs) > 1 {
		return refuse(fmt.Sprintf("the stores of %s would be replaced in one apply, and each server copies its data from the others", strings.Join(repairs, ", ")),
			"Specify one of them per apply.")
	}
	if 2*votersWithout(want, name) <= voters(want) {
		return refuse(fmt.Sprintf("without %s the other servers are not a majority, and may lack acknowledged writes", name),
			"Restore a snapshot into a new cluster, or restore the files from a copy of this disk that was taken after the engine had exited. "+
				"`holdfast snapshot salvage` builds a snapshot from a damaged store.")
	}
	usable := func(n Node) bool { return n.Running && n.problemOf(health.Quarantined, health.LostWrites) == "" }
	if slices.ContainsFunc(nodes, func(n Node) bool { return n.Name == name && usable(n) }) {
		return refuse(fmt.Sprintf("the engine of %s is running, so its store is usable", name), "Remove replace_store.")
	}
	if why := MayStop(nodes, name); why != "" {
		return refuse("the other servers must be able to serve without it, and have all of its data: "+why,
			"Apply without replace_store first, which starts stopped engines. If a majority is permanently lost, see holdfast operator recover.")
	}
	return nil
}

// replaced returns the sorted names of the existing servers whose replace_store is newly set or changed.
func replaced(old, want spec.Cluster) []string {
	return slices.DeleteFunc(want.Servers(), func(name string) bool {
		was, there := old.Nodes[name]
		id := want.Nodes[name].ReplaceStore
		return !there || id == "" || id == was.ReplaceStore
	})
}

// RepairNotice returns the plan's warnings about new values of replace_store that name no store. nodes is the current observation.
func RepairNotice(old, want spec.Cluster, nodes observe.Nodes) []problem.Error {
	var all []problem.Error
	for _, name := range replaced(old, want) {
		id := want.Nodes[name].ReplaceStore
		n := nodes[name]
		if !n.Reachable() || HasStore(n, id) { // the apply starts an unreachable agent, and checks again
			continue
		}
		var has []string
		for _, s := range n.Status.Stores {
			has = append(has, s.ID)
		}
		at := "nodes." + name + ".replace_store"
		all = append(all, problem.Error{Field: at, What: "The store does not exist",
			Why:  fmt.Sprintf("%s names no store of node %s, which has %s", at, name, strings.Join(has, ", ")),
			Next: "It was already replaced, or the ID is mistyped. Nothing is replaced."})
	}
	return all
}

// Replaces returns the operation that replaces a server's damaged store with an empty one.
func Replaces(name string) Operation {
	return Operation{Kind: KindReplaceStore, Node: name, Text: "replace its damaged store with an empty one, and rejoin the cluster", Effect: EffectRemove, Irreversible: true}
}

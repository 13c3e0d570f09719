// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Owners has what manages each node. It lacks the nodes about which nothing is recorded.
type Owners map[string]platform.Owner

// With returns o plus what the specs of the cluster with the given ID record.
func (o Owners) With(id string, nodes observe.Nodes) Owners {
	all := Owners{}
	maps.Copy(all, o)
	for name, n := range nodes {
		if s := n.Status.Spec; s != nil && s.Cluster.ID == id && s.Node == name {
			all[name] = platform.Owner{Pool: cmp.Or(spec.PoolOf(s), o[name].Pool), HasStores: o[name].HasStores || !s.IsClient()}
		}
	}
	return all
}

// WithMachines returns o plus what the machines record.
func (o Owners) WithMachines(machines map[string]platform.Machine) Owners {
	all := Owners{}
	maps.Copy(all, o)
	for name, m := range machines {
		if len(m.Stores) > 0 {
			all[name] = platform.Owner{HasStores: true}
		} else if m.Pool != "" {
			all[name] = platform.Owner{Pool: m.Pool, HasStores: o[name].HasStores}
		}
	}
	return all
}

// CheckJoining refuses the first of the named nodes that belongs to a pool other than the allowed ones.
func (o Owners) CheckJoining(names []string, allowed ...string) *problem.Error {
	for _, name := range names {
		if pool := o[name].Pool; pool != "" && !slices.Contains(allowed, pool) {
			return &problem.Error{Field: "nodes." + name, What: "A node cannot move out of its pool", Why: "node " + name + " belongs to the pool " + pool,
				Next: "Use another name. Or remove the node from that pool and apply, which deletes it, and add it here in a second apply."}
		}
	}
	return nil
}

// Joining returns the sorted names of the nodes that the update adds.
func (u Update) Joining() []string { return missing(u.Want.Nodes, u.Old.Nodes) }

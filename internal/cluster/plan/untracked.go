// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Untracked returns the nodes that a spec lists, but neither the state nor the configuration. Either they have left, or an
// apply added them and was killed before Terraform saved its state. Only the raft configuration tells which.
func (u Update) Untracked() (names []string) {
	if u.Recorded == nil || u.Unknown.Any("nodes.#") {
		return nil
	}
	for _, n := range u.Recorded.Nodes {
		for _, c := range n.Drift {
			name, isPeer := peerOf(c)
			_, had := u.Old.Nodes[name]
			_, wanted := u.Want.Nodes[name]
			if isPeer && !had && !wanted {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// checkUntracked refuses to drop members from the specs. They would keep their votes, and no health check would count them.
func (u Update) checkUntracked(members []string) *problem.Error {
	names := slices.DeleteFunc(u.Untracked(), func(name string) bool { return !slices.Contains(members, name) })
	if len(names) == 0 {
		return nil
	}
	return &problem.Error{Field: "nodes", What: "The cluster has servers that the state lacks",
		Why: strings.Join(names, ", ") + " joined in an apply whose state was not saved. Ignoring a member could cost the quorum",
		Next: "Add them to nodes again and apply; a later apply can remove them. If their machines are gone, remove them with " +
			"holdfast operator raft remove-peer. This step changed nothing."}
}

// Strays returns the sorted names of the nodes that belong neither to the cluster d nor to a pool. An apply that was killed before
// Terraform saved its state leaves their machines and disks behind.
func (o Owners) Strays(d spec.Cluster) []string {
	var names []string
	for name, owner := range o {
		if _, listed := d.Nodes[name]; !listed && owner.Pool == "" && !slices.Contains(d.MovedToPool, name) {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// ClusterStrayNotice is the warning about the strays of a cluster. Unlike those of a pool, they may hold data, so no apply deletes them by itself.
func ClusterStrayNotice(names []string) problem.Error {
	return problem.Error{Field: "nodes", What: "The cluster has machines or disks that the state lacks",
		Why: "an apply whose state was not saved may have created them for these nodes: " + strings.Join(names, ", "),
		Next: "An apply takes over those that are in nodes. To delete another, add it to nodes as it was configured and apply, " +
			"and then remove it and apply again. If it belongs to a pool, apply that pool instead."}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Moves returns the sorted names of the servers whose cluster address changes.
func Moves(old, want spec.Cluster) []string {
	var names []string
	for _, name := range want.Names() {
		was, there := old.Location.Machines[name]
		if is, stays := want.Location.Machines[name]; there && stays && was.Cluster() != is.Cluster() {
			names = append(names, name)
		}
	}
	return names
}

// mayMove refuses to move several servers in one apply. Their old addresses may already be unreachable, and the other
// servers must keep a quorum.
func mayMove(old, want spec.Cluster) *problem.Error {
	names := Moves(old, want)
	if len(names) < 2 {
		return nil
	}
	return &problem.Error{Field: "nodes." + names[1] + ".cluster_address", What: "Several servers would move in one apply",
		Why:  fmt.Sprintf("%s get new addresses, and the other servers could lose their quorum meanwhile", strings.Join(names, ", ")),
		Next: "Change one address per apply. If only the SSH address of a machine has changed, set cluster_address to the old one, which the other servers keep using."}
}

// moveNotice returns the plan's warning about a server whose address changes, or nil.
func moveNotice(old, want spec.Cluster) *problem.Error {
	names := Moves(old, want)
	if len(names) != 1 {
		return nil
	}
	name := names[0]
	from, to := old.Location.Machines[name].Cluster(), want.Location.Machines[name].Cluster()
	return &problem.Error{Field: "nodes." + name + ".cluster_address", What: "A server moves to another address",
		Why:  fmt.Sprintf("%s: %s → %s. The server keeps its identity and data: its engine restarts at the new address while the others serve, and they find it without a restart.", name, from, to),
		Next: "Clients that use the old address need the new one."}
}

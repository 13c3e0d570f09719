// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A client holds no data and has no vote: the cluster can do without it at any time, and it comes and goes without a gate.

// clients are the nodes of d that are no servers, in order.
func clients(d spec.Cluster) []string {
	return slices.DeleteFunc(d.Names(), func(name string) bool { return !d.Nodes[name].Client })
}

// servers are those of the names that are servers in d.
func servers(d spec.Cluster, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return d.Nodes[name].Client })
}

// mayBecome refuses to make a server of a client, and the other way round: the one leaves with its data, and the other joins
// without any.
func mayBecome(old, want spec.Cluster) []problem.Error {
	var all []problem.Error
	for _, name := range want.Names() {
		was, there := old.Nodes[name]
		is := want.Nodes[name]
		if !there || was.Client == is.Client {
			continue
		}
		why := "it would lose its vote and its data, which the other servers must agree to first"
		if was.Client {
			why = "it has no disks, and must join as a server with empty ones"
		}
		at := "nodes." + name + ".server"
		all = append(all, problem.Error{Field: at, What: "A node cannot change between server and client", Why: fmt.Sprintf("%s: %t → %t: %s", at, !was.Client, !is.Client, why),
			Next: fmt.Sprintf("Remove node %s and apply; then add it with server = %t, and apply again. Nothing was changed.", name, !is.Client)})
	}
	return all
}

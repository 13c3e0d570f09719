// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A client holds no data and has no vote, so it can join, leave or restart at any time without a health check.

// clients returns the sorted names of the client nodes of d.
func clients(d spec.Cluster) []string {
	return slices.DeleteFunc(d.Names(), func(name string) bool { return !d.Nodes[name].Client })
}

// servers filters names in place, keeping the servers of d.
func servers(d spec.Cluster, names []string) []string {
	return slices.DeleteFunc(names, func(name string) bool { return d.Nodes[name].Client })
}

// checkRoleChanges refuses to turn a client into a server or a server into a client. A server must leave the cluster with its
// data, and a new server must join with empty disks.
func checkRoleChanges(old, want spec.Cluster) []problem.Error {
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Local returns a warning that data on local SSDs is lost when a machine stops, or nil if no node uses them.
func Local(want spec.Cluster) *problem.Error { return onLocal(want, want.Local()) }

func onLocal(want spec.Cluster, nodes []string) *problem.Error {
	if len(nodes) == 0 {
		return nil
	}
	it, they := "its machine stops", "it rejoins"
	if len(nodes) > 1 {
		it, they = "their machines stop", "they rejoin"
	}
	p := &problem.Error{Field: "nodes", What: "Data on local SSDs",
		Why: fmt.Sprintf("The data of %s is lost when %s, and is then copied from the other servers: %s automatically", strings.Join(nodes, ", "), it, they)}
	if slices.ContainsFunc(nodes, func(name string) bool { return want.Nodes[name].Voter }) {
		p.Next = "Until then, the cluster tolerates one server failure fewer."
	}
	return p
}

// relocated returns the remaining nodes whose data moves between a persistent disk and local SSDs.
func relocated(old, want spec.Cluster) []string {
	was, is := old.Local(), want.Local()
	return slices.DeleteFunc(want.Names(), func(name string) bool {
		_, stays := old.Nodes[name]
		return !stays || slices.Contains(was, name) == slices.Contains(is, name)
	})
}

// mayRelocate refuses to replace a node's data disk unless the other servers can supply its data: only one node may
// change per apply, and the other voters must be running and form a majority.
func mayRelocate(old, want spec.Cluster, known map[string]Known) *problem.Error {
	all := relocated(old, want)
	if len(all) == 0 {
		return nil
	}
	refuse := func(why, next string) *problem.Error {
		return &problem.Error{Field: "nodes." + all[0] + ".data_disk_type", What: "This data disk cannot be replaced now", Why: why, Next: next + " This step changed nothing."}
	}
	if len(all) > 1 {
		return refuse(fmt.Sprintf("the data disks of %s would be replaced in one apply, and each node copies its data from the others", strings.Join(all, ", ")),
			"Change one node per apply.")
	}
	if others := slices.DeleteFunc(stopped(want, known), func(name string) bool { return name == all[0] }); len(others) > 0 {
		return refuse("the engine of "+strings.Join(others, ", ")+" is not running, so no other server may lose its data",
			"Apply without this change first, which starts stopped engines.")
	}
	if 2*votersWithout(old, all[0]) <= voters(old) {
		return refuse(fmt.Sprintf("without %s the other servers are not a majority, and may lack acknowledged writes", all[0]), "Add voters first.")
	}
	return nil
}

func votersWithout(d spec.Cluster, name string) int {
	n := voters(d)
	if d.Nodes[name].Voter {
		n--
	}
	return n
}

// localNotice returns the plan's warning about the nodes whose data is on local SSDs from now on, or nil.
func localNotice(old, want spec.Cluster) *problem.Error {
	was := old.Local()
	return onLocal(want, slices.DeleteFunc(want.Local(), func(name string) bool { return slices.Contains(was, name) }))
}

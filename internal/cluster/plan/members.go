// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/problem"
)

// joinNotice is what a plan says of servers that join.
func joinNotice(old, want spec.Cluster) *problem.Error {
	added := servers(want, missing(want.Nodes, old.Nodes))
	if len(added) == 0 {
		return nil
	}
	why := fmt.Sprintf(`%s joins the cluster, with its machine and disks:
    1. it joins without a vote, and copies the data
    2. it votes once it has been caught up for 10 s`, added[0])
	if len(added) > 1 {
		why = fmt.Sprintf(`%s join the cluster, with their machines and disks:
    1. they join without a vote, and copy the data
    2. each votes once it has been caught up for 10 s`, strings.Join(added, ", "))
	}
	was, is := voters(old), voters(want)
	p := problem.Error{Field: "nodes", What: "This change adds servers", Why: why + fmt.Sprintf(`
%d voters survive the loss of %d; now it is %d. Clients notice nothing.`, is, (is-1)/2, (was-1)/2)}
	if is%2 == 0 && is > was {
		p.Next = fmt.Sprintf("%d voters survive no more than %d do: use an odd number.", is, is-1)
	}
	return &p
}

// leaveNotice is what a plan says of servers that leave.
func leaveNotice(old, want spec.Cluster) *problem.Error {
	removed := servers(old, missing(old.Nodes, want.Nodes))
	if len(removed) == 0 {
		return nil
	}
	was, is := voters(old), voters(want)
	p := problem.Error{Field: "nodes", What: "This change removes servers and deletes their data", Why: fmt.Sprintf(`%s: one after the other, each only while the others serve:
    1. its engine stops, after it has handed over what it leads
    2. the others, who have everything that it has, take it out of the cluster
    3. its disks are deleted
%d voters survive the loss of %d; now it is %d.`, strings.Join(removed, ", "), is, (is-1)/2, (was-1)/2)}
	if want.HasOwnCA() {
		p.Next = "A machine that somebody keeps had the key of the cluster's CA: give tls.ca_rotation another value afterwards."
	}
	return &p
}

// mayLeave refuses to remove servers where that cannot be done now.
func mayLeave(old, want spec.Cluster, known map[string]Known) *problem.Error {
	removed, added := servers(old, missing(old.Nodes, want.Nodes)), servers(want, missing(want.Nodes, old.Nodes))
	if len(removed) == 0 {
		return nil
	}
	refuse := func(why, next string) *problem.Error {
		return &problem.Error{Field: "nodes", What: "These nodes cannot be removed now", Why: strings.Join(removed, ", ") + ": " + why, Next: next + " Nothing was changed."}
	}
	if len(added) > 0 {
		return refuse(strings.Join(added, ", ")+" would be added in the same apply, and a node is its name: a renamed node is another node with empty disks",
			"Add nodes first, and remove others in an apply after that.")
	}
	if down := stopped(want, known); len(down) > 0 {
		return refuse("the engine of "+strings.Join(down, ", ")+" does not run, so that no other server may stop",
			"Apply without this change first, which starts engines that do not run.")
	}
	return nil
}

// voteNotice is what a plan says of servers that get a vote, or lose it.
func voteNotice(old, want spec.Cluster) *problem.Error {
	var lines []string
	for _, name := range want.Names() {
		was, there := old.Nodes[name]
		switch is := want.Nodes[name].Voter; {
		case !there || was.Voter == is || was.Client != want.Nodes[name].Client:
		case is:
			lines = append(lines, "  "+name+" votes, once it has been caught up for 10 s")
		default:
			lines = append(lines, "  "+name+" votes no more, and hands over what it leads")
		}
	}
	if len(lines) == 0 {
		return nil
	}
	was, is := voters(old), voters(want)
	return &problem.Error{Field: "nodes", What: "This change alters the voters", Why: fmt.Sprintf("No engine is restarted:\n%s\n%d voters survive the loss of %d; now it is %d.",
		strings.Join(lines, "\n"), is, (is-1)/2, (was-1)/2)}
}

func voters(d spec.Cluster) (n int) {
	for _, node := range d.Nodes {
		if node.Voter {
			n++
		}
	}
	return n
}

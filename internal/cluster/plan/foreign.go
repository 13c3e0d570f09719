// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Terraform deletes and replaces the machines of other providers before it updates the cluster that depends on them. No
// health check of the apply can protect the cluster from that, so the plan has to.

// deletedFirst returns the removed servers whose machines another provider manages. The evidence is an instance ID, or
// that this run also creates a machine for a new node.
func (u Update) deletedFirst() []string {
	creates := slices.ContainsFunc(missing(u.Want.Nodes, u.Old.Nodes), func(name string) bool {
		return u.unknownOf(name, "address", "instance_id")
	})
	return slices.DeleteFunc(servers(u.Old, missing(u.Old.Nodes, u.Want.Nodes)), func(name string) bool {
		return u.Old.Location.Machines[name].InstanceID == "" && !creates
	})
}

// replacedFirst returns the remaining servers whose machines another provider may be about to replace. A machine whose new
// ID is known exists already, and a refusal would only keep its server down.
func (u Update) replacedFirst() []string {
	return slices.DeleteFunc(u.Old.Servers(), func(name string) bool {
		m, stays := u.Want.Location.Machines[name]
		replaced := u.unknownOf(name, "instance_id") || (m.InstanceID == "" && u.unknownOf(name, "address"))
		return !stays || !replaced
	})
}

// checkDeletedFirst refuses a change in which other providers would take the quorum or the data from a serving cluster.
func (u Update) checkDeletedFirst() *problem.Error {
	if u.Recorded == nil || u.Old.Location.Machines == nil || u.Unknown.Any("nodes.#") {
		return nil
	}
	deleted := u.deletedFirst()
	replaced := u.replacedFirst()
	erased := slices.DeleteFunc(slices.Clone(replaced), u.keepsData)
	members := u.Old
	members.Nodes = maps.Clone(members.Nodes)
	maps.DeleteFunc(members.Nodes, func(name string, _ spec.Node) bool { return !u.Known[name].HoldsData() }) // a failed apply adds them
	if members.Voters() == 0 {
		return nil
	}
	down := slices.DeleteFunc(members.Servers(), func(name string) bool { return slices.Contains(u.Ready, name) })
	unavailable := deleted
	if servesWithout(members, down) { // otherwise new machines may be the repair
		unavailable = slices.Concat(deleted, replaced, down)
	}
	// To replace all voters is to ask for an outage, and fewer than three cannot avoid one. ReplacementNotice warns of it.
	all := !slices.ContainsFunc(members.Servers(), func(name string) bool {
		return members.Nodes[name].Voter && !slices.Contains(replaced, name)
	})
	outageAccepted := len(deleted) == 0 && (all || members.Voters() < 3)

	p := problem.Error{Field: "nodes", Next: "Remove or replace one server per apply, starting with any that is down. "}
	switch {
	case len(erased) > 0 && !servesWithout(members, slices.Concat(deleted, erased)):
		p.What = "This change could lose data"
	case !outageAccepted && !servesWithout(members, unavailable):
		p.What = "This change would lose the quorum"
	default:
		return nil
	}
	p.Why = fmt.Sprintf("Terraform changes the machines of other providers before it updates the cluster, which needs %d of its %d voters:",
		members.Voters()/2+1, members.Voters())
	p.Why += namesLine("deleted", deleted) + namesLine("replaced, because the machine is unknown", replaced) +
		namesLine("without their data afterwards", erased) + namesLine("down", down)
	if len(deleted) > 0 {
		p.Next += "To remove more, first set voter = false on them, and apply. "
	}
	if len(replaced) > 0 {
		p.Next += "If the machines are not being replaced, or if you accept the consequences, apply them first, with -target. "
	}
	p.Next += "Nothing was changed."
	return &p
}

// keepsData reports whether the stores of a server outlive its machine.
func (u Update) keepsData(name string) bool {
	ephemeral := slices.ContainsFunc(u.Old.Nodes[name].Stores, func(d platform.Device) bool { return d.AllowEphemeral })
	return !ephemeral && !u.declaredLost(name)
}

// namesLine returns a line of a list, or nothing if there are no names.
func namesLine(label string, names []string) string {
	if len(names) == 0 {
		return ""
	}
	return "\n  " + label + ": " + strings.Join(names, ", ")
}

// servesWithout reports whether d keeps its quorum while the named nodes are down.
func servesWithout(d spec.Cluster, names []string) bool {
	down := slices.DeleteFunc(d.Names(), func(name string) bool { return !d.Nodes[name].Voter || !slices.Contains(names, name) })
	return KeepsQuorum(d.Voters(), len(down))
}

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

// mayBeReplaced returns the remaining servers whose machines or disks are unknown, as they are while another provider plans
// to replace them.
func (u Update) mayBeReplaced() []string {
	return slices.DeleteFunc(u.Old.Servers(), func(name string) bool {
		m, stays := u.Want.Location.Machines[name]
		unknown := u.unknownOf(name, "instance_id", "stores.*.match", "side_disk.match") || (m.InstanceID == "" && u.unknownOf(name, "address"))
		return !stays || !unknown
	})
}

// replacedFirst returns the servers that another provider has yet to take down. If a new instance ID is known, that holds
// only while the former machine responds. Afterwards, a refusal would merely keep the server down.
func (u Update) replacedFirst() []string {
	names := u.mayBeReplaced()
	for _, name := range servers(u.Old, Replaced(u.Old, u.Want)) {
		if u.responded(name) && !u.Replanning && !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names
}

func (u Update) responded(name string) bool { return u.Recorded.Nodes[name].Responds }

// keepsData reports whether the stores of a server outlive its machine.
func (u Update) keepsData(name string) bool {
	ephemeral := slices.ContainsFunc(u.Old.Nodes[name].Stores, func(d platform.Device) bool { return d.AllowEphemeral })
	otherDisk := u.unknownOf(name, "stores.*.match") && !u.unknownOf(name, "#")
	return !ephemeral && !otherDisk && !u.declaredLost(name)
}

// foreignChange is the state in which other providers leave the servers of a cluster.
type foreignChange struct {
	members           spec.Cluster
	deleted, replaced []string
	erased            []string // the replaced servers that lose their data
	down              []string // before the change
}

// mayHaveRecovered reports whether servers are to be deleted from a cluster that serves although too few of its nodes are
// ready. Only raft can tell whether a recovery has removed the others, or whether just their agents are silent.
func (u Update) mayHaveRecovered() bool {
	if u.Recorded == nil || u.Old.Location.Machines == nil || len(u.Ready) == 0 {
		return false
	}
	c := u.foreignChange(nil)
	return len(c.deleted)+len(c.replaced) > 0 && !servesWithout(c.members, c.down)
}

// NeedsMembers reports whether the plan depends on the raft configuration.
func (u Update) NeedsMembers() bool { return len(u.Untracked()) > 0 || u.mayHaveRecovered() }

// foreignChange takes the nodes in the raft configuration, or nil if they were not observed.
func (u Update) foreignChange(members []string) foreignChange {
	c := foreignChange{members: u.Old, deleted: u.deletedFirst(), replaced: u.replacedFirst()}
	c.erased = slices.DeleteFunc(slices.Clone(c.replaced), u.keepsData)
	// After a failed apply, the state also has nodes that never joined.
	c.members.Nodes = maps.Clone(c.members.Nodes)
	maps.DeleteFunc(c.members.Nodes, func(name string, _ spec.Node) bool {
		return !u.Known[name].HoldsData || (members != nil && !slices.Contains(members, name))
	})
	// A cluster that the refresh could not observe may well be serving.
	if len(u.Ready) > 0 || slices.ContainsFunc(c.members.Servers(), u.responded) {
		c.down = slices.DeleteFunc(c.members.Servers(), func(name string) bool { return slices.Contains(u.Ready, name) })
	}
	return c
}

// plansOutage reports whether the change is one that cannot be made without an outage: it replaces all voters, or one of
// fewer than three. ReplacementNotice warns of it.
func (c foreignChange) plansOutage(newMachines []string) bool {
	untouched := slices.ContainsFunc(c.members.Servers(), func(name string) bool {
		return c.members.Nodes[name].Voter && !slices.Contains(c.replaced, name) && !slices.Contains(newMachines, name)
	})
	return len(c.deleted) == 0 && (!untouched || c.members.Voters() < 3)
}

// checkDeletedFirst refuses a change in which other providers would take the quorum or the data from a cluster.
func (u Update) checkDeletedFirst(members []string) *problem.Error {
	if u.Recorded == nil || u.Old.Location.Machines == nil || u.Unknown.Any("nodes.#") {
		return nil
	}
	c := u.foreignChange(members)
	lost := slices.Concat(c.deleted, c.erased)
	serves := servesWithout(c.members, c.down)
	switch {
	case c.members.Voters() == 0, len(c.deleted)+len(c.replaced) == 0:
	case serves && !servesWithout(c.members, c.deleted): // this is certain, while the next case may rest on unknown values
		return c.refusal("This change would lose the quorum")
	case len(c.erased) > 0 && !servesWithout(c.members, lost),
		!serves && slices.ContainsFunc(lost, u.responded): // a recovery needs the survivors
		return c.refusal("This change could lose data")
	case !serves && len(u.Ready) == 0 && servesWithout(c.members, c.deleted): // no node has a leader, so new machines may be the repair
	case c.plansOutage(Replaced(u.Old, u.Want)):
	case !servesWithout(c.members, slices.Concat(c.deleted, c.replaced, c.down)):
		return c.refusal("This change would lose the quorum")
	}
	return nil
}

func (c foreignChange) refusal(what string) *problem.Error {
	p := problem.Error{Field: "nodes", What: what, Next: "Remove or replace one server per apply, starting with any that is down. "}
	p.Why = fmt.Sprintf("Terraform changes the machines of other providers before it updates the cluster, which needs %d of its %d voters:",
		c.members.Voters()/2+1, c.members.Voters())
	p.Why += namesLine("deleted", c.deleted) + namesLine("with a new or unknown machine or disk", c.replaced) +
		namesLine("without their data afterwards", c.erased) + namesLine("not ready", c.down)
	if len(c.down) > 1 {
		p.Next += "If only their agents are down, first apply without this change, which starts them. "
	}
	if len(c.deleted) > 0 {
		p.Next += "To remove more, first set voter = false on them, and apply. "
	}
	if len(c.replaced) > 0 {
		p.Next += "If the machines are not being replaced, or if you accept the consequences, apply them first, with -target. "
	}
	p.Next += "This step changed nothing."
	return &p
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

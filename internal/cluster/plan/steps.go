// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// Steps are what an apply does to a cluster that is there, in its order and its words. was are the specs that the nodes
// have, and specs those that want means, of nodes whose machines are known. Restarts are in the order of names: who leads by
// then comes last in an apply, and nobody knows now who that will be.
func Steps(old, want spec.Cluster, known map[string]Known, was, specs map[string]*agentapi.Spec) []string {
	all := []string{}
	add := func(format string, args ...any) { all = append(all, fmt.Sprintf(format, args...)) }
	joining, leaving := missing(want.Nodes, old.Nodes), missing(old.Nodes, want.Nodes)
	stay := slices.DeleteFunc(want.Names(), func(name string) bool { return slices.Contains(joining, name) })
	upgrade := false
	for _, name := range stay {
		if known[name].Silent {
			add("node %s: start its agent", name)
		}
		if line := known[name].Upgrade; line != "" {
			add("node %s: %s", name, line)
			upgrade = true
		}
		for _, line := range known[name].Pending {
			add("node %s: %s", name, line)
		}
	}
	for _, name := range joining {
		all = append(all, Creates(want, name))
	}
	if want.CARotation != "" && want.CARotation != old.CARotation {
		add("certificates: replace the CA of the cluster")
	}
	for _, name := range leaving {
		all = append(all, Leaves(name, old.Nodes[name].Client))
	}
	for _, name := range replaced(old, want) {
		all = append(all, Replaces(name))
	}
	for _, name := range stay {
		for _, line := range handed(was[name], specs[name], known[name].Drift, slices.Concat(joining, leaving)) {
			add("node %s: spec: %s", name, line)
		}
		if k := known[name]; !k.Running && !k.Silent {
			all = append(all, StartsEngine(name))
		}
	}
	for _, name := range joining {
		all = append(all, Joins(want, name))
	}
	for _, r := range wouldRestart(old, want, known, specs) {
		all = append(all, r.String())
	}
	if upgrade && !want.KeepLevel {
		all = append(all, RaisesLevel(observe.DefaultPartition))
	}
	return append(all, settings(old.Settings, want.Settings)...)
}

// handed is what a new spec changes of a node: what differs from the one that it was given, and what somebody else made
// of that. The list of servers changes with those that join or leave, which have lines of their own.
func handed(was, is *agentapi.Spec, drift, others []string) []string {
	var all []string
	if was != nil && is != nil {
		all = Changes(agentapi.Diff(was, is))
	}
	for _, line := range drift {
		attribute, _, _ := strings.Cut(line, ": ")
		if !slices.ContainsFunc(all, func(l string) bool { return strings.HasPrefix(l, attribute+": ") }) {
			all = append(all, line)
		}
	}
	return slices.DeleteFunc(all, func(line string) bool {
		list, rest, _ := strings.Cut(line, ".")
		name, _, _ := strings.Cut(rest, ".")
		return (list == "servers" || list == "clients") && slices.Contains(others, name)
	})
}

func settings(old, want map[string]string) []string {
	var all []string
	names := slices.Concat(slices.Collect(maps.Keys(old)), slices.Collect(maps.Keys(want)))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if from, to := Setting(old, name), Setting(want, name); from != to {
			all = append(all, Sets(name, from, to))
		}
	}
	return all
}

// FirstSteps are what an apply does where there is no cluster yet.
func FirstSteps(want spec.Cluster) []string {
	var all []string
	for _, name := range want.Names() {
		all = append(all, Creates(want, name))
	}
	all = append(all, settings(nil, want.Settings)...)
	if want.RestoreFrom != "" {
		all = append(all, Restores(want))
	}
	return all
}

// Creates is the step that makes a node.
func Creates(want spec.Cluster, name string) string {
	where := ""
	if want.Cloud != nil && len(want.Cloud.Zones) > 0 && want.Cloud.Nodes[name].Zone != "" { // else everybody knows
		where = " in " + want.Cloud.Nodes[name].Zone
	}
	if want.Nodes[name].Client {
		return "node " + name + ": create" + where + ", as a client"
	}
	return fmt.Sprintf("node %s: create%s, with the log in %s", name, where, want.Nodes[name].LogStore.Backend)
}

// Joins is the step by which a node becomes a server of a cluster that is there.
func Joins(want spec.Cluster, name string) string {
	switch n := want.Nodes[name]; {
	case n.Client:
		return "node " + name + ": join the cluster as a client"
	case n.Voter:
		return "node " + name + ": join the cluster, copy its data, and vote"
	}
	return "node " + name + ": join the cluster, and copy its data"
}

// Leaves is the step that removes a node. client: it is no server.
func Leaves(name string, client bool) string {
	if client {
		return "node " + name + ": leave the cluster"
	}
	return "node " + name + ": leave the cluster, and delete the disks"
}

// StartsEngine is the step that starts an engine which does not run.
func StartsEngine(name string) string { return "node " + name + ": start engine" }

// RaisesLevel is the step after which engines write what is new since their last version.
func RaisesLevel(partition string) string {
	return "allow new formats in the partition " + partition + ", if all engines know them"
}

// Restores is the step that brings a new cluster the keys of a snapshot.
func Restores(want spec.Cluster) string {
	step := "restore the keys of " + want.RestoreFrom
	if want.RestoreKeepACLs {
		step += " with its sessions and locks, without its ACL tokens"
	} else {
		step += " with its sessions, locks and ACL tokens"
	}
	if want.Settings["acl.enabled"] != "true" {
		step += " (ACLs are disabled: no token is needed to access the keys)"
	}
	return step
}

// Sets is the step that changes a setting.
func Sets(name, from, to string) string { return fmt.Sprintf("setting %s: %s → %s", name, from, to) }

// Setting is what a setting is where set are those that have a value.
func Setting(set map[string]string, name string) string {
	if v, ok := set[name]; ok {
		return v
	}
	return "its default"
}

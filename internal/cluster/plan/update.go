// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Update is a change of an existing cluster. Its methods are the checks that Terraform and holdfast cluster share, so a
// new check that needs only these fields belongs here.
type Update struct {
	Old, Want spec.Cluster
	// Known is the last observed state of the nodes.
	Known map[string]Known
	// Nodes is the current status of the agents. If it is nil, the checks that depend on it are skipped.
	Nodes observe.Nodes
}

// ErrorsNeedNodes reports whether Errors depends on Nodes.
func (u Update) ErrorsNeedNodes() bool {
	return Converts(u.Want, u.Known) || u.namesStore()
}

// WarningsNeedNodes reports whether Warnings depends on Nodes.
func (u Update) WarningsNeedNodes() bool { return MirrorsWrites(u.Want) || u.namesStore() }

// namesStore reports whether any node sets replace_store.
func (u Update) namesStore() bool {
	return slices.ContainsFunc(u.Want.Names(), func(name string) bool { return u.Want.Nodes[name].ReplaceStore != "" })
}

// Errors returns the reasons why the update must not be applied.
func (u Update) Errors() []problem.Error {
	all := Refusals(u.Old, u.Want, u.withStalls())
	if repairs := Repairs(u.Want, u.Nodes); len(repairs) > 0 {
		if p := MayRepair(u.Want, repairs, AfterFailback(Nodes(u.Want, u.Nodes))); p != nil {
			all = append(all, *p)
		}
	}
	return all
}

// Warnings returns the warnings for an update without errors. specs are as for Notices.
func (u Update) Warnings(specs map[string]*agentapi.Spec) []problem.Error {
	all := Notices(u.Old, u.Want, u.Known, specs)
	if u.Nodes == nil {
		return all
	}
	return slices.Concat(all, RepairNotice(u.Old, u.Want, u.Nodes), SlowSideDisks(u.Want, u.Nodes))
}

// withStalls returns Known with the data disks that are stalled now. They matter only for the conversion of a log.
func (u Update) withStalls() map[string]Known {
	if !Converts(u.Want, u.Known) {
		return u.Known
	}
	known := maps.Clone(u.Known)
	for name, n := range u.Nodes {
		k := known[name]
		k.Stalled = n.Stalled()
		known[name] = k
	}
	return known
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// The engines of this release raise the format level to the floor by themselves. An apply raises it only beyond that, or for a
// cluster that stays on the previous release, and keep_level omits only that step.

// RaisesLevel returns the operation after which engines write formats that the previous release cannot read.
func RaisesLevel(partition string) Operation {
	return Operation{Kind: KindRaiseLevel, Text: "allow new formats in the partition " + partition + ", if all engines support them", Irreversible: true}
}

// UpgradesData returns the operation in which starting engines raise the level to the floor.
func UpgradesData() Operation {
	return Operation{Kind: KindUpgradeData, Irreversible: true,
		Text: fmt.Sprintf("allow new formats: the new engines raise any data below format level %d to that level", formatlevel.Floor)}
}

// hasOldData reports whether the stores of a node may have a level below the floor.
func hasOldData(st agentapi.Status) bool {
	return slices.ContainsFunc(st.Stores, func(s agentapi.StoreStatus) bool {
		return st.Agent.Support().TooOld() || s.Level != 0 && s.Level < formatlevel.Floor
	})
}

// levelOperations returns the changes of the format level that accompany ops.
func (b Baseline) levelOperations(want spec.Cluster, ops Operations) (all Operations) {
	changes := slices.ContainsFunc(ops, b.changesBinary)
	starts := changes || len(ops.Of(KindStartEngine)) > 0
	oldData := starts && slices.ContainsFunc(want.Servers(), func(name string) bool { return b.Nodes[name].OldData })
	// A server that has never responded may have any binary and any data.
	unseen := !b.LevelRaised && slices.ContainsFunc(want.Servers(), func(name string) bool {
		n, member := b.Nodes[name]
		return member && !n.Responds && (n.Version == "" || build.VersionTooOld(n.Version))
	})
	release := build.ReleaseOf(b.BinaryVersion)
	if (oldData || unseen) && release != build.Previous {
		all = append(all, UpgradesData())
	}
	if release == build.Previous { // it supports no level above the floor
		changes = oldData
	}
	if applyRaises(want, release) && (changes || !b.LevelRaised) {
		all = append(all, RaisesLevel(health.DefaultPartition))
	}
	return all
}

// applyRaises reports whether an apply may have to raise the level for engines of a release.
func applyRaises(want spec.Cluster, release build.Release) bool {
	return !want.KeepLevel && (release != build.Current || formatlevel.Latest > formatlevel.Floor)
}

// UnobservedLevel returns the changes of the level in a cluster whose servers have reported nothing. version is that of the
// binary, or empty for this release. oldData is set if the level may be below the floor, and unraised is set if the last
// creation or upgrade may not have finished.
func UnobservedLevel(want spec.Cluster, version string, oldData, unraised bool) (all Operations) {
	release := cmp.Or(build.ReleaseOf(version), build.Current)
	if oldData && release != build.Previous {
		all = append(all, UpgradesData())
	}
	if unraised && applyRaises(want, release) {
		all = append(all, RaisesLevel(health.DefaultPartition))
	}
	return all
}

// MayHaveOldData reports whether the observed nodes leave it open that the level is below the floor.
func MayHaveOldData(nodes observe.Nodes) bool {
	anyServer := false
	for _, n := range nodes {
		if hasOldData(n.Status) {
			return true
		}
		anyServer = anyServer || len(n.Status.Stores) > 0
	}
	return !anyServer
}

// changesBinary reports whether an engine may run another binary after the operation. After an interrupted upgrade, the
// agents may already have it, and an engine that is down does not report that it was outdated.
func (b Baseline) changesBinary(o Operation) bool {
	if o.Kind == KindUpgrade || slices.Contains(o.Reasons, reasonBinary) {
		return true
	}
	interrupted := b.Applied.Sum != "" && b.Binary != "" && b.Applied.Sum != b.Binary
	return interrupted && (o.Kind == KindStartAgent || o.Kind == KindStartEngine)
}

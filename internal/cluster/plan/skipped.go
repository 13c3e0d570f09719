// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Outcome judges an apply that has done everything except the work on the skipped nodes, which are given with the reason.
// Leaving a node as broken as it was is a warning. Not making a change that the configuration requests is an error.
func Outcome(want spec.Cluster, ops Operations, skipped map[string]error) (f Findings) {
	if len(skipped) == 0 {
		return f
	}
	var reasons []string
	var missed Operations
	for _, name := range slices.Sorted(maps.Keys(skipped)) {
		reasons = append(reasons, skipped[name].Error())
		own := ops.Where(func(o Operation) bool { return o.Node == name && o.requested() })
		if len(own.Of(KindUpgrade)) == 0 && len(ops.Of(KindUpgrade)) > 0 { // its binary could not be observed
			own = append(own, Operation{Kind: KindUpgrade, Node: name, Text: "install the new binary"})
		}
		missed = append(missed, own...)
	}
	skipsServer := slices.ContainsFunc(want.Servers(), func(name string) bool { return skipped[name] != nil })
	if skipsServer && want.TLS != nil {
		reasons = append(reasons, outdatedServerList)
	}
	why := strings.Join(reasons, "\n")
	if len(missed) > 0 {
		why += "\nThese steps remain:\n  " + strings.Join(missed.Lines(), "\n  ")
		f.Errors = []problem.Error{{What: "The change has not reached every node", Why: why, Next: SkippedAdvice}}
		return f
	}
	if len(ops.Of(KindRaiseLevel)) > 0 {
		why += "\nNew formats are not allowed until every node responds."
	}
	f.Warnings = []problem.Error{{What: "Unavailable nodes were skipped", Why: why,
		Next: "The next plan shows them again. " + SkippedAdvice}}
	return f
}

// outdatedServerList is conditional, because the list of a skipped server cannot be observed. An earlier apply may have
// added a server too.
const outdatedServerList = "If a server was added while another was skipped, the skipped one refuses its connections " +
	"until an apply reaches it. In that case, do not count on the skipped server for the quorum, even if it runs."

// SkippedAdvice is the remedy for a node that an apply had to skip.
const SkippedAdvice = "Bring their machines back, or replace or remove them in nodes, and apply again."

// requested reports whether the operation makes a change, as opposed to restoring what the node had before it failed.
func (o Operation) requested() bool {
	switch o.Kind {
	case KindStartAgent, KindStartEngine, KindRestartHung, KindHost, KindWait:
		return false
	case KindPlatform:
		return o.Effect == EffectStop || o.Effect == EffectReplace
	case KindProvision, KindReboot:
		return !o.Conditional || len(o.Reasons) > 0
	}
	return true
}

// Readdressed returns the nodes that are to be reached in another way, or on another machine. If one of them does not
// respond, the edit itself may be wrong.
func Readdressed(old, want spec.Cluster) []string {
	return machinesWhere(old, want, func(was, is spec.Machine) bool {
		return was.Address != is.Address || was.Port != is.Port || was.Cluster() != is.Cluster() || was.InstanceID != is.InstanceID
	})
}

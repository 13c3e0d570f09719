// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

const certificateExpired = "A certificate has expired"

// HealthWarnings returns one warning for each kind of finding, which names the nodes and the remedy. Notices are
// omitted, and so are engines that are merely stopped or starting: the plan shows those as changes.
func HealthWarnings(v health.Verdict) []problem.Error {
	var order []health.Kind
	byKind := map[health.Kind][]health.Finding{}
	for _, f := range v.Findings {
		if f.Severity == health.Notice || f.Kind == health.EngineStopped || f.Kind == health.EngineStarting {
			continue
		}
		if byKind[f.Kind] == nil {
			order = append(order, f.Kind)
		}
		byKind[f.Kind] = append(byKind[f.Kind], f)
	}
	var all []problem.Error
	for _, kind := range order {
		findings := byKind[kind]
		warning, line := problem.Error{What: kind.Title(), Next: findings[0].Remedy}, health.Finding.Problem
		if slices.ContainsFunc(findings, func(f health.Finding) bool { return f.Remedy != warning.Next }) {
			warning.Next, line = "", health.Finding.String
		}
		if kind == health.Certificate && findings[0].Severity == health.Critical { // the most urgent one is first
			warning.What = certificateExpired
		}
		lines := make([]string, len(findings))
		for i, f := range findings {
			lines[i] = line(f)
		}
		warning.Why = strings.Join(lines, "\n")
		all = append(all, warning)
	}
	return all
}

// RestartsHung returns the operation that restarts an unresponsive engine. The restart also applies the pending changes
// of the given attributes.
func RestartsHung(name string, pending ...string) Operation {
	return Operation{Kind: KindRestartHung, Node: name, Text: "restart engine (it does not respond)", Effect: EffectRestart,
		Reasons: append([]string{"unresponsive"}, pending...)}
}

// Unrepairable names the nodes that are not ready for reasons that an apply cannot change, such as a network
// partition or a quarantine. Their absence is a warning, and not a change to plan.
func Unrepairable(v health.Verdict, names []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return slices.Contains(v.Ready, name) || slices.ContainsFunc(v.Of(name), func(f health.Finding) bool { return f.Kind.Repairable() })
	})
}

// minSideDiskRatio is the fraction of a data disk's rates at which a side disk counts as equally fast. Agents measure only
// briefly, so the results of two identical disks differ.
const minSideDiskRatio = 2.0 / 3

// MirrorsWrites reports whether every write goes to the data disk and the side disk concurrently.
func MirrorsWrites(want spec.Cluster) bool {
	d, err := time.ParseDuration(want.Settings[settings.Hedge])
	return err == nil && d == 0
}

// SlowSideDisks warns about side disks that receive every write but were measured to be slower than a data disk.
func SlowSideDisks(want spec.Cluster, nodes observe.Nodes) []problem.Error {
	if !MirrorsWrites(want) {
		return nil
	}
	var lines []string
	for _, name := range want.Names() {
		rates := nodes[name].Status.Rates
		if rates == nil {
			continue
		}
		for _, data := range rates.Data {
			if side := rates.Side; side.IOPS < minSideDiskRatio*data.IOPS || side.BandwidthBytes < minSideDiskRatio*data.BandwidthBytes {
				lines = append(lines, fmt.Sprintf("node %s: the side disk sustains %.0f writes and %.0f MB per second, the data disk at %s %.0f and %.0f MB",
					name, side.IOPS, side.BandwidthBytes/1e6, data.Path, data.IOPS, data.BandwidthBytes/1e6))
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return []problem.Error{{Field: "settings", What: "Side disks are too slow to hide a stall", Why: strings.Join(lines, "\n"),
		Next: "With " + settings.Hedge + ` at "0s" they receive every write, and may be lagging when a data disk hangs. Use side disks as fast as the data disks, or set it to "auto".`}}
}

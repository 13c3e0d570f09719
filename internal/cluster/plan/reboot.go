// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
)

// rebootOperations returns the reboot of a machine over SSH, if one is due. Compute Engine lists reboots among its own steps.
func (b Baseline) rebootOperations(old, want spec.Cluster, name string) Operations {
	m := b.Machines[name]
	if m.RebootedUnknown {
		m.Rebooted = old.Nodes[name].Reboot
	}
	if want.Location.Machines == nil || !want.Nodes[name].Reboot.Due(m.Rebooted) || slices.Contains(Replaced(old, want), name) {
		return nil
	}
	o := reboots(name)
	// A new value is certainly due if the machine was observed before. The apply then fails if it must skip the node.
	requested := b.Nodes[name].Version != "" && want.Nodes[name].Reboot.Due(old.Nodes[name].Reboot)
	if !b.Nodes[name].Responds && !requested {
		o.Conditional = true
		o.Text = "reboot its machine, unless it is new or has rebooted for this reboot_trigger"
		if b.Nodes[name].Version != "" { // it was observed before, so the trigger is known to be new
			o.Reasons = []string{"reboot_trigger"}
		}
	}
	return Operations{o}
}

func reboots(name string) Operation {
	return Operation{Kind: KindReboot, Node: name, Text: platform.RebootStep, Effect: EffectStop}
}

// PendingReboot returns the line for a reboot that a reachable machine over SSH has missed, or nil.
func PendingReboot(d spec.Cluster, name string, seen Observation) []string {
	m, observed := seen.Machines[name]
	known := observed && d.Location.Machines != nil && !m.RebootedUnknown && seen.Nodes[name].Reachable()
	if known && d.Nodes[name].Reboot.Due(m.Rebooted) {
		return []string{platform.RebootStep}
	}
	return nil
}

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
	if !b.Nodes[name].Responds {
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

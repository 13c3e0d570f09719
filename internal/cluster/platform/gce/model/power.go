// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import "github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"

const recordsReboot = "record reboot_trigger"

// planPower plans the changes that need a stopped machine, and starts it. at returns an action on the machine.
//
// A reboot is a stop and a start, because a reset gives the guest no time to shut down. Its trigger is recorded in between.
// An interrupted apply thus leaves either a running machine with the old record, or a stopped one that only needs a start.
func planPower(t, serial *Task, want, have Instance, at func(Verb, string) Action) {
	var changes []Action
	if want.MachineType != have.MachineType {
		changes = append(changes, at(SetType, have.MachineType+" → "+want.MachineType))
	}
	if account := accountDrift(want, have); account != "" {
		changes = append(changes, at(SetAccount, account))
	}
	on := serial
	switch {
	case have.Stopped():
		on = t
	case want.rebooted().Due(have.rebooted()):
		why := "reboot_trigger has changed"
		if have.Local() {
			why += "; this erases its local SSDs"
		}
		on.Reboots = len(changes)+len(on.Stages) == 0
		on.Then(at(StopInstance, why))
		on.Then(at(SetMetadata, recordsReboot))
	case len(changes) > 0:
		on.Then(at(StopInstance, ""))
	default:
		return
	}
	for _, a := range changes {
		on.Then(a)
	}
	on.Then(at(StartInstance, ""))
}

func (i Instance) rebooted() platform.Triggers {
	return platform.ParseTriggers(i.Metadata[MetaRebooted])
}

// withRebooted returns a copy of metadata that records the given triggers as served.
func withRebooted(metadata map[string]string, served platform.Triggers) map[string]string {
	out := With(metadata)
	delete(out, MetaRebooted)
	return With(out, MetaRebooted, served.String())
}

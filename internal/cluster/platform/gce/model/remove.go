// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import "slices"

// MarkDestroying returns a plan that labels the disks as being destroyed. It runs before the first deletion.
func MarkDestroying(have Observed) Plan { return LabelAllDisks(have, LabelState, Destroying) }

// LabelAllDisks returns a plan that sets a label on all ready disks except boot disks.
func LabelAllDisks(have Observed, key, value string) Plan {
	var p Plan
	for _, d := range have.Disks {
		if d.Role() == BootRole || d.actual()[key] == value || d.Status != "READY" {
			continue
		}
		d.Labels = With(d.Labels, key, value)
		t := Task{Node: d.Node()}
		t.Then(Action{Do: LabelDisks, Name: d.Name, Why: key + "=" + value, Disk: d})
		p.Parallel = append(p.Parallel, t)
	}
	return p
}

// Removal returns the next stage of deleting the observed resources: machines, then rules and addresses, then disks.
// Each stage covers all nodes, and is planned only after the previous one has finished.
func Removal(have Observed, why Ground) Plan {
	var p Plan
	add := func(node string, stages ...[]Action) {
		t := Task{Node: node}
		for _, s := range stages {
			t.Then(s...)
		}
		p.Parallel = append(p.Parallel, t)
	}
	for _, d := range have.Disks {
		if d.StoredLabels != nil && d.User != "" { // its machine may be the only proof of its owner
			add(d.Node(), []Action{restoreLabels(d)})
		}
	}
	if len(p.Parallel) > 0 {
		return p
	}
	for _, i := range have.Instances {
		if i.changing() {
			add(i.Node(), []Action{{Do: WaitInstance, Name: i.Name, Why: i.Status, Instance: i}})
			continue
		}
		var stages [][]Action
		for _, d := range i.Disks {
			if i.takesAlong(d) {
				stages = append(stages, []Action{{Do: KeepDisk, Name: i.Name, Why: d.Disk, Instance: i, Attachment: d}})
			}
		}
		if i.Protected {
			stages = append(stages, []Action{{Do: Unprotect, Name: i.Name, Instance: i}})
		}
		add(i.Node(), append(stages, []Action{{Do: DeleteInstance, Name: i.Name, Instance: i, Evidence: Evidence{Ground: why}}})...)
	}
	if len(p.Parallel) > 0 {
		return p
	}
	for _, f := range have.Firewalls {
		add("", []Action{{Do: DeleteFirewall, Name: f.Name, Firewall: f}})
	}
	for _, a := range have.Reserved { // no machine uses them any more
		add(a.Node, []Action{{Do: ReleaseAddress, Name: a.Name, Why: a.IP, Address: a}})
	}
	if len(p.Parallel) > 0 {
		return p
	}
	for _, d := range have.Disks {
		a := Action{Do: DeleteDisk, Name: d.Name, Disk: d, Evidence: Evidence{Ground: why}}
		if d.Status == "CREATING" || d.Status == "DELETING" || d.Status == "RESTORING" {
			a = Action{Do: WaitDisk, Name: d.Name, Why: d.Status, Disk: d}
		}
		add(d.Node(), []Action{a})
	}
	return p
}

// EveryRemoval lists the actions of all stages of a removal.
func EveryRemoval(have Observed, why Ground) []Action {
	return slices.Concat(Removal(Observed{Instances: have.Instances}, why).Actions(), Removal(Observed{Firewalls: have.Firewalls}, why).Actions(),
		Removal(Observed{Disks: have.Disks}, why).Actions())
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

// marks returns a plan that labels the disks as being destroyed. It runs before the first deletion.
func marks(have observed) plan { return labelled(have, labelState, destroying) }

// labelled returns a plan that sets a label on all ready disks except boot disks.
func labelled(have observed, key, value string) plan {
	var p plan
	for _, d := range have.disks {
		if d.role() == bootRole || d.actual()[key] == value || d.status != "READY" {
			continue
		}
		d.labels = with(d.labels, key, value)
		t := task{node: d.node()}
		t.then(action{do: labelDisks, name: d.name, why: key + "=" + value, disk: d})
		p.parallel = append(p.parallel, t)
	}
	return p
}

// removal returns the next stage of deleting the observed resources: machines, then rules and addresses, then disks.
// Each stage covers all nodes, and is planned only after the previous one has finished.
func removal(have observed, why ground) plan {
	var p plan
	add := func(node string, stages ...[]action) {
		t := task{node: node}
		for _, s := range stages {
			t.then(s...)
		}
		p.parallel = append(p.parallel, t)
	}
	for _, d := range have.disks {
		if d.stored != nil && d.user != "" { // its machine may be the only proof of its owner
			add(d.node(), []action{restoreLabels(d)})
		}
	}
	if len(p.parallel) > 0 {
		return p
	}
	for _, i := range have.instances {
		if i.changing() {
			add(i.node(), []action{{do: waitInstance, name: i.name, why: i.status, instance: i}})
			continue
		}
		var stages [][]action
		for _, d := range i.disks {
			if i.takesAlong(d) {
				stages = append(stages, []action{{do: keepDisk, name: i.name, why: d.disk, instance: i, at: d}})
			}
		}
		if i.protected {
			stages = append(stages, []action{{do: unprotect, name: i.name, instance: i}})
		}
		add(i.node(), append(stages, []action{{do: deleteInstance, name: i.name, instance: i, evidence: evidence{ground: why}}})...)
	}
	if len(p.parallel) > 0 {
		return p
	}
	for _, f := range have.firewalls {
		add("", []action{{do: deleteFirewall, name: f.name, firewall: f}})
	}
	for _, a := range have.reserved { // no machine uses them any more
		add(a.node, []action{{do: releaseAddress, name: a.name, why: a.ip, address: a}})
	}
	if len(p.parallel) > 0 {
		return p
	}
	for _, d := range have.disks {
		a := action{do: deleteDisk, name: d.name, disk: d, evidence: evidence{ground: why}}
		if d.status == "CREATING" || d.status == "DELETING" || d.status == "RESTORING" {
			a = action{do: waitDisk, name: d.name, why: d.status, disk: d}
		}
		add(d.node(), []action{a})
	}
	return p
}

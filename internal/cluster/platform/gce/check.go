// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// transient returns actions that wait for operations still in progress, such as those of an earlier run.
func transient(machine *instance, disks map[string]disk) []action {
	var waits []action
	for _, role := range slices.Sorted(maps.Keys(disks)) {
		if d := disks[role]; d.status != "READY" && d.status != "FAILED" && (role != bootRole || machine == nil) {
			waits = append(waits, action{do: waitDisk, name: d.name, why: d.status, disk: d})
		}
	}
	if machine != nil && machine.changing() {
		waits = append(waits, action{do: waitInstance, name: machine.name, why: machine.status, instance: *machine})
	}
	return waits
}

// lost returns the disks that a node once had but that no longer exist.
func lost(want wantedNode, machine *instance, disks map[string]disk) []disk {
	made := machine != nil || want.known
	known := 1
	if want.known && machine == nil && len(disks) == 0 { // no resource is left that records the number of stores
		known = len(want.disks)
	}
	if machine != nil {
		known = max(known, storesOf(machine.labels))
	}
	for role, d := range disks {
		if role != bootRole {
			made = made || d.used
			known = max(known, storesOf(d.labels))
		}
	}
	var all []disk
	for i, w := range want.disks {
		if _, ok := disks[w.role()]; !ok && made && (i < known || w.role() == sideRole) {
			all = append(all, w)
		}
	}
	return all
}

func holdsStore(d disk) bool { return d.role() != sideRole }

// whyNotRecreate returns why lost data disks must not be recreated, or the empty string if they may be. The agent creates an
// empty store on a new disk, and the server rejoins as a new member. That is safe only for one node at a time, while
// the others are a majority. A side disk is always recreated: an engine that needs the old one reports that and refuses
// to start.
func whyNotRecreate(want wanted, have observed) string {
	var names, silent []string
	servers := slices.DeleteFunc(slices.Clone(want.nodes), func(n wantedNode) bool { return n.client })
	for _, n := range servers {
		if have.hides(n.name, n.instance.zone, n.known) {
			silent = append(silent, n.name)
		} else if machine, disks, err := have.partsOf(n.name); err == nil && (blanked(n, machine, disks) || slices.ContainsFunc(lost(n, machine, disks), holdsStore)) {
			names = append(names, n.name)
		}
	}
	switch {
	case len(names) > 1:
		return "the nodes " + strings.Join(names, ", ") + " have lost disks at the same time"
	case len(silent) > 0:
		return "the zones of the nodes " + strings.Join(silent, ", ") + " do not respond"
	case len(servers) < 3:
		return "the other nodes are not a majority"
	}
	return ""
}

// check returns the reasons why a node's existing resources cannot be changed into the wanted ones. kept is the reason,
// if any, not to recreate a lost data disk.
func check(want wantedNode, machine *instance, disks map[string]disk, kept string) problems {
	var all problems
	for _, w := range lost(want, machine, disks) {
		if kept != "" && holdsStore(w) {
			all.add(&problem.Cause{What: "disk " + w.name + " is not recreated", Err: fmt.Errorf("%w; %s", errLost, kept),
				Next: "If a server still has its data, recover the cluster from it: see holdfast operator recover. " + platform.RestoreAdvice})
		}
	}
	if machine != nil {
		if machine.zone != want.instance.zone {
			all.add(moved(machine.name, machine.zone, want.instance.zone))
		}
		if n := want.instance.network; n != "" && machine.network != n {
			all.add(moved(machine.name, machine.network, n))
		}
		if s := want.instance.subnetwork; s != "" && machine.subnetwork != s {
			all.add(moved(machine.name, machine.subnetwork, s))
		}
		if a := want.instance.address; a != "" && machine.address != a {
			all.add(moved(machine.name, machine.address, a))
		}
		if machine.public != want.instance.public {
			all.add(&problem.Cause{What: machine.name + " cannot be changed as requested", Err: fmt.Errorf("%w: external address: %t → %t", errPublic, machine.public, want.instance.public), Next: "Revert the change, or replace the node with one of another name."})
		}
	}
	for _, w := range want.disks {
		d, ok := disks[w.role()]
		if !ok {
			continue
		}
		switch {
		case d.zone != w.zone:
			all.add(moved(d.name, d.zone, w.zone))
		case d.kind.Type != w.kind.Type:
			all.add(&problem.Cause{What: "disk " + d.name + " cannot be changed as requested", Err: fmt.Errorf("%w: it is %s, but %s is requested", errKind, d.kind.Type, w.kind.Type),
				Next: "Keep the type, or replace the node with one of another name."})
		case d.sizeGB > w.sizeGB:
			all.add(&problem.Cause{What: "disk " + d.name + " cannot be changed as requested", Err: fmt.Errorf("%w: it has %d GB, but %d GB are requested", errShrink, d.sizeGB, w.sizeGB),
				Next: "Keep the current size, or replace the node with one of another name."})
		case d.user != "" && (machine == nil || d.user != machine.name):
			all.add(&problem.Cause{What: "disk " + d.name + " cannot be attached", Err: fmt.Errorf("%w: %s", errForeign, d.user), Next: "Find out why that machine uses it, and apply again when the disk is free. It was not modified."})
		}
	}
	return all
}

func moved(name, is, asked string) error {
	return &problem.Cause{What: name + " cannot be changed as requested", Err: fmt.Errorf("%w: it is at %s, but %s is requested", errMoved, is, asked),
		Next: "Revert the change, or replace the node with one of another name."}
}

// addressKnown is the address that the node has, is configured with, or had according to its disks.
func addressKnown(want wantedNode, machine *instance, disks map[string]disk) string {
	if machine != nil {
		return machine.address
	}
	if want.instance.address != "" {
		return want.instance.address
	}
	for _, w := range want.disks {
		if a := addressOf(disks[w.role()].labels); a != "" {
			return a
		}
	}
	return ""
}

// addressReserved is the node's reserved address. No disk records that of a client, or of a server after a total loss.
func addressReserved(want wantedNode, reserved []address) string {
	for _, a := range reserved {
		if a.node == want.name && (want.client || a.fits(want.instance)) {
			return a.ip
		}
	}
	return ""
}

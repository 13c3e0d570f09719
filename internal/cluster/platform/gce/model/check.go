// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// transient returns actions that wait for operations still in progress, such as those of an earlier run.
func transient(machine *Instance, disks map[string]Disk) []Action {
	var waits []Action
	for _, role := range slices.Sorted(maps.Keys(disks)) {
		if d := disks[role]; d.Status != "READY" && d.Status != "FAILED" && (role != BootRole || machine == nil) {
			waits = append(waits, Action{Do: WaitDisk, Name: d.Name, Why: d.Status, Disk: d})
		}
	}
	if machine != nil && machine.changing() {
		waits = append(waits, Action{Do: WaitInstance, Name: machine.Name, Why: machine.Status, Instance: *machine})
	}
	return waits
}

// lost returns the disks that a node once had but that no longer exist.
func lost(want WantedNode, machine *Instance, disks map[string]Disk) []Disk {
	made := machine != nil || want.Known
	known := 1
	if want.Known && machine == nil && len(disks) == 0 { // no resource is left that records the number of stores
		known = len(want.Disks)
	}
	if machine != nil {
		known = max(known, storesOf(machine.Labels))
	}
	for role, d := range disks {
		if role != BootRole {
			made = made || d.Used
			known = max(known, storesOf(d.Labels))
		}
	}
	var all []Disk
	for i, w := range want.Disks {
		if _, ok := disks[w.Role()]; !ok && made && (i < known || w.Role() == SideRole) {
			all = append(all, w)
		}
	}
	return all
}

func holdsStore(d Disk) bool { return d.Role() != SideRole }

// whyNotRecreate returns why lost data disks must not be recreated, or the empty string if they may be. The agent creates an
// empty store on a new disk, and the server rejoins as a new member. That is safe only for one node at a time, while
// the others are a majority. A side disk is always recreated: an engine that needs the old one reports that and refuses
// to start.
func whyNotRecreate(want Wanted, have Observed) string {
	var names, silent []string
	servers := slices.DeleteFunc(slices.Clone(want.Nodes), func(n WantedNode) bool { return n.Client })
	for _, n := range servers {
		if have.hides(n.Name, n.Instance.Zone, n.Known) {
			silent = append(silent, n.Name)
		} else if machine, disks, err := have.partsOf(n.Name); err == nil && (blanked(n, machine, disks) || slices.ContainsFunc(lost(n, machine, disks), holdsStore)) {
			names = append(names, n.Name)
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
func check(want WantedNode, machine *Instance, disks map[string]Disk, kept string) Problems {
	var all Problems
	for _, w := range lost(want, machine, disks) {
		if kept != "" && holdsStore(w) {
			all.Add(&problem.Cause{What: "disk " + w.Name + " is not recreated", Err: fmt.Errorf("%w; %s", ErrDiskLost, kept),
				Next: "If a server still has its data, recover the cluster from it: see holdfast operator recover. " + platform.RestoreAdvice})
		}
	}
	if machine != nil {
		if machine.Zone != want.Instance.Zone {
			all.Add(moved(machine.Name, machine.Zone, want.Instance.Zone))
		}
		if n := want.Instance.Network; n != "" && machine.Network != n {
			refusal := moved(machine.Name, machine.Network, n)
			refusal.Next = "Revert the change. All nodes share one network, so another one needs a new cluster, with restore_from."
			all.Add(refusal)
		}
		if s := want.Instance.Subnetwork; s != "" && machine.Subnetwork != s {
			all.Add(moved(machine.Name, machine.Subnetwork, s))
		}
		if a := want.Instance.Address; a != "" && machine.Address != a {
			all.Add(moved(machine.Name, machine.Address, a))
		}
	}
	for _, w := range want.Disks {
		d, ok := disks[w.Role()]
		if !ok {
			continue
		}
		all.Add(checkKeptType(w, d, want.Instance.MachineType))
		switch {
		case d.Zone != w.Zone:
			all.Add(moved(d.Name, d.Zone, w.Zone))
		case d.User != "" && (machine == nil || d.User != machine.Name):
			all.Add(&problem.Cause{What: "disk " + d.Name + " cannot be attached", Err: fmt.Errorf("%w: %s", errForeign, d.User), Next: "Find out why that machine uses it, and apply again when the disk is free. It was not modified."})
		}
	}
	return all
}

func moved(name, is, asked string) *problem.Cause {
	return &problem.Cause{What: name + " cannot be changed as requested", Err: fmt.Errorf("%w: it is at %s, but %s is requested", errMoved, is, asked),
		Next: "Revert the change, or replace the node with one of another name."}
}

// addressKnown is the address that the node has, is configured with, or had according to its disks.
func addressKnown(want WantedNode, machine *Instance, disks map[string]Disk) string {
	if machine != nil {
		return machine.Address
	}
	if want.Instance.Address != "" {
		return want.Instance.Address
	}
	for _, w := range want.Disks {
		if a := addressOf(disks[w.Role()].Labels); a != "" {
			return a
		}
	}
	return ""
}

// addressReserved returns the node's reserved address. It is needed where no disk records the address: for a client node,
// and for a server after a total loss.
func addressReserved(want WantedNode, reserved []Address) string {
	for _, a := range reserved {
		if a.Node == want.Name && (want.Client || a.fits(want.Instance)) {
			return a.IP
		}
	}
	return ""
}

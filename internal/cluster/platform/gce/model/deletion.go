// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Package compute needs a Grant to delete an instance or a disk. A grant is issued from the evidence of the plan and from
// the resource as it is immediately before the call.

// Ground is the reason for a deletion. The zero value permits none.
type Ground int

// These are the grounds for a deletion.
const (
	Destroyed  Ground = iota + 1 // the operator destroys the cluster
	Removed                      // the operator removed the node, and it has left the cluster
	Superseded                   // a machine is replaced, and its disks are kept
	DataLost                     // no server has data, and the cluster is restored from a backup
	Orphaned                     // a boot disk whose machine no longer exists
	Blank                        // a disk that was never written is needed in another zone
	Converted                    // a data disk whose node now has its stores on local SSDs
	Temporary                    // the machine or disk on which an image was built
)

// Evidence is what the plan has established about a deletion.
type Evidence struct {
	Ground Ground
	// Recreatable is set once everything that the successor needs was checked.
	Recreatable bool
	// NeverRan is set if the node's disks record that it has never had a machine.
	NeverRan bool
	// OnLocalSSD is set if the node's machine runs with its stores on local SSDs.
	OnLocalSSD bool
}

// NeedsSuccessor reports whether the action deletes something that must be created again.
func (a Action) NeedsSuccessor() bool {
	return a.Evidence.Ground == Superseded || a.Evidence.Ground == DataLost
}

// ConfirmRecreatable records that everything which the plan deletes can be created again.
func (p Plan) ConfirmRecreatable() {
	for _, t := range slices.Concat(p.Parallel, p.Serial) {
		for _, stage := range t.Stages {
			for i := range stage {
				stage[i].Evidence.Recreatable = true
			}
		}
	}
}

// Grant allows the deletion of one instance or disk. Only PermitMachine and PermitDisk issue one.
type Grant struct{ zone, name string }

// Zone returns the zone of the resource that may be deleted.
func (g Grant) Zone() string { return g.zone }

// Name returns the name of the resource that may be deleted.
func (g Grant) Name() string { return g.name }

// ErrNoEvidence is returned for a deletion that its evidence does not justify.
var ErrNoEvidence = errors.New("it may hold data, and is not deleted")

// PermitMachine decides whether the action may delete the machine now.
func PermitMachine(a Action, now Instance) (Grant, error) {
	if now.ID != a.Instance.ID || reassigned(a.Instance.Labels, now.Labels) {
		return Grant{}, ErrChanged
	}
	attached := func(matches func(Attachment) bool) bool {
		return slices.ContainsFunc(now.Disks, func(d Attachment) bool { return !d.Boot && matches(d) })
	}
	ok := false
	switch e := a.Evidence; e.Ground {
	case Destroyed, Removed:
		ok = !attached(now.takesAlong)
	case Superseded:
		ok = e.Recreatable && !attached(func(d Attachment) bool { return d.AutoDelete })
	case DataLost:
		ok = e.Recreatable && !a.Instance.Local() && !attached(func(d Attachment) bool { return !now.isSide(d) })
	case Temporary:
		ok = strings.HasPrefix(now.Name, BakePrefix)
	case Orphaned, Blank, Converted: // only for disks
	}
	if !ok {
		return Grant{}, ErrNoEvidence
	}
	return Grant{now.Zone, now.Name}, nil
}

// PermitDisk decides whether the action may delete the disk now.
func PermitDisk(a Action, now Disk) (Grant, error) {
	switch {
	case now.ID != a.Disk.ID || reassigned(a.Disk.Labels, now.Labels):
		return Grant{}, ErrChanged
	case now.User != "":
		return Grant{}, fmt.Errorf("%w: %s", ErrInUse, now.User)
	}
	ok := false
	switch e, role := a.Evidence, a.Disk.Role(); e.Ground {
	case Destroyed, Removed:
		ok = true
	case DataLost:
		ok = e.Recreatable && (role == BootRole || role == SideRole)
	case Orphaned:
		ok = role == BootRole
	case Blank:
		ok = !now.Used || e.NeverRan
	case Converted:
		ok = e.OnLocalSSD
	case Temporary:
		ok = strings.HasPrefix(now.Name, BakePrefix)
	case Superseded: // only for machines
	}
	if !ok {
		return Grant{}, ErrNoEvidence
	}
	return Grant{now.Zone, now.Name}, nil
}

// reassigned reports whether a resource was labelled as another cluster's after the plan.
func reassigned(planned, now map[string]string) bool {
	return now[LabelCluster] != "" && now[LabelCluster] != planned[LabelCluster]
}

// takesAlong reports whether deleting the machine would delete an attached disk that does not belong to its node.
func (i Instance) takesAlong(a Attachment) bool {
	m := roleSuffix.FindStringSubmatch(a.Disk)
	return a.AutoDelete && !a.Boot && (m == nil || m[1] != i.Name)
}

func (i Instance) isSide(a Attachment) bool { return a.Disk == i.Name+"-"+SideRole }

// BakePrefix starts the names of the machines on which images are built, and of their disks.
const BakePrefix = "holdfast-bake-"

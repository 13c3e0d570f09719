// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/hardware"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Google can neither shrink a disk nor change its type. The configured size is therefore a minimum, and the type applies to new
// disks, like the key. A cluster changes its type by replacing servers, which copies the data before it deletes a disk.

// fittedTo returns the wanted disk d with what cannot be changed on the existing one.
func (d Disk) fittedTo(existing Disk) Disk {
	d.SizeGB = max(d.SizeGB, existing.SizeGB)
	if d.Kind.Type != existing.Kind.Type {
		d.Kind = existing.Kind // the configured performance is that of the other type
	}
	return d
}

// checkKeptType returns an error if a disk keeps a type that the wanted machine does not take.
func checkKeptType(want, have Disk, machineType string) error {
	if want.Kind.Type == have.Kind.Type || hardware.CheckDiskSupported(have.Kind.Type, machineType) == nil {
		return nil
	}
	return &problem.Cause{What: "disk " + have.Name + " does not fit a " + machineType, Err: fmt.Errorf("%w: it is %s", errKind, have.Kind.Type),
		Next: "Set the node's own machine_type to its previous one, or replace the node with one of another name."}
}

// Unfitting returns the cluster's disks that are larger than wanted, and those that have another type.
func (w Wanted) Unfitting(have Observed) (larger, otherType []Disk) {
	for _, n := range w.Nodes {
		for _, want := range n.Disks {
			i := slices.IndexFunc(have.Disks, func(d Disk) bool { return d.Name == want.Name })
			switch {
			case i < 0:
			case have.Disks[i].Kind.Type != want.Kind.Type:
				otherType = append(otherType, have.Disks[i])
			case have.Disks[i].SizeGB > want.SizeGB:
				larger = append(larger, have.Disks[i])
			}
		}
	}
	return larger, otherType
}

// TypeNotices warns of the cluster's disks that do not have the configured type yet.
func (w Wanted) TypeNotices(have Observed) []problem.Error {
	_, otherType := w.Unfitting(have)
	if len(otherType) == 0 {
		return nil
	}
	var names []string
	for _, d := range otherType {
		names = append(names, d.Name+" ("+d.Kind.Type+")")
	}
	return []problem.Error{{What: "Existing disks keep their type",
		Why:  "the configured type, iops and throughput do not apply to " + strings.Join(names, ", "),
		Next: "To change them, replace their nodes with nodes of other names, in one apply or several. Each new server copies the data before an old one leaves."}}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"fmt"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// ErrUnconfirmed is returned if no data disk was found, but data may exist nevertheless.
var ErrUnconfirmed = errors.New("no data disk was found, but the data may still exist")

// HasData reports whether a data disk or a server with local SSDs exists.
func (o Observed) HasData() bool {
	hasStore := func(d Disk) bool { return d.Role() != BootRole && holdsStore(d) }
	return slices.ContainsFunc(o.Disks, hasStore) || slices.ContainsFunc(o.Instances, Instance.Local)
}

// Loss describes the loss of all of a cluster's stores. It returns nil if a store exists, and an error if one may exist
// but was not found. o must hold the resources of only that cluster.
func (o Observed) Loss(cluster, id string) (*platform.Loss, error) {
	if o.HasData() {
		return nil, nil // nothing is lost
	}
	if err := o.CheckComplete("the data disks cannot be inspected"); err != nil {
		return nil, err
	}
	for _, x := range o.Outsiders {
		if x.MayHoldData {
			return nil, &problem.Cause{What: x.String(), Err: fmt.Errorf("%w: it has a name or the labels of the cluster", ErrUnconfirmed),
				Next: claimAdvice(cluster, id) + " If it is a copy, create a disk with the original name from it. Otherwise set its label " + LabelName + " to another value."}
		}
	}
	for _, i := range o.Servers().Instances {
		if n := slices.IndexFunc(i.Disks, func(a Attachment) bool { return !a.Boot && !i.isSide(a) }); n >= 0 {
			return nil, &problem.Cause{What: "machine " + i.Name, Err: fmt.Errorf("%w: disk %s is attached to it", ErrUnconfirmed, i.Disks[n].Disk),
				Next: "Check what that disk holds. The cluster is not restored while it is attached."}
		}
	}
	loss := &platform.Loss{}
	for _, i := range o.Instances {
		if IsClientPart(i.Labels) {
			loss.Clients = append(loss.Clients, i.Node())
		} else {
			loss.Remains = append(loss.Remains, "machine "+i.Name)
		}
	}
	for _, d := range o.Servers().Disks {
		loss.Remains = append(loss.Remains, "disk "+d.Name)
	}
	return loss, nil
}

// Servers returns the machines and disks of the servers, without addresses and firewall rules.
func (o Observed) Servers() Observed {
	return Observed{
		Instances: slices.DeleteFunc(slices.Clone(o.Instances), func(i Instance) bool { return IsClientPart(i.Labels) }),
		Disks:     slices.DeleteFunc(slices.Clone(o.Disks), func(d Disk) bool { return IsClientPart(d.Labels) }),
	}
}

// IsClientPart reports whether labels are those of a client node's machine or boot disk.
func IsClientPart(labels map[string]string) bool { return labels[LabelStores] == "0" }

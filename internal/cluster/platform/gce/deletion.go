// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
)

// This file has the only calls that delete an instance or a disk. Each takes a grant, which permit issues from the
// evidence of the plan and from the resource as it is immediately before the call.

// ground is the reason for a deletion. The zero value permits none.
type ground int

const (
	destroyed  ground = iota + 1 // the operator destroys the cluster
	removed                      // the operator removed the node, and it has left the cluster
	superseded                   // a machine is replaced, and its disks are kept
	dataLost                     // no server has data, and the cluster is restored from a backup
	orphaned                     // a boot disk whose machine no longer exists
	blank                        // a disk that was never written is needed in another zone
	converted                    // a data disk whose node now has its stores on local SSDs
	temporary                    // the machine or disk on which an image was built
)

// evidence is what the plan has established about a deletion.
type evidence struct {
	ground ground
	// recreatable is set once everything that the successor needs was checked.
	recreatable bool
	// neverRan is set if the node's disks record that it has never had a machine.
	neverRan bool
	// onLocalSSD is set if the node's machine runs with its stores on local SSDs.
	onLocalSSD bool
}

// needsSuccessor reports whether the action deletes something that must be created again.
func (a action) needsSuccessor() bool {
	return a.evidence.ground == superseded || a.evidence.ground == dataLost
}

// confirmRecreatable records that everything which the plan deletes can be created again.
func (p plan) confirmRecreatable() {
	for _, t := range slices.Concat(p.parallel, p.serial) {
		for _, stage := range t.stages {
			for i := range stage {
				stage[i].evidence.recreatable = true
			}
		}
	}
}

// grant allows the deletion of one instance or disk. Only permitMachine and permitDisk issue one.
type grant struct{ zone, name string }

// Zone returns the zone of the resource that may be deleted.
func (g grant) Zone() string { return g.zone }

// Name returns the name of the resource that may be deleted.
func (g grant) Name() string { return g.name }

// errNoEvidence is returned for a deletion that its evidence does not justify.
var errNoEvidence = errors.New("it may hold data, and is not deleted")

// permitMachine decides whether the action may delete the machine now.
func permitMachine(a action, now instance) (grant, error) {
	if now.id != a.instance.id || reassigned(a.instance.labels, now.labels) {
		return grant{}, errChanged
	}
	attached := func(matches func(attachment) bool) bool {
		return slices.ContainsFunc(now.disks, func(d attachment) bool { return !d.boot && matches(d) })
	}
	ok := false
	switch e := a.evidence; e.ground {
	case destroyed, removed:
		ok = !attached(now.takesAlong)
	case superseded:
		ok = e.recreatable && !attached(func(d attachment) bool { return d.autoDelete })
	case dataLost:
		ok = e.recreatable && !a.instance.local() && !attached(func(d attachment) bool { return !now.isSide(d) })
	case temporary:
		ok = strings.HasPrefix(now.name, bakePrefix)
	case orphaned, blank, converted: // only for disks
	}
	if !ok {
		return grant{}, errNoEvidence
	}
	return grant{now.zone, now.name}, nil
}

// permitDisk decides whether the action may delete the disk now.
func permitDisk(a action, now disk) (grant, error) {
	switch {
	case now.id != a.disk.id || reassigned(a.disk.labels, now.labels):
		return grant{}, errChanged
	case now.user != "":
		return grant{}, fmt.Errorf("%w: %s", ErrInUse, now.user)
	}
	ok := false
	switch e, role := a.evidence, a.disk.role(); e.ground {
	case destroyed, removed:
		ok = true
	case dataLost:
		ok = e.recreatable && (role == bootRole || role == sideRole)
	case orphaned:
		ok = role == bootRole
	case blank:
		ok = !now.used || e.neverRan
	case converted:
		ok = e.onLocalSSD
	case temporary:
		ok = strings.HasPrefix(now.name, bakePrefix)
	case superseded: // only for machines
	}
	if !ok {
		return grant{}, errNoEvidence
	}
	return grant{now.zone, now.name}, nil
}

// reassigned reports whether a resource was labelled as another cluster's after the plan.
func reassigned(planned, now map[string]string) bool {
	return now[labelCluster] != "" && now[labelCluster] != planned[labelCluster]
}

// takesAlong reports whether deleting the machine would delete an attached disk that is not its node's.
func (i instance) takesAlong(a attachment) bool {
	m := roleSuffix.FindStringSubmatch(a.disk)
	return a.autoDelete && !a.boot && (m == nil || m[1] != i.name)
}

func (i instance) isSide(a attachment) bool { return a.disk == i.name+"-"+sideRole }

// delete carries out deleteInstance or deleteDisk. A resource that no longer exists is not an error.
func (c *client) delete(ctx context.Context, a action) error {
	if a.do == deleteDisk {
		now, err := c.getDisk(ctx, a.disk.zone, a.name)
		if err != nil {
			return ignoreNotFound(err)
		}
		g, err := permitDisk(a, now)
		if err != nil {
			return err
		}
		return c.deleteDisk(ctx, g)
	}
	now, err := c.getInstance(ctx, a.instance.zone, a.name)
	if err != nil {
		return ignoreNotFound(err)
	}
	g, err := permitMachine(a, now)
	if err != nil {
		return err
	}
	return c.deleteInstance(ctx, g)
}

func (c *client) deleteInstance(ctx context.Context, g grant) error {
	return ignoreNotFound(c.mutate(ctx, "instances.delete", g.Name(), func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: c.project, Zone: g.Zone(), Instance: g.Name(), RequestId: id})
	}))
}

func (c *client) deleteDisk(ctx context.Context, g grant) error {
	return ignoreNotFound(c.mutate(ctx, "disks.delete", g.Name(), func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.disks.Delete(ctx, &computepb.DeleteDiskRequest{Project: c.project, Zone: g.Zone(), Disk: g.Name(), RequestId: id})
	}))
}

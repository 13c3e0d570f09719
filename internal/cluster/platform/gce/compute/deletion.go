// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// This file has the only calls that delete an instance or a disk. Each takes a model.Grant.

// delete carries out DeleteInstance or DeleteDisk. A resource that no longer exists is not an error.
func (c *Client) delete(ctx context.Context, a model.Action) error {
	if a.Do == model.DeleteDisk {
		now, err := c.getDisk(ctx, a.Disk.Zone, a.Name)
		if err != nil {
			return ignoreNotFound(err)
		}
		g, err := model.PermitDisk(a, now)
		if err != nil {
			return err
		}
		return c.deleteDisk(ctx, g)
	}
	now, err := c.GetInstance(ctx, a.Instance.Zone, a.Name)
	if err != nil {
		return ignoreNotFound(err)
	}
	g, err := model.PermitMachine(a, now)
	if err != nil {
		return err
	}
	return c.deleteInstance(ctx, g)
}

func (c *Client) deleteInstance(ctx context.Context, g model.Grant) error {
	return ignoreNotFound(c.Mutate(ctx, "instances.delete", g.Name(), func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.instances.Delete(ctx, &computepb.DeleteInstanceRequest{Project: c.project, Zone: g.Zone(), Instance: g.Name(), RequestId: id})
	}))
}

func (c *Client) deleteDisk(ctx context.Context, g model.Grant) error {
	return ignoreNotFound(c.Mutate(ctx, "disks.delete", g.Name(), func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.disks.Delete(ctx, &computepb.DeleteDiskRequest{Project: c.project, Zone: g.Zone(), Disk: g.Name(), RequestId: id})
	}))
}

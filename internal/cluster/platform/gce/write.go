// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"
	"google.golang.org/protobuf/proto"
)

// act executes one action and waits for it to finish.
func (c *client) act(ctx context.Context, cfg Config, a action) error {
	switch a.do {
	case waitDisk:
		return c.settle(ctx, func(ctx context.Context) (string, error) {
			d, err := c.getDisk(ctx, a.disk.zone, a.name)
			return d.status, err
		})
	case waitInstance:
		return c.settle(ctx, func(ctx context.Context) (string, error) {
			i, err := c.getInstance(ctx, a.instance.zone, a.name)
			return i.status, err
		})
	case deleteInstance, deleteDisk:
		return c.delete(ctx, a)
	case createDisk, growDisk, tuneDisk, labelDisks:
		return c.changeDisk(ctx, a)
	case createFirewall, changeFirewall, deleteFirewall:
		return c.changeFirewall(ctx, a)
	case joinGroup:
		return c.joinGroup(ctx, a)
	case reserveAddress, releaseAddress:
		return c.changeAddress(ctx, a)
	case createInstance:
		return c.insertInstance(ctx, cfg, a.instance)
	}
	return c.changeInstance(ctx, a)
}

// settle polls look until it returns a stable status or the resource no longer exists.
func (c *client) settle(ctx context.Context, look func(context.Context) (string, error)) error {
	const patience = 10 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for pause := c.initialBackoff; ; pause = min(pause*2, 5*time.Second) {
		status, err := look(ctx)
		switch {
		case errors.Is(err, ErrNotFound):
			return nil
		case err != nil:
			return err
		case slices.Contains([]string{"READY", "FAILED", "RUNNING", "TERMINATED", "STOPPED", "SUSPENDED"}, status):
			return nil
		}
		if err := gax.Sleep(ctx, pause); err != nil {
			return fmt.Errorf("it has been %s for too long: %w", status, err)
		}
	}
}

func (c *client) changeDisk(ctx context.Context, a action) error {
	d := a.disk
	switch a.do {
	case createDisk:
		row := c.diskRow(d)
		err := c.mutate(ctx, "disks.insert", d.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.disks.Insert(ctx, &computepb.InsertDiskRequest{Project: c.project, Zone: d.zone, RequestId: id, DiskResource: row})
		})
		return c.taken(err, func() (string, error) {
			is, err := c.getDisk(ctx, d.zone, d.name)
			return is.labels[labelCluster] + "/" + is.node() + "/" + is.role(), err
		}, d.labels[labelCluster]+"/"+d.node()+"/"+d.role())
	case growDisk:
		err := c.mutate(ctx, "disks.resize", d.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.disks.Resize(ctx, &computepb.ResizeDiskRequest{Project: c.project, Zone: d.zone, Disk: d.name, RequestId: id,
				DisksResizeRequestResource: &computepb.DisksResizeRequest{SizeGb: &d.sizeGB}})
		})
		if errors.Is(err, ErrInvalid) { // an interrupted run's resize may have finished since the observation
			if is, lookErr := c.getDisk(ctx, d.zone, d.name); lookErr == nil && is.sizeGB >= d.sizeGB {
				return errors.Join(errChanged, err)
			}
		}
		return err
	case tuneDisk:
		row := &computepb.Disk{Name: &d.name}
		var mask []string
		if a.grows {
			row.SizeGb, mask = &d.sizeGB, append(mask, "sizeGb")
		}
		if d.kind.IOPS != 0 {
			row.ProvisionedIops, mask = &d.kind.IOPS, append(mask, "provisionedIops")
		}
		if d.kind.ThroughputMiBs != 0 {
			row.ProvisionedThroughput, mask = &d.kind.ThroughputMiBs, append(mask, "provisionedThroughput")
		}
		return c.mutate(ctx, "disks.update", d.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.disks.Update(ctx, &computepb.UpdateDiskRequest{Project: c.project, Zone: d.zone, Disk: d.name, RequestId: id,
				Paths: new(strings.Join(mask, ",")), DiskResource: row})
		})
	}
	return c.mutate(ctx, "disks.setLabels", d.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.disks.SetLabels(ctx, &computepb.SetLabelsDiskRequest{Project: c.project, Zone: d.zone, Resource: d.name, RequestId: id,
			ZoneSetLabelsRequestResource: &computepb.ZoneSetLabelsRequest{LabelFingerprint: &d.fingerprint, Labels: d.labels}})
	})
}

// ignoreNotFound ignores ErrNotFound, because the resource is already deleted.
func ignoreNotFound(err error) error {
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return err
}

// taken checks the owner of a resource whose name is taken. If an earlier or concurrent run created it for this
// cluster, or it has since been deleted, taken adds errChanged so that the caller observes again.
func (c *client) taken(err error, whose func() (string, error), ours string) error {
	if !errors.Is(err, ErrTaken) {
		return err
	}
	is, lookErr := whose()
	switch {
	case errors.Is(lookErr, ErrNotFound):
		return errors.Join(errChanged, err)
	case lookErr != nil:
		return lookErr
	case is == ours:
		return errors.Join(errChanged, err)
	}
	return err
}

func (c *client) changeFirewall(ctx context.Context, a action) error {
	f, project := a.firewall, projectOf(a.firewall.network)
	if a.do == deleteFirewall {
		return ignoreNotFound(c.mutate(ctx, "firewalls.delete", f.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.firewalls.Delete(ctx, &computepb.DeleteFirewallRequest{Project: project, Firewall: f.name, RequestId: id})
		}))
	}
	row := firewallRow(f)
	if a.do == changeFirewall {
		return c.mutate(ctx, "firewalls.patch", f.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.firewalls.Patch(ctx, &computepb.PatchFirewallRequest{Project: project, Firewall: f.name, RequestId: id, FirewallResource: row})
		})
	}
	err := c.mutate(ctx, "firewalls.insert", f.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.firewalls.Insert(ctx, &computepb.InsertFirewallRequest{Project: project, RequestId: id, FirewallResource: row})
	})
	return c.taken(err, func() (string, error) {
		is, err := c.getFirewall(ctx, project, f.name)
		return ownerOf(is.description), err
	}, ownerOf(f.description))
}

// insertInstance creates a machine with its boot disk, and attaches its other disks, which must exist.
func (c *client) insertInstance(ctx context.Context, cfg Config, i instance) error {
	if i.metadata[metaKeys] == "" {
		own, err := cfg.ownKey()
		if err != nil {
			return err
		}
		i.metadata = with(i.metadata, metaKeys, own)
	}
	row := c.instanceRow(cfg, i)
	err := c.mutate(ctx, "instances.insert", i.name, func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.instances.Insert(ctx, &computepb.InsertInstanceRequest{Project: c.project, Zone: i.zone, RequestId: id, InstanceResource: row})
	})
	return c.taken(err, func() (string, error) {
		is, err := c.getInstance(ctx, i.zone, i.name)
		if errors.Is(err, ErrNotFound) { // the conflict is with the boot disk's name
			d, err := c.getDisk(ctx, i.zone, i.name)
			return d.labels[labelCluster] + "/" + d.node(), err
		}
		return is.labels[labelCluster] + "/" + is.node(), err
	}, i.labels[labelCluster]+"/"+i.node())
}

// zonal returns the path of a zonal resource.
func (c *client) zonal(zone, collection, name string) string {
	return fmt.Sprintf("projects/%s/zones/%s/%s/%s", c.project, zone, collection, name)
}

func (c *client) changeInstance(ctx context.Context, a action) error {
	i, p := a.instance, c.project
	do := func(call string, begin func(ctx context.Context, id *string) (*compute.Operation, error)) error {
		return c.mutate(ctx, "instances."+call, a.name, begin)
	}
	switch a.do {
	case startInstance:
		return do("start", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.Start(ctx, &computepb.StartInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id})
		})
	case stopInstance:
		return do("stop", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.Stop(ctx, &computepb.StopInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				DiscardLocalSsd: new(true)}) // the store is recreated and copied from the other servers
		})
	case resumeInstance:
		return do("resume", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.Resume(ctx, &computepb.ResumeInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id})
		})
	case setType:
		return do("setMachineType", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetMachineType(ctx, &computepb.SetMachineTypeInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				InstancesSetMachineTypeRequestResource: &computepb.InstancesSetMachineTypeRequest{MachineType: new(c.zonal(i.zone, "machineTypes", i.machineType))}})
		})
	case setAccount:
		row := &computepb.InstancesSetServiceAccountRequest{}
		if i.account != "" {
			row.Email, row.Scopes = &i.account, i.scopes
		}
		return do("setServiceAccount", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetServiceAccount(ctx, &computepb.SetServiceAccountInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				InstancesSetServiceAccountRequestResource: row})
		})
	case attachDisk:
		return do("attachDisk", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.AttachDisk(ctx, &computepb.AttachDiskInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				AttachedDiskResource: c.attached(i.zone, a.at)})
		})
	case detachDisk:
		return do("detachDisk", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.DetachDisk(ctx, &computepb.DetachDiskInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id, DeviceName: a.at.device})
		})
	case setRestart:
		row := &computepb.Scheduling{}
		if have, ok := i.scheduling.(*computepb.Scheduling); ok && have != nil { // the call replaces all scheduling options
			row = proto.CloneOf(have)
		}
		row.AutomaticRestart = new(true)
		return do("setScheduling", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetScheduling(ctx, &computepb.SetSchedulingInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id, SchedulingResource: row})
		})
	case keepDisk, tieDisk:
		return do("setDiskAutoDelete", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetDiskAutoDelete(ctx, &computepb.SetDiskAutoDeleteInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				AutoDelete: a.do == tieDisk, DeviceName: a.at.device})
		})
	case setLabels:
		return do("setLabels", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetLabels(ctx, &computepb.SetLabelsInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				InstancesSetLabelsRequestResource: &computepb.InstancesSetLabelsRequest{LabelFingerprint: &i.labelPrint, Labels: i.labels}})
		})
	case setTags:
		return do("setTags", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetTags(ctx, &computepb.SetTagsInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				TagsResource: &computepb.Tags{Fingerprint: &i.tagPrint, Items: i.tags}})
		})
	case setMetadata:
		return do("setMetadata", func(ctx context.Context, id *string) (*compute.Operation, error) {
			return c.instances.SetMetadata(ctx, &computepb.SetMetadataInstanceRequest{Project: p, Zone: i.zone, Instance: a.name, RequestId: id,
				MetadataResource: metadata(i, i.metadataPrint)})
		})
	}
	return do("setDeletionProtection", func(ctx context.Context, id *string) (*compute.Operation, error) {
		return c.instances.SetDeletionProtection(ctx, &computepb.SetDeletionProtectionInstanceRequest{Project: p, Zone: i.zone, Resource: a.name, RequestId: id,
			DeletionProtection: new(a.do == protect)})
	})
}

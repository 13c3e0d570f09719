// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"github.com/googleapis/gax-go/v2"
	"google.golang.org/protobuf/proto"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// Act executes one action and waits for it to finish.
func (c *Client) Act(ctx context.Context, cfg model.Config, a model.Action) error {
	switch a.Do {
	case model.WaitDisk:
		return c.settle(ctx, func(ctx context.Context) (string, error) {
			d, err := c.getDisk(ctx, a.Disk.Zone, a.Name)
			return d.Status, err
		})
	case model.WaitInstance:
		return c.settle(ctx, func(ctx context.Context) (string, error) {
			i, err := c.GetInstance(ctx, a.Instance.Zone, a.Name)
			return i.Status, err
		})
	case model.DeleteInstance, model.DeleteDisk:
		return c.delete(ctx, a)
	case model.CreateDisk, model.GrowDisk, model.TuneDisk, model.LabelDisks:
		return c.changeDisk(ctx, a)
	case model.CreateFirewall, model.ChangeFirewall, model.DeleteFirewall:
		return c.changeFirewall(ctx, a)
	case model.JoinGroup:
		return c.joinGroup(ctx, a)
	case model.ReserveAddress, model.ReleaseAddress:
		return c.changeAddress(ctx, a)
	case model.CreateInstance:
		return c.InsertInstance(ctx, cfg, a.Instance)
	}
	return c.ChangeInstance(ctx, a)
}

// settle calls the function look until it returns a stable status or the resource no longer exists.
func (c *Client) settle(ctx context.Context, look func(context.Context) (string, error)) error {
	const patience = 10 * time.Minute
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for pause := c.InitialBackoff; ; pause = min(pause*2, 5*time.Second) {
		status, err := look(ctx)
		switch {
		case errors.Is(err, model.ErrNotFound):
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

func (c *Client) changeDisk(ctx context.Context, a model.Action) error {
	d := a.Disk
	switch a.Do {
	case model.CreateDisk:
		row := c.diskRow(d)
		err := c.Mutate(ctx, "disks.insert", d.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.disks.Insert(ctx, &computepb.InsertDiskRequest{Project: c.project, Zone: d.Zone, RequestId: id, DiskResource: row})
		})
		return c.taken(err, func() (string, error) {
			is, err := c.getDisk(ctx, d.Zone, d.Name)
			return is.Labels[model.LabelCluster] + "/" + is.Node() + "/" + is.Role(), err
		}, d.Labels[model.LabelCluster]+"/"+d.Node()+"/"+d.Role())
	case model.GrowDisk:
		err := c.Mutate(ctx, "disks.resize", d.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.disks.Resize(ctx, &computepb.ResizeDiskRequest{Project: c.project, Zone: d.Zone, Disk: d.Name, RequestId: id,
				DisksResizeRequestResource: &computepb.DisksResizeRequest{SizeGb: &d.SizeGB}})
		})
		if errors.Is(err, model.ErrInvalid) { // an interrupted run's resize may have finished since the observation
			if is, lookErr := c.getDisk(ctx, d.Zone, d.Name); lookErr == nil && is.SizeGB >= d.SizeGB {
				return errors.Join(model.ErrChanged, err)
			}
		}
		return err
	case model.TuneDisk:
		row := &computepb.Disk{Name: &d.Name}
		var mask []string
		if a.Grows {
			row.SizeGb, mask = &d.SizeGB, append(mask, "sizeGb")
		}
		if d.Kind.IOPS != 0 {
			row.ProvisionedIops, mask = &d.Kind.IOPS, append(mask, "provisionedIops")
		}
		if d.Kind.ThroughputMiBs != 0 {
			row.ProvisionedThroughput, mask = &d.Kind.ThroughputMiBs, append(mask, "provisionedThroughput")
		}
		return c.Mutate(ctx, "disks.update", d.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.disks.Update(ctx, &computepb.UpdateDiskRequest{Project: c.project, Zone: d.Zone, Disk: d.Name, RequestId: id,
				Paths: new(strings.Join(mask, ",")), DiskResource: row})
		})
	}
	return c.Mutate(ctx, "disks.setLabels", d.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.disks.SetLabels(ctx, &computepb.SetLabelsDiskRequest{Project: c.project, Zone: d.Zone, Resource: d.Name, RequestId: id,
			ZoneSetLabelsRequestResource: &computepb.ZoneSetLabelsRequest{LabelFingerprint: &d.Fingerprint, Labels: d.Labels}})
	})
}

// ignoreNotFound ignores ErrNotFound, because the resource is already deleted.
func ignoreNotFound(err error) error {
	if errors.Is(err, model.ErrNotFound) {
		return nil
	}
	return err
}

// taken checks the owner of a resource whose name is taken. If an earlier or concurrent run created it for this
// cluster, or it has since been deleted, taken adds ErrChanged so that the caller observes again.
func (c *Client) taken(err error, whose func() (string, error), ours string) error {
	if !errors.Is(err, model.ErrTaken) {
		return err
	}
	is, lookErr := whose()
	switch {
	case errors.Is(lookErr, model.ErrNotFound):
		return errors.Join(model.ErrChanged, err)
	case lookErr != nil:
		return lookErr
	case is == ours:
		return errors.Join(model.ErrChanged, err)
	}
	return err
}

func (c *Client) changeFirewall(ctx context.Context, a model.Action) error {
	f, project := a.Firewall, model.ProjectOf(a.Firewall.Network)
	if a.Do == model.DeleteFirewall {
		return ignoreNotFound(c.Mutate(ctx, "firewalls.delete", f.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.firewalls.Delete(ctx, &computepb.DeleteFirewallRequest{Project: project, Firewall: f.Name, RequestId: id})
		}))
	}
	row := firewallRow(f)
	if a.Overwrites {
		return c.Mutate(ctx, "firewalls.update", f.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.firewalls.Update(ctx, &computepb.UpdateFirewallRequest{Project: project, Firewall: f.Name, RequestId: id, FirewallResource: row})
		})
	}
	if a.Do == model.ChangeFirewall {
		return c.Mutate(ctx, "firewalls.patch", f.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.firewalls.Patch(ctx, &computepb.PatchFirewallRequest{Project: project, Firewall: f.Name, RequestId: id, FirewallResource: row})
		})
	}
	err := c.Mutate(ctx, "firewalls.insert", f.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.firewalls.Insert(ctx, &computepb.InsertFirewallRequest{Project: project, RequestId: id, FirewallResource: row})
	})
	return c.taken(err, func() (string, error) {
		is, err := c.getFirewall(ctx, project, f.Name)
		return model.OwnerOf(is.Description), err
	}, model.OwnerOf(f.Description))
}

// InsertInstance creates a machine with its boot disk, and attaches its other disks, which must exist.
func (c *Client) InsertInstance(ctx context.Context, cfg model.Config, i model.Instance) error {
	if i.Metadata[model.MetaKeys] == "" {
		own, err := cfg.OwnKey()
		if err != nil {
			return err
		}
		i.Metadata = model.With(i.Metadata, model.MetaKeys, own)
	}
	row := c.instanceRow(cfg, i)
	err := c.Mutate(ctx, "instances.insert", i.Name, func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.instances.Insert(ctx, &computepb.InsertInstanceRequest{Project: c.project, Zone: i.Zone, RequestId: id, InstanceResource: row})
	})
	return c.taken(err, func() (string, error) {
		is, err := c.GetInstance(ctx, i.Zone, i.Name)
		if errors.Is(err, model.ErrNotFound) { // the conflict is with the boot disk's name
			d, err := c.getDisk(ctx, i.Zone, i.Name)
			return d.Labels[model.LabelCluster] + "/" + d.Node(), err
		}
		return is.Labels[model.LabelCluster] + "/" + is.Node(), err
	}, i.Labels[model.LabelCluster]+"/"+i.Node())
}

// zonal returns the path of a zonal resource.
func (c *Client) zonal(zone, collection, name string) string {
	return fmt.Sprintf("projects/%s/zones/%s/%s/%s", c.project, zone, collection, name)
}

// ChangeInstance executes an action that modifies an existing machine.
func (c *Client) ChangeInstance(ctx context.Context, a model.Action) error {
	i, p := a.Instance, c.project
	do := func(call string, begin func(ctx context.Context, id *string) (*computeapi.Operation, error)) error {
		return c.Mutate(ctx, "instances."+call, a.Name, begin)
	}
	switch a.Do {
	case model.StartInstance:
		return do("start", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.Start(ctx, &computepb.StartInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id})
		})
	case model.StopInstance:
		return do("stop", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.Stop(ctx, &computepb.StopInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				DiscardLocalSsd: new(true)}) // the store is recreated and copied from the other servers
		})
	case model.ResumeInstance:
		return do("resume", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.Resume(ctx, &computepb.ResumeInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id})
		})
	case model.SetType:
		return do("setMachineType", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetMachineType(ctx, &computepb.SetMachineTypeInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				InstancesSetMachineTypeRequestResource: &computepb.InstancesSetMachineTypeRequest{MachineType: new(c.zonal(i.Zone, "machineTypes", i.MachineType))}})
		})
	case model.SetAccount:
		row := &computepb.InstancesSetServiceAccountRequest{}
		if i.Account != "" {
			row.Email, row.Scopes = &i.Account, i.Scopes
		}
		return do("setServiceAccount", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetServiceAccount(ctx, &computepb.SetServiceAccountInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				InstancesSetServiceAccountRequestResource: row})
		})
	case model.AttachDisk:
		return do("attachDisk", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.AttachDisk(ctx, &computepb.AttachDiskInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				AttachedDiskResource: c.attached(i.Zone, a.Attachment)})
		})
	case model.DetachDisk:
		return do("detachDisk", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.DetachDisk(ctx, &computepb.DetachDiskInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id, DeviceName: a.Attachment.Device})
		})
	case model.SetRestart:
		row := &computepb.Scheduling{}
		if have, ok := i.Scheduling.(*computepb.Scheduling); ok && have != nil { // the call replaces all scheduling options
			row = proto.CloneOf(have)
		}
		row.AutomaticRestart = new(true)
		return do("setScheduling", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetScheduling(ctx, &computepb.SetSchedulingInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id, SchedulingResource: row})
		})
	case model.KeepDisk, model.TieDisk:
		return do("setDiskAutoDelete", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetDiskAutoDelete(ctx, &computepb.SetDiskAutoDeleteInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				AutoDelete: a.Do == model.TieDisk, DeviceName: a.Attachment.Device})
		})
	case model.SetLabels:
		return do("setLabels", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetLabels(ctx, &computepb.SetLabelsInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				InstancesSetLabelsRequestResource: &computepb.InstancesSetLabelsRequest{LabelFingerprint: &i.LabelFingerprint, Labels: i.Labels}})
		})
	case model.SetTags:
		return do("setTags", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetTags(ctx, &computepb.SetTagsInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				TagsResource: &computepb.Tags{Fingerprint: &i.TagFingerprint, Items: i.Tags}})
		})
	case model.SetMetadata:
		return do("setMetadata", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
			return c.instances.SetMetadata(ctx, &computepb.SetMetadataInstanceRequest{Project: p, Zone: i.Zone, Instance: a.Name, RequestId: id,
				MetadataResource: metadata(i, i.MetadataFingerprint)})
		})
	}
	return do("setDeletionProtection", func(ctx context.Context, id *string) (*computeapi.Operation, error) {
		return c.instances.SetDeletionProtection(ctx, &computepb.SetDeletionProtectionInstanceRequest{Project: p, Zone: i.Zone, Resource: a.Name, RequestId: id,
			DeletionProtection: new(a.Do == model.Protect)})
	})
}

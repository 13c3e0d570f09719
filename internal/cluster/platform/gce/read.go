// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	compute "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/iterator"
)

// observe returns the project's resources that have the cluster's name. That takes four calls unless a part is missing.
func (c *client) observe(ctx context.Context, cfg Config) (observed, error) {
	return c.inspect(ctx, cfg, false)
}

// inspect is observe. exhaustive is as in search.
func (c *client) inspect(ctx context.Context, cfg Config, exhaustive bool) (observed, error) {
	var out observed
	var labelled listing
	var errs [3]error
	var wg sync.WaitGroup
	wg.Go(func() { labelled, errs[0] = c.list(ctx, fmt.Sprintf("labels.%s=%q", labelName, cfg.Cluster)) })
	configured := len(cfg.Nodes) > 0 // otherwise, the other resources determine the rules' project
	if configured {
		wg.Go(func() { out.firewalls, errs[1] = c.observeFirewalls(ctx, cfg, observed{}) })
	}
	wg.Go(func() {
		allowed := false
		out.allReserved, allowed, errs[2] = c.listAddresses(ctx)
		out.reserved, out.unreserved = out.allReserved, !allowed
	})
	wg.Wait()
	if err := cmp.Or(errs[:]...); err != nil {
		return observed{}, err // the errors usually share a cause, so report only one
	}
	out, err := c.search(ctx, cfg, out, labelled, exhaustive)
	if err == nil && !configured {
		out.firewalls, err = c.observeFirewalls(ctx, cfg, out)
	}
	if err != nil {
		return observed{}, err
	}
	out.members, err = c.listMembers(ctx, cfg.groups(), out.unresponsive)
	return out, err
}

// all reads every page of a list. A retry restarts from the first page.
func all[T any](ctx context.Context, c *client, call, name string, begin func(context.Context) func() (T, error)) (rows []T, err error) {
	err = c.do(ctx, call, name, func(ctx context.Context) error {
		rows = nil
		for next := begin(ctx); ; {
			row, err := next()
			if errors.Is(err, iterator.Done) {
				return nil
			}
			if err != nil {
				return err
			}
			rows = append(rows, row)
		}
	})
	return rows, err
}

// listInstances returns the instances that match filter, and the zones that did not respond.
func (c *client) listInstances(ctx context.Context, filter string) (out []instance, silent []string, err error) {
	pairs, err := all(ctx, c, "instances.aggregatedList", c.project, func(ctx context.Context) func() (compute.InstancesScopedListPair, error) {
		silent = nil
		rows := c.instances.AggregatedList(ctx, &computepb.AggregatedListInstancesRequest{Project: c.project, Filter: &filter, ReturnPartialSuccess: new(true)}, noRetry)
		return func() (compute.InstancesScopedListPair, error) {
			row, err := rows.Next()
			silent = append(silent, unreachableZones(rows.Response)...) // each page has its own list
			return row, err
		}
	})
	for _, p := range pairs {
		silent = append(silent, unreachableScope(p.Key, p.Value.GetWarning())...)
		for _, i := range p.Value.GetInstances() {
			out = append(out, instanceOf(i))
		}
	}
	slices.SortFunc(out, func(a, b instance) int { return strings.Compare(a.name, b.name) })
	return out, silent, err
}

// listDisks returns the disks that match filter, and the zones that did not respond.
func (c *client) listDisks(ctx context.Context, filter string) (out []disk, silent []string, err error) {
	pairs, err := all(ctx, c, "disks.aggregatedList", c.project, func(ctx context.Context) func() (compute.DisksScopedListPair, error) {
		silent = nil
		rows := c.disks.AggregatedList(ctx, &computepb.AggregatedListDisksRequest{Project: c.project, Filter: &filter, ReturnPartialSuccess: new(true)}, noRetry)
		return func() (compute.DisksScopedListPair, error) {
			row, err := rows.Next()
			silent = append(silent, unreachableZones(rows.Response)...) // each page has its own list
			return row, err
		}
	})
	for _, p := range pairs {
		silent = append(silent, unreachableScope(p.Key, p.Value.GetWarning())...)
		for _, d := range p.Value.GetDisks() {
			out = append(out, diskOf(d))
		}
	}
	slices.SortFunc(out, func(a, b disk) int { return strings.Compare(a.name, b.name) })
	return out, silent, err
}

// byName returns a filter that matches any of the names.
func byName(names []string) string {
	var terms []string
	for _, n := range names {
		terms = append(terms, fmt.Sprintf("(name = %q)", n))
	}
	return strings.Join(terms, " OR ")
}

func (c *client) listFirewalls(ctx context.Context, project string, names []string) ([]firewall, error) {
	filter := byName(names)
	var out []firewall
	rows, err := all(ctx, c, "firewalls.list", project, func(ctx context.Context) func() (*computepb.Firewall, error) {
		return c.firewalls.List(ctx, &computepb.ListFirewallsRequest{Project: project, Filter: &filter}, noRetry).Next
	})
	for _, f := range rows {
		out = append(out, firewallOf(f))
	}
	return out, err
}

func (c *client) getInstance(ctx context.Context, zone, name string) (out instance, err error) {
	err = c.do(ctx, "instances.get", name, func(ctx context.Context) error {
		i, err := c.instances.Get(ctx, &computepb.GetInstanceRequest{Project: c.project, Zone: zone, Instance: name}, noRetry)
		if err == nil {
			out = instanceOf(i)
		}
		return err
	})
	return out, err
}

func (c *client) getDisk(ctx context.Context, zone, name string) (out disk, err error) {
	err = c.do(ctx, "disks.get", name, func(ctx context.Context) error {
		d, err := c.disks.Get(ctx, &computepb.GetDiskRequest{Project: c.project, Zone: zone, Disk: name}, noRetry)
		if err == nil {
			out = diskOf(d)
		}
		return err
	})
	return out, err
}

func (c *client) getFirewall(ctx context.Context, project, name string) (out firewall, err error) {
	err = c.do(ctx, "firewalls.get", name, func(ctx context.Context) error {
		f, err := c.firewalls.Get(ctx, &computepb.GetFirewallRequest{Project: project, Firewall: name}, noRetry)
		if err == nil {
			out = firewallOf(f)
		}
		return err
	})
	return out, err
}

func diskOf(d *computepb.Disk) disk {
	out := disk{
		name: d.GetName(), zone: last(d.GetZone()), sizeGB: d.GetSizeGb(), labels: d.GetLabels(), fingerprint: d.GetLabelFingerprint(), status: d.GetStatus(),
		kind: DiskKind{Type: last(d.GetType()), IOPS: d.GetProvisionedIops(), ThroughputMiBs: d.GetProvisionedThroughput()},
		used: d.GetLastAttachTimestamp()+d.GetSourceSnapshot()+d.GetSourceInstantSnapshot()+d.GetSourceDisk()+d.GetSourceImage()+d.GetSourceStorageObject() != "",
		id:   d.GetId(), origin: originOf(d.GetDescription()),
	}
	if users := d.GetUsers(); len(users) > 0 {
		out.user = last(users[0])
	}
	return out
}

func instanceOf(i *computepb.Instance) instance {
	out := instance{
		name: i.GetName(), zone: last(i.GetZone()), machineType: last(i.GetMachineType()), labels: i.GetLabels(),
		tags: slices.Sorted(slices.Values(i.GetTags().GetItems())), metadata: map[string]string{}, others: map[string]string{},
		protected: i.GetDeletionProtection(), id: i.GetId(), status: i.GetStatus(), origin: originOf(i.GetDescription()),
		labelPrint: i.GetLabelFingerprint(), tagPrint: i.GetTags().GetFingerprint(), metadataPrint: i.GetMetadata().GetFingerprint(),
	}
	for _, item := range i.GetMetadata().GetItems() {
		switch item.GetKey() {
		case metaKeys, metaAttributes, metaOSLogin, metaBlockKeys, metaImage:
			out.metadata[item.GetKey()] = item.GetValue()
		default:
			out.others[item.GetKey()] = item.GetValue()
		}
	}
	out.image = cmp.Or(out.metadata[metaImage], out.origin.image)
	shield := i.GetShieldedInstanceConfig()
	out.safeguards = safeguards{forwards: i.GetCanIpForward(), noSecureBoot: !shield.GetEnableSecureBoot(), noVTPM: !shield.GetEnableVtpm(), noIntegrityChecks: !shield.GetEnableIntegrityMonitoring()}
	out.scheduling, out.noRestart = i.GetScheduling(), !i.GetScheduling().GetAutomaticRestart()
	for _, a := range i.GetDisks() {
		if a.GetType() == "SCRATCH" {
			out.ssds++
		} else if a.GetSource() != "" {
			out.disks = append(out.disks, attachment{device: a.GetDeviceName(), disk: last(a.GetSource()), boot: a.GetBoot(), autoDelete: a.GetAutoDelete(), readOnly: a.GetMode() == "READ_ONLY"})
		}
	}
	for _, nic := range i.GetNetworkInterfaces()[:min(1, len(i.GetNetworkInterfaces()))] {
		out.address, out.subnetwork, out.network = nic.GetNetworkIP(), path(nic.GetSubnetwork(), ""), path(nic.GetNetwork(), "")
		for _, a := range nic.GetAccessConfigs() {
			out.public, out.external = true, a.GetNatIP()
		}
	}
	for _, a := range i.GetServiceAccounts() {
		out.account, out.scopes = a.GetEmail(), slices.Sorted(slices.Values(a.GetScopes()))
	}
	return out
}

func firewallOf(f *computepb.Firewall) firewall {
	out := firewall{
		name: f.GetName(), network: path(f.GetNetwork(), ""), description: f.GetDescription(), disabled: f.GetDisabled(),
		direction: f.GetDirection(), ranges: slices.Sorted(slices.Values(f.GetSourceRanges())),
		sourceTags: slices.Sorted(slices.Values(f.GetSourceTags())), sourceAccounts: f.GetSourceServiceAccounts(), targetTags: f.GetTargetTags(), targetAccounts: f.GetTargetServiceAccounts(),
	}
	for _, a := range f.GetAllowed() {
		out.protocols, out.ports = append(out.protocols, a.GetIPProtocol()), append(out.ports, a.GetPorts()...)
		if len(a.GetPorts()) == 0 {
			out.ports = append(out.ports, "all")
		}
	}
	out.protocols = slices.Compact(out.protocols)
	for _, d := range f.GetDenied() {
		out.denied = append(out.denied, d.GetIPProtocol())
	}
	return out
}

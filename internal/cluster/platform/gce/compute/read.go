// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package compute

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	computeapi "cloud.google.com/go/compute/apiv1"
	"cloud.google.com/go/compute/apiv1/computepb"
	"google.golang.org/api/iterator"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/machines"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Observe returns the project's resources that have the cluster's name. That takes four calls unless a part is missing.
func (c *Client) Observe(ctx context.Context, cfg model.Config) (model.Observed, error) {
	return c.Inspect(ctx, cfg, false)
}

// Inspect is like Observe. If exhaustive is set, it also requests the data disks of every configured node by name; see
// search.
func (c *Client) Inspect(ctx context.Context, cfg model.Config, exhaustive bool) (model.Observed, error) {
	var out model.Observed
	var labelled listing
	var errs [3]error
	var wg sync.WaitGroup
	wg.Go(func() { labelled, errs[0] = c.List(ctx, fmt.Sprintf("labels.%s=%q", model.LabelName, cfg.Cluster)) })
	configured := len(cfg.Nodes) > 0 // otherwise, the other resources determine the rules' project
	if configured {
		wg.Go(func() { out.Firewalls, errs[1] = c.observeFirewalls(ctx, cfg, model.Observed{}) })
	}
	wg.Go(func() {
		allowed := false
		out.AllReserved, allowed, errs[2] = c.ListAddresses(ctx)
		out.Reserved, out.Unreserved = out.AllReserved, !allowed
	})
	wg.Wait()
	if err := cmp.Or(errs[:]...); err != nil {
		return model.Observed{}, err // the errors usually share a cause, so report only one
	}
	out, err := c.search(ctx, cfg, out, labelled, exhaustive)
	if err == nil && !configured {
		out.Firewalls, err = c.observeFirewalls(ctx, cfg, out)
	}
	if err != nil {
		return model.Observed{}, err
	}
	out.Members, err = c.ListMembers(ctx, cfg.GroupsByZone(), out.Unresponsive)
	return out, err
}

// all reads every page of a list. A retry restarts from the first page.
func all[T any](ctx context.Context, c *Client, call, name string, begin func(context.Context) func() (T, error)) (rows []T, err error) {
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
func (c *Client) listInstances(ctx context.Context, filter string) (out []model.Instance, silent []string, err error) {
	pairs, err := all(ctx, c, "instances.aggregatedList", c.project, func(ctx context.Context) func() (computeapi.InstancesScopedListPair, error) {
		silent = nil
		rows := c.instances.AggregatedList(ctx, &computepb.AggregatedListInstancesRequest{Project: c.project, Filter: &filter}, noRetry)
		return func() (computeapi.InstancesScopedListPair, error) {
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
	slices.SortFunc(out, func(a, b model.Instance) int { return strings.Compare(a.Name, b.Name) })
	return out, silent, err
}

// listDisks returns the disks that match filter, and the zones that did not respond.
func (c *Client) listDisks(ctx context.Context, filter string) (out []model.Disk, silent []string, err error) {
	pairs, err := all(ctx, c, "disks.aggregatedList", c.project, func(ctx context.Context) func() (computeapi.DisksScopedListPair, error) {
		silent = nil
		rows := c.disks.AggregatedList(ctx, &computepb.AggregatedListDisksRequest{Project: c.project, Filter: &filter}, noRetry)
		return func() (computeapi.DisksScopedListPair, error) {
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
	slices.SortFunc(out, func(a, b model.Disk) int { return strings.Compare(a.Name, b.Name) })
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

// ListFirewalls returns the rules with the given names, or all rules if names is empty.
func (c *Client) ListFirewalls(ctx context.Context, project string, names []string) ([]model.Firewall, error) {
	var out []model.Firewall
	rows, err := c.listFirewalls(ctx, project, byName(names))
	for _, f := range rows {
		out = append(out, firewallOf(f))
	}
	return out, err
}

// ListNetworkRules returns the firewall rules of all networks of a project.
func (c *Client) ListNetworkRules(ctx context.Context, project string) ([]model.NetworkRule, error) {
	var out []model.NetworkRule
	rows, err := c.listFirewalls(ctx, project, "")
	for _, f := range rows {
		out = append(out, networkRuleOf(f))
	}
	return out, err
}

func (c *Client) listFirewalls(ctx context.Context, project, filter string) ([]*computepb.Firewall, error) {
	return all(ctx, c, "firewalls.list", project, func(ctx context.Context) func() (*computepb.Firewall, error) {
		return c.firewalls.List(ctx, &computepb.ListFirewallsRequest{Project: project, Filter: &filter}, noRetry).Next
	})
}

// GetInstance returns an instance, regardless of its owner.
func (c *Client) GetInstance(ctx context.Context, zone, name string) (out model.Instance, err error) {
	err = c.do(ctx, "instances.get", name, func(ctx context.Context) error {
		i, err := c.instances.Get(ctx, &computepb.GetInstanceRequest{Project: c.project, Zone: zone, Instance: name}, noRetry)
		if err == nil {
			out = instanceOf(i)
		}
		return err
	})
	return out, err
}

func (c *Client) getDisk(ctx context.Context, zone, name string) (out model.Disk, err error) {
	err = c.do(ctx, "disks.get", name, func(ctx context.Context) error {
		d, err := c.disks.Get(ctx, &computepb.GetDiskRequest{Project: c.project, Zone: zone, Disk: name}, noRetry)
		if err == nil {
			out = diskOf(d)
		}
		return err
	})
	return out, err
}

func (c *Client) getFirewall(ctx context.Context, project, name string) (out model.Firewall, err error) {
	err = c.do(ctx, "firewalls.get", name, func(ctx context.Context) error {
		f, err := c.firewalls.Get(ctx, &computepb.GetFirewallRequest{Project: project, Firewall: name}, noRetry)
		if err == nil {
			out = firewallOf(f)
		}
		return err
	})
	return out, err
}

func diskOf(d *computepb.Disk) model.Disk {
	out := model.Disk{
		Name: d.GetName(), Zone: model.LastSegment(d.GetZone()), SizeGB: d.GetSizeGb(), Labels: d.GetLabels(), Fingerprint: d.GetLabelFingerprint(), Status: d.GetStatus(),
		Kind: machines.Disk{Type: model.LastSegment(d.GetType()), IOPS: d.GetProvisionedIops(), ThroughputMiBs: d.GetProvisionedThroughput()},
		Used: d.GetLastAttachTimestamp()+d.GetSourceSnapshot()+d.GetSourceInstantSnapshot()+d.GetSourceDisk()+d.GetSourceImage()+d.GetSourceStorageObject() != "",
		ID:   d.GetId(), Origin: model.OriginOf(d.GetDescription()), Key: machines.ParseKey(d.GetDiskEncryptionKey().GetKmsKeyName()),
	}
	out.Created, _ = time.Parse(time.RFC3339, d.GetCreationTimestamp()) // without one, the disk counts as the oldest
	if d.GetSourceImage() != "" {
		out.SourceImage = model.PathOf(d.GetSourceImage(), model.ProjectOf(d.GetSelfLink()))
	}
	if users := d.GetUsers(); len(users) > 0 {
		out.User = model.LastSegment(users[0])
	}
	return out
}

func instanceOf(i *computepb.Instance) model.Instance {
	out := model.Instance{
		Name: i.GetName(), Zone: model.LastSegment(i.GetZone()), MachineType: model.LastSegment(i.GetMachineType()), Labels: i.GetLabels(),
		Tags:      slices.Sorted(slices.Values(i.GetTags().GetItems())),
		Protected: i.GetDeletionProtection(), ID: i.GetId(), Status: i.GetStatus(), Origin: model.OriginOf(i.GetDescription()),
		LabelFingerprint: i.GetLabelFingerprint(), TagFingerprint: i.GetTags().GetFingerprint(), MetadataFingerprint: i.GetMetadata().GetFingerprint(),
	}
	items := map[string]string{}
	for _, item := range i.GetMetadata().GetItems() {
		items[item.GetKey()] = item.GetValue()
	}
	out.Metadata, out.OtherMetadata = model.SplitMetadata(items)
	out.LastStart = i.GetLastStartTimestamp()
	out.Recreated = platform.Trigger(out.Origin.Recreated)
	out.ResourceTags = model.ParseTags(out.Origin.ResourceTags)
	// Releases up to 0.2.0 recorded the image as it was spelled in the configuration.
	out.Image = machines.Image(cmp.Or(out.Metadata[model.MetaImage], out.Origin.Image), model.ProjectOf(i.GetSelfLink()))
	if out.Metadata[model.MetaImage] != "" {
		out.Metadata[model.MetaImage] = out.Image
	}
	shield := i.GetShieldedInstanceConfig()
	out.Safeguards = model.Safeguards{Forwards: i.GetCanIpForward(), NoSecureBoot: !shield.GetEnableSecureBoot(), NoVTPM: !shield.GetEnableVtpm(), NoIntegrityChecks: !shield.GetEnableIntegrityMonitoring()}
	out.Scheduling, out.NoRestart = i.GetScheduling(), !i.GetScheduling().GetAutomaticRestart()
	for _, a := range i.GetDisks() {
		if a.GetType() == "SCRATCH" {
			out.SSDs++
		} else if a.GetSource() != "" {
			out.Disks = append(out.Disks, model.Attachment{Device: a.GetDeviceName(), Disk: model.LastSegment(a.GetSource()), Boot: a.GetBoot(), AutoDelete: a.GetAutoDelete(), ReadOnly: a.GetMode() == "READ_ONLY"})
		}
	}
	for _, nic := range i.GetNetworkInterfaces()[:min(1, len(i.GetNetworkInterfaces()))] {
		out.Address, out.Subnetwork, out.Network = nic.GetNetworkIP(), model.PathOf(nic.GetSubnetwork(), ""), model.PathOf(nic.GetNetwork(), "")
		for _, a := range nic.GetAccessConfigs() {
			out.Public, out.External, out.AccessConfig = true, a.GetNatIP(), a.GetName()
		}
	}
	for _, a := range i.GetServiceAccounts() {
		out.Account, out.Scopes = a.GetEmail(), slices.Sorted(slices.Values(a.GetScopes()))
	}
	return out
}

func firewallOf(f *computepb.Firewall) model.Firewall {
	out := model.Firewall{
		Name: f.GetName(), Network: model.PathOf(f.GetNetwork(), ""), Description: f.GetDescription(), Disabled: f.GetDisabled(),
		Direction: f.GetDirection(), Ranges: slices.Sorted(slices.Values(f.GetSourceRanges())),
		SourceTags: slices.Sorted(slices.Values(f.GetSourceTags())), TargetTags: f.GetTargetTags(),
		SourceAccounts: slices.Sorted(slices.Values(f.GetSourceServiceAccounts())),
		TargetAccounts: slices.Sorted(slices.Values(f.GetTargetServiceAccounts())),
	}
	for _, a := range f.GetAllowed() {
		out.Protocols, out.Ports = append(out.Protocols, a.GetIPProtocol()), append(out.Ports, a.GetPorts()...)
		if len(a.GetPorts()) == 0 {
			out.Ports = append(out.Ports, "all")
		}
	}
	out.Protocols = slices.Compact(out.Protocols)
	for _, d := range f.GetDenied() {
		out.Denied = append(out.Denied, d.GetIPProtocol())
	}
	return out
}

func networkRuleOf(f *computepb.Firewall) model.NetworkRule {
	out := model.NetworkRule{
		Name: f.GetName(), Network: model.PathOf(f.GetNetwork(), ""), Priority: int(f.GetPriority()),
		Denies: len(f.GetDenied()) > 0, Egress: f.GetDirection() == "EGRESS", Disabled: f.GetDisabled(),
		Ranges: f.GetSourceRanges(), Destinations: f.GetDestinationRanges(),
		SourceTags: f.GetSourceTags(), SourceAccounts: f.GetSourceServiceAccounts(),
		TargetTags: f.GetTargetTags(), TargetAccounts: f.GetTargetServiceAccounts(),
	}
	for _, a := range f.GetAllowed() {
		out.Traffic = append(out.Traffic, model.Traffic{Protocol: a.GetIPProtocol(), Ports: a.GetPorts()})
	}
	for _, d := range f.GetDenied() {
		out.Traffic = append(out.Traffic, model.Traffic{Protocol: d.GetIPProtocol(), Ports: d.GetPorts()})
	}
	return out
}

// observeFirewalls lists the firewall rules with the cluster's names. It searches the configured project or, if cfg has
// no nodes, the project recorded in the labels of the observed resources.
func (c *Client) observeFirewalls(ctx context.Context, cfg model.Config, have model.Observed) ([]model.Firewall, error) {
	label, certain := cfg.FirewallLabel(), true
	if len(cfg.Nodes) == 0 {
		label, certain = have.FirewallLabel(cfg.Cluster)
	}
	if label == model.NoFirewall {
		return nil, nil
	}
	project := cmp.Or(model.FromLabel.Replace(label), c.project)
	rules, err := c.ListFirewalls(ctx, project, cfg.RuleNames())
	switch denied := errors.Is(err, model.ErrPermission); {
	case denied && !certain:
		return nil, nil
	case denied && project != c.project:
		return nil, &problem.Cause{What: "the firewall rules of host project " + project + " cannot be read", Err: err,
			Next: "Grant roles/compute.securityAdmin in that project. " + model.UnmanagedAdvice}
	}
	for i, f := range rules {
		if _, of, _ := strings.Cut(f.Description, model.LineProject); cmp.Or(of, project) != c.project {
			rules[i].Description = "" // it belongs to a cluster of the same name in another project
		}
	}
	return rules, err
}

// unreachableScope returns the zone of one scope of an aggregated list, if its warning marks the zone as unreachable.
func unreachableScope(scope string, w *computepb.Warning) []string {
	if code := w.GetCode(); code != "UNREACHABLE" && code != "PARTIAL_SUCCESS" {
		return nil
	}
	return []string{model.LastSegment(scope)}
}

// unreachableZones returns the zones that a list response names as unreachable.
func unreachableZones(answer any) []string {
	list, ok := answer.(interface{ GetUnreachables() []string })
	if m, message := answer.(protoreflect.ProtoMessage); !ok || !message || !m.ProtoReflect().IsValid() {
		return nil
	}
	var out []string
	for _, scope := range list.GetUnreachables() {
		out = append(out, model.LastSegment(scope))
	}
	return out
}

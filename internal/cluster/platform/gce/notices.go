// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/compute"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/egress"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/shell"
)

// Bucket is a destination that the servers must reach.
type Bucket struct {
	Field string // the attribute that names it
	URL   string
	// Write is false for the source of a restore.
	Write bool
	// OwnCredentials is set if the servers use a credentials file instead of their service account.
	OwnCredentials bool
}

// Notices returns the warnings of a plan: buckets that the servers cannot reach, conflicting firewall rules, what the next
// apply needs from an administrator, and the checks that had to be skipped. None is an error, because a plan may run with
// read-only credentials, and a network may have a proxy. Preflight and Pending report a project that cannot be inspected.
func (p *Platform) Notices(ctx context.Context, c platform.Cluster, buckets []Bucket) []problem.Error {
	p, err := p.located(ctx, c)
	if err != nil {
		return nil
	}
	var skips skipped
	all := p.groupNotices(c)
	for _, b := range buckets {
		all = append(all, p.bucketNotices(ctx, c, b, &skips)...)
	}
	network, err := p.network(ctx, c)
	if err != nil {
		return all
	}
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return all
	}
	want := p.cfg.Want(c, network)
	all = slices.Concat(all, p.loginNotices(ctx, have.Of(c.ID), &skips), p.firewallNotices(ctx, c, network, want.Nodes, have.Of(c.ID), &skips))
	todo, _ := model.PlanFor(want, have)
	all = slices.Concat(all, want.LagNotices(have), want.TypeNotices(have.Of(c.ID)), p.cfg.KeyNotices(have.Of(c.ID)), p.permissionNotices(ctx, todo.Actions(), &skips))
	all = append(all, p.imageNotices(ctx, len(todo.Actions()) > 0)...)
	p.noteUnreadPolicies(ctx, todo.Actions(), &skips)
	p.noteUnreadQuotas(ctx, todo.Actions(), &skips)
	if err := p.jumpWorks(ctx, todo.Actions(), false); err != nil {
		all = append(all, problem.From("An apply will create no machine unless the jump host works by then", err, ""))
	}
	if label, _ := have.FirewallLabel(p.cfg.Cluster); p.cfg.UnmanagedFirewall && label != model.NoFirewall {
		var rules []string
		for _, f := range p.cfg.FirewallRules(c.ID, c.Ports, network) {
			rules = append(rules, f.Describe())
		}
		all = append(all, problem.Error{Field: "gce.manage_firewall", What: "The cluster needs firewall rules",
			Why:  "Holdfast does not create, change or delete rules, and " + network + " must allow: " + strings.Join(rules, "; "),
			Next: "Have a network administrator create these ingress rules before the apply."})
	}
	return append(all, skips.notices()...)
}

// firewallNotices warns of other rules that defeat the cluster's. Where an administrator manages the rules, it has none to defeat.
func (p *Platform) firewallNotices(ctx context.Context, c platform.Cluster, network string, planned []model.WantedNode, have model.Observed, skips *skipped) []problem.Error {
	if p.cfg.UnmanagedFirewall {
		return nil
	}
	rules, err := p.client.ListNetworkRules(ctx, model.ProjectOf(network))
	if err != nil {
		skips.failed("the network's other firewall rules", err, model.ProjectOf(network), "roles/compute.viewer")
		return nil
	}
	return p.cfg.Conflicts(c, network, have.Instances, p.futureAddresses(ctx, planned, have, skips), rules)
}

// futureAddresses returns the address of each node that has no machine yet, or else the range of its subnetwork.
func (p *Platform) futureAddresses(ctx context.Context, nodes []model.WantedNode, have model.Observed, skips *skipped) (all []string) {
	subnetworks := map[string]bool{}
	for _, n := range nodes {
		switch {
		case slices.ContainsFunc(have.Instances, func(i model.Instance) bool { return i.Name == n.Instance.Name }):
		case n.Instance.Address != "":
			all = append(all, n.Instance.Address)
		default:
			subnetworks[p.cfg.SubnetworkOf(n.Instance)] = true
		}
	}
	for _, at := range slices.Sorted(maps.Keys(subnetworks)) {
		sub, err := p.client.GetSubnetwork(ctx, at)
		skips.failed("the firewall rules for the addresses of "+at, err, model.ProjectOf(at), "roles/compute.networkViewer")
		if err == nil {
			all = append(all, sub.GetIpCidrRange())
		}
	}
	return all
}

// noteUnreadPolicies records that checkPolicies cannot read a policy that the actions depend on.
func (p *Platform) noteUnreadPolicies(ctx context.Context, actions []model.Action, skips *skipped) {
	_, err := p.policiesFor(ctx, p.cfg.Demands(actions))
	skips.failed("the organization policies, which may forbid a new machine or a replacement", err, p.cfg.Project, "roles/orgpolicy.policyViewer")
}

// noteUnreadQuotas records the quotas that Preflight and Pending cannot compare with the machines that the actions need.
func (p *Platform) noteUnreadQuotas(ctx context.Context, actions []model.Action, skips *skipped) {
	metrics := map[string][]string{} // by region
	for _, a := range actions {
		if a.Do == model.CreateInstance || a.Do == model.SetType {
			region := model.RegionOf(a.Instance.Zone)
			metrics[region] = append(metrics[region], cpuMetric(a.Instance.MachineType))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(metrics)) {
		region, err := p.client.GetRegion(ctx, name)
		if err != nil {
			skips.failed("the quotas in "+name, err, p.cfg.Project, "roles/compute.viewer")
			continue
		}
		for _, metric := range metrics[name] {
			if !slices.ContainsFunc(region.GetQuotas(), func(q *computepb.Quota) bool { return q.GetMetric() == metric }) {
				skips.add("the quota of "+strings.TrimSuffix(metric, "_CPUS")+" vCPUs in "+name, "Compute Engine's API does not report it",
					"Look it up at https://console.cloud.google.com/iam-admin/quotas.")
			}
		}
	}
}

func (p *Platform) bucketNotices(ctx context.Context, c platform.Cluster, b Bucket, skips *skipped) (all []problem.Error) {
	what := map[bool]string{true: "Backups", false: "A restore"}[b.Write]
	if strings.HasPrefix(b.URL, "gs://") && !b.OwnCredentials && p.cfg.ServiceAccount != "" && !egress.ScopesAllow(p.cfg.Scopes, b.Write) {
		all = append(all, problem.Error{Field: "gce.scopes", What: what + " will fail without a Cloud Storage scope",
			Why:  "gce.scopes does not allow the access that " + b.Field + " needs",
			Next: "Add https://www.googleapis.com/auth/devstorage.read_write, or omit gce.scopes."})
	}
	target := egress.TargetOf(b.URL)
	if target == egress.Unknown || p.cfg.External {
		return all
	}
	var subnetworks []string
	for _, n := range p.cfg.Want(c, "").Nodes {
		if !n.Client {
			subnetworks = append(subnetworks, p.cfg.SubnetworkOf(n.Instance))
		}
	}
	slices.Sort(subnetworks)
	for _, at := range slices.Compact(subnetworks) {
		sub, err := p.client.GetSubnetwork(ctx, at)
		check := "the route from " + at + " to the bucket"
		skips.failed(check, err, model.ProjectOf(at), "roles/compute.networkViewer")
		if err != nil || egress.Direct(target, sub) {
			continue
		}
		region := model.LastSegment(sub.GetRegion())
		routers, err := p.client.ListRouters(ctx, model.ProjectOf(at), region)
		skips.failed(check, err, model.ProjectOf(at), "roles/compute.networkViewer")
		if err != nil || egress.HasNAT(sub, routers) {
			continue
		}
		notice := problem.Error{Field: b.Field, What: what + " cannot reach the bucket",
			Why: "the servers in " + at + " have no external addresses and no Cloud NAT", Next: "Add Cloud NAT for the subnetwork."}
		if target == egress.GoogleAPIs {
			notice.Why += "; Private Google Access is disabled"
			notice.Next = fmt.Sprintf("Run: gcloud compute networks subnets update %s --project %s --region %s --enable-private-ip-google-access", shell.Word(sub.GetName()), shell.Word(model.ProjectOf(at)), shell.Word(region))
		}
		all = append(all, notice)
	}
	return all
}

// StandingNotices returns the part of Notices that also applies to a plan without changes.
func (p *Platform) StandingNotices(ctx context.Context, c platform.Cluster) []problem.Error {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil // Pending reports this error
	}
	want := p.cfg.Want(c, "")
	own := have.Of(c.ID)
	var skips skipped
	all := slices.Concat(p.loginNotices(ctx, own, &skips), want.LagNotices(have), want.TypeNotices(own), p.imageNotices(ctx, false))
	if len(own.Instances) > 0 {
		all = append(all, p.firewallNotices(ctx, c, own.Instances[0].Network, nil, own, &skips)...)
	}
	all = append(all, skips.notices()...)
	if len(p.cfg.InstanceGroups) == 0 {
		return all
	}
	if at, _, err := p.placed(ctx, c); err == nil {
		all = append(all, at.groupNotices(c)...)
	}
	return all
}

// groupNotices warns of servers that a load balancer does not reach. Every node must have a zone.
func (p *Platform) groupNotices(c platform.Cluster) []problem.Error {
	servers := p.cfg.Ungrouped(c)
	if len(servers) == 0 {
		return nil
	}
	return []problem.Error{{Field: "gce.instance_groups", What: "A server is outside the load balancer",
		Why:  "gce.instance_groups has no group for the zone of node " + strings.Join(servers, ", node "),
		Next: "Add an instance group in that zone, and make it a backend of the load balancer. Changing gce.zones does not move existing nodes."}}
}

// loginNotices warns of an existing cluster that admits project-wide SSH keys or disables the project's OS Login, unless the
// configuration says so.
func (p *Platform) loginNotices(ctx context.Context, have model.Observed, skips *skipped) (all []problem.Error) {
	if p.cfg.OSLogin || len(have.Instances) == 0 {
		return nil
	}
	var open []string
	for _, i := range have.Instances {
		if p.cfg.BlockProjectKeys == nil && !i.Origin.BlocksKeys && !model.MetadataIsSet(i.Metadata[model.MetaBlockKeys]) {
			open = append(open, i.Name)
		}
	}
	if len(open) > 0 {
		all = append(all, problem.Error{Field: "gce.block_project_ssh_keys", What: "Project-wide SSH keys have root access to the machines",
			Why:  "the cluster is older than the default that blocks them, so " + strings.Join(open, ", ") + " accept every key in the project's metadata",
			Next: "Check that nobody depends on such a key, and set gce.block_project_ssh_keys = true. This does not restart any machine. To keep the keys, set it to false."})
	}
	project, err := p.client.GetProject(ctx)
	skips.failed("whether the project enables OS Login", err, p.cfg.Project, "roles/compute.viewer")
	if err == nil && p.cfg.OverridesOSLogin(compute.EnablesOSLogin(project)) {
		all = append(all, problem.Error{Field: "gce.os_login", What: "The machines disable the project's OS Login",
			Why: "the project enables OS Login, but gce.os_login is not set", Next: chooseOSLogin})
	}
	return all
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"cloud.google.com/go/compute/apiv1/computepb"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/egress"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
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

// Notices returns the warnings of a plan: buckets that the servers cannot reach, and what the next apply needs from an
// administrator. None is an error, because a plan may run with read-only credentials, and a network may have a proxy.
// Preflight and Pending report the failures of the API.
func (p *Platform) Notices(ctx context.Context, c platform.Cluster, buckets []Bucket) []problem.Error {
	p, err := p.located(ctx, c)
	if err != nil {
		return nil
	}
	var all []problem.Error
	for _, b := range buckets {
		all = append(all, p.bucketNotices(ctx, c, b)...)
	}
	network, err := p.network(ctx, c)
	if err != nil {
		return all
	}
	have, err := p.client.observe(ctx, p.cfg)
	if err != nil {
		return all
	}
	all = append(all, p.loginNotices(ctx, have.of(c.ID))...)
	todo, _ := planFor(p.cfg.want(c, network), have)
	if err := p.permitted(ctx, todo.actions()); err != nil {
		all = append(all, problem.From("An apply with these credentials will be refused", err, ""))
	}
	if p.cfg.UnmanagedFirewall && !slices.ContainsFunc(have.disks, func(d disk) bool { return d.labels[labelFirewall] == noFirewall }) {
		var rules []string
		for _, f := range p.cfg.rules(c.ID, c.Ports, network) {
			rules = append(rules, f.admits())
		}
		all = append(all, problem.Error{Field: "gce.manage_firewall", What: "The cluster needs firewall rules",
			Why:  "Holdfast does not create, change or delete rules, and " + network + " must allow: " + strings.Join(rules, "; "),
			Next: "Have a network administrator create these ingress rules before the apply."})
	}
	return all
}

func (p *Platform) bucketNotices(ctx context.Context, c platform.Cluster, b Bucket) (all []problem.Error) {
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
	for _, n := range p.cfg.want(c, "").nodes {
		if !n.client {
			subnetworks = append(subnetworks, p.cfg.subnetworkOf(n.instance))
		}
	}
	slices.Sort(subnetworks)
	for _, at := range slices.Compact(subnetworks) {
		sub, err := p.client.getSubnetwork(ctx, at)
		if err != nil || egress.Direct(target, sub) {
			continue
		}
		region := last(sub.GetRegion())
		routers, err := p.client.listRouters(ctx, projectOf(at), region)
		if egress.HasNAT(sub, routers) || err != nil && !errors.Is(err, ErrPermission) {
			continue
		}
		notice := problem.Error{Field: b.Field, What: what + " cannot reach the bucket",
			Why: "the servers in " + at + " have no external addresses and no Cloud NAT", Next: "Add Cloud NAT for the subnetwork."}
		if err != nil {
			notice.What = what + " may not reach the bucket"
			notice.Why = "the servers in " + at + " have no external addresses, and checking for Cloud NAT needs compute.routers.list"
		}
		if target == egress.GoogleAPIs {
			notice.Why += "; Private Google Access is disabled"
			notice.Next = fmt.Sprintf("Run: gcloud compute networks subnets update %s --project %s --region %s --enable-private-ip-google-access", sub.GetName(), projectOf(at), region)
		}
		all = append(all, notice)
	}
	return all
}

func (c *client) listRouters(ctx context.Context, project, region string) ([]*computepb.Router, error) {
	return all(ctx, c, "routers.list", region, func(ctx context.Context) func() (*computepb.Router, error) {
		return c.routers.List(ctx, &computepb.ListRoutersRequest{Project: project, Region: region}, noRetry).Next
	})
}

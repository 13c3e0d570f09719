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

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// With Shared VPC, the network and its firewall rules belong to a host project. A destroy or an import knows only the
// cluster's project, so instances and disks record where the rules are. Other service projects create rules in the same
// host project, so a rule's description records the project of its cluster.

const (
	// labelFirewall is the host project, or noFirewall. It is absent if the rules are in the cluster's project.
	labelFirewall = "holdfast-firewall"
	noFirewall    = "none" // too short for a project ID
	lineProject   = "\nproject: "

	unmanagedAdvice = "If a network administrator manages the firewall rules, set gce.manage_firewall = false."
)

var (
	errNotAttached = errors.New("the project is not a Shared VPC service project of the network's project")
	errSharedNet   = errors.New("a Shared VPC network needs explicit subnetworks")
)

// A label cannot contain the dots and the colon of a project ID with a domain, and an ID has no underscores.
var toLabel, fromLabel = strings.NewReplacer(":", "__", ".", "_"), strings.NewReplacer("__", ":", "_", ".")

// projectOf returns the project of a path or link.
func projectOf(link string) string {
	project, _, _ := strings.Cut(strings.TrimPrefix(path(link, ""), "projects/"), "/")
	return project
}

// networkProject returns the project of the configured network, or else of the subnetworks.
func (c Config) networkProject() string {
	if network := c.network(); network != "" {
		return projectOf(network)
	}
	for _, name := range c.names() {
		if s := c.Nodes[name].Subnetwork; strings.Contains(s, "/") {
			return projectOf(path(s, c.Project))
		}
	}
	return c.Project
}

// subnetworkOf returns the path of an instance's subnetwork. In an automatic network, it has the network's name.
func (c Config) subnetworkOf(i instance) string {
	return cmp.Or(i.subnetwork, fmt.Sprintf("projects/%s/regions/%s/subnetworks/%s", c.networkProject(), regionOf(i.zone), last(c.network())))
}

// firewallLabel returns the value of labelFirewall.
func (c Config) firewallLabel() string {
	switch host := c.networkProject(); {
	case c.UnmanagedFirewall:
		return noFirewall
	case host != c.Project:
		return toLabel.Replace(host)
	}
	return ""
}

// managed returns the rules as they are created.
func (c Config) managed(rules []firewall) []firewall {
	if c.UnmanagedFirewall {
		return nil
	}
	if c.networkProject() != c.Project {
		for i := range rules {
			rules[i].description += lineProject + c.Project
		}
	}
	return rules
}

// observeFirewalls lists the firewall rules with the cluster's names. It searches the configured project or, if cfg has
// no nodes, the project recorded in the labels of the observed resources.
func (c *client) observeFirewalls(ctx context.Context, cfg Config, have observed) ([]firewall, error) {
	label, certain := cfg.firewallLabel(), true
	if len(cfg.Nodes) == 0 {
		label, certain = have.firewallLabel(cfg.Cluster)
	}
	if label == noFirewall {
		return nil, nil
	}
	project := cmp.Or(fromLabel.Replace(label), c.project)
	rules, err := c.listFirewalls(ctx, project, cfg.ruleNames())
	switch denied := errors.Is(err, ErrPermission); {
	case denied && !certain:
		return nil, nil
	case denied && project != c.project:
		return nil, &problem.Cause{What: "the firewall rules of host project " + project + " cannot be read", Err: err,
			Next: "Grant roles/compute.securityAdmin in that project. " + unmanagedAdvice}
	}
	for i, f := range rules {
		if _, of, _ := strings.Cut(f.description, lineProject); cmp.Or(of, project) != c.project {
			rules[i].description = "" // it belongs to a cluster of the same name in another project
		}
	}
	return rules, err
}

// firewallLabel returns the recorded value of labelFirewall. After a total loss, only reserved addresses hint at it.
func (o observed) firewallLabel(cluster string) (label string, certain bool) {
	for _, d := range o.disks {
		if d.stored == nil { // it has not lost its labels
			return d.labels[labelFirewall], true
		}
	}
	for _, a := range o.reservedFor(cluster) {
		return toLabel.Replace(projectOf(a.subnetwork)), false
	}
	return "", false
}

// checkShared checks a network of another project. It does not read the network: users of a Shared VPC often have access to
// single subnetworks only.
func (f *preflightRun) checkShared(host string) error {
	cfg := f.p.cfg
	what := "the network of project " + host
	if slices.ContainsFunc(cfg.names(), func(node string) bool { return cfg.Nodes[node].Subnetwork == "" }) {
		return &problem.Cause{What: what, Err: errSharedNet, Next: "Set the subnetwork of every node."}
	}
	attached, err := f.p.client.getSharedVPCHost(f.ctx)
	if err == nil && attached.GetName() != host {
		return &problem.Cause{What: what, Err: errNotAttached,
			Next: fmt.Sprintf("Have a Shared VPC administrator run: gcloud compute shared-vpc associated-projects add %s --host-project %s", cfg.Project, host)}
	}
	return advised(what, err)
}

// sharedAdvice adds the remedy to the error of reading a subnetwork.
func (f *preflightRun) sharedAdvice(what, subnetwork string, err error) error {
	if errors.Is(err, ErrPermission) && projectOf(subnetwork) != f.p.cfg.Project {
		return &problem.Cause{What: what, Err: err, Next: "Have a Shared VPC administrator grant roles/compute.networkUser on this subnetwork."}
	}
	return advised(what, err)
}

// admits describes a rule for a network administrator.
func (f firewall) admits() string {
	return fmt.Sprintf("%s %s from %s to %s", strings.Join(f.protocols, "/"), strings.Join(f.ports[:len(f.ports)/len(f.protocols)], ", "),
		strings.Join(slices.Concat(f.ranges, f.sourceTags, f.sourceAccounts), ", "), strings.Join(slices.Concat(f.targetTags, f.targetAccounts), ", "))
}

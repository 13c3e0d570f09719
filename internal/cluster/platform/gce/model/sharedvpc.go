// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// With Shared VPC, the network and its firewall rules belong to a host project. A destroy or an import knows only the
// cluster's project, so instances and disks record where the rules are. Other service projects create rules in the same
// host project, so a rule's description records the project of its cluster.

const (
	// LabelFirewall is the host project, or NoFirewall. It is absent if the rules are in the cluster's project.
	LabelFirewall = "holdfast-firewall"
	NoFirewall    = "none" // too short for a project ID
	LineProject   = "\nproject: "

	UnmanagedAdvice = "If a network administrator manages the firewall rules, set gce.manage_firewall = false."
)

// A label cannot contain the dots and the colon of a project ID with a domain, and an ID has no underscores.
var toLabel, FromLabel = strings.NewReplacer(":", "__", ".", "_"), strings.NewReplacer("__", ":", "_", ".")

// ProjectOf returns the project of a path or link.
func ProjectOf(link string) string {
	project, _, _ := strings.Cut(strings.TrimPrefix(PathOf(link, ""), "projects/"), "/")
	return project
}

// NetworkProject returns the project of the configured network, or else of the subnetworks.
func (c Config) NetworkProject() string {
	if network := c.NetworkPath(); network != "" {
		return ProjectOf(network)
	}
	for _, name := range c.NodeNames() {
		if s := c.Nodes[name].Subnetwork; strings.Contains(s, "/") {
			return ProjectOf(PathOf(s, c.Project))
		}
	}
	return c.Project
}

// SubnetworkOf returns the path of an instance's subnetwork. In an automatic network, it has the network's name.
func (c Config) SubnetworkOf(i Instance) string {
	return cmp.Or(i.Subnetwork, fmt.Sprintf("projects/%s/regions/%s/subnetworks/%s", c.NetworkProject(), RegionOf(i.Zone), LastSegment(c.NetworkPath())))
}

// FirewallLabel returns the value of LabelFirewall.
func (c Config) FirewallLabel() string {
	switch host := c.NetworkProject(); {
	case c.UnmanagedFirewall:
		return NoFirewall
	case host != c.Project:
		return toLabel.Replace(host)
	}
	return ""
}

// managed returns the firewall rules that Holdfast creates: none with UnmanagedFirewall. In a host project, their
// descriptions also record the cluster's project.
func (c Config) managed(rules []Firewall) []Firewall {
	if c.UnmanagedFirewall {
		return nil
	}
	if c.NetworkProject() != c.Project {
		for i := range rules {
			rules[i].Description += LineProject + c.Project
		}
	}
	return rules
}

// FirewallLabel returns the value of LabelFirewall on the disks. A pool's disks count last, because a pool may set another
// value than its cluster. After a total loss, it infers the value from the reserved addresses, and certain is false.
func (o Observed) FirewallLabel(cluster string) (label string, certain bool) {
	labeled := slices.DeleteFunc(slices.Clone(o.Disks), func(d Disk) bool { return d.StoredLabels != nil }) // those have lost their labels
	if own := slices.IndexFunc(labeled, func(d Disk) bool { return d.Labels[LabelPool] == "" }); own >= 0 {
		return labeled[own].Labels[LabelFirewall], true
	}
	if len(labeled) > 0 {
		return labeled[0].Labels[LabelFirewall], true
	}
	for _, a := range o.reservedFor(cluster) {
		return toLabel.Replace(ProjectOf(a.Subnetwork)), false
	}
	return "", false
}

// Describe describes a rule for a network administrator.
func (f Firewall) Describe() string {
	return fmt.Sprintf("%s %s from %s to %s", strings.Join(f.Protocols, "/"), strings.Join(f.portsPerProtocol(), ", "),
		strings.Join(slices.Concat(f.Ranges, f.SourceTags, f.SourceAccounts), ", "), strings.Join(slices.Concat(f.TargetTags, f.TargetAccounts), ", "))
}

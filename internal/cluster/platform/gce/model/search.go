// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
)

// A listing omits resources that have lost their labels, and may omit any other for a while. So the absence of a part
// counts only if the API also answers a request for its name with 404.

// Location is the zone and name of a part.
type Location struct {
	Zone, Name string
	IsDisk     bool
}

// NameFilter is a filter for all names that the cluster's instances and disks can have.
func NameFilter(cluster string) string {
	const shortest = maxInstanceName - len("-01234567") - 1 // what FitName keeps, without a trailing hyphen
	prefix := cluster + "-"
	return fmt.Sprintf("name eq %q", regexp.QuoteMeta(prefix[:min(len(prefix), shortest)])+".*")
}

// LacksNode reports whether no part of a configured node was found, or no machine at all.
func (o Observed) LacksNode(cfg Config) bool {
	return len(o.Instances) == 0 || slices.ContainsFunc(cfg.NodeNames(), func(node string) bool { return o.zoneOf(node) == "" })
}

// Expected returns the parts that should exist, judging by the other parts of their nodes and by the reserved addresses.
func (o Observed) Expected(cfg Config, exhaustive bool) []Location {
	all := map[Location]bool{}
	expect := func(node, zone string, stores int, local bool) {
		name := InstanceName(cfg.Cluster, node)
		all[Location{Zone: zone, Name: name}], all[Location{zone, name, true}] = true, true
		for i := range stores {
			all[Location{zone, DiskName(cfg.Cluster, node, SideRole), true}] = true
			if !local || exhaustive {
				all[Location{zone, DiskName(cfg.Cluster, node, DataRole(i)), true}] = true
			}
		}
	}
	seen, local, most := map[string]bool{}, map[string]bool{}, max(1, len(cfg.Stores))
	for _, i := range o.Instances {
		seen[i.Node()], local[i.Node()], most = true, i.Local(), max(most, storesOf(i.Labels))
		expect(i.Node(), i.Zone, storesOf(i.Labels), i.Local())
		for _, a := range i.Disks {
			if !a.Boot && roleSuffix.MatchString(a.Disk) {
				all[Location{i.Zone, a.Disk, true}] = true
			}
		}
	}
	for _, d := range o.Disks {
		seen[d.Node()], most = true, max(most, storesOf(d.Labels))
		expect(d.Node(), d.Zone, storesOf(d.Labels), local[d.Node()])
	}
	for _, a := range o.reservedFor(cfg.Cluster) {
		if !seen[a.Node] || exhaustive {
			expect(a.Node, a.Zone, most, false)
		}
	}
	for node, n := range cfg.Nodes {
		for _, zone := range append([]string{n.Zone}, cfg.Zones...) {
			if exhaustive && zone != "" {
				expect(node, zone, most, false)
			}
		}
	}
	return slices.Collect(maps.Keys(all))
}

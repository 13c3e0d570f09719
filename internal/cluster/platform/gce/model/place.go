// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A node without a configured zone is placed in one of Machines.Zones. The placement is not stored. A node that has
// resources stays in their zone, and the other nodes are spread deterministically on every call. Package gce does this
// at the start of each platform operation (Platform.located), so the rest of the package can assume that every node has
// a zone.

var (
	errZoneTwice = errors.New("it is listed twice")
	errRegions   = errors.New("it is in one region, but the zones are in several")
)

// placement is a node's placement. The zone is empty if the node has yet to be placed.
type placement struct {
	node, zone string
	voter      bool
}

// spread places the nodes that have no zone, voters first and then by name. Each goes to the zone with the fewest
// voters. Ties go to the zone with the fewest nodes, and then to the first one. This minimizes the number of voters per
// zone.
func spread(zones []string, seats []placement) map[string]string {
	voters, nodes := map[string]int{}, map[string]int{}
	take := func(s placement) {
		nodes[s.zone]++
		if s.voter {
			voters[s.zone]++
		}
	}
	var open []placement
	for _, s := range seats {
		if s.zone == "" {
			open = append(open, s)
		} else {
			take(s)
		}
	}
	slices.SortFunc(open, func(a, b placement) int {
		if a.voter != b.voter {
			return map[bool]int{true: -1, false: 1}[a.voter]
		}
		return strings.Compare(a.node, b.node)
	})
	out := map[string]string{}
	for _, s := range open {
		s.zone = slices.MinFunc(zones, func(a, b string) int {
			return cmp.Or(cmp.Compare(voters[a], voters[b]), cmp.Compare(nodes[a], nodes[b]))
		})
		take(s)
		out[s.node] = s.zone
	}
	return out
}

// Locate returns the zones of the nodes that have none configured. unsure lists the nodes that may exist in an
// unresponsive zone. They are assumed to be there, and are left unchanged. have must contain only this cluster's
// resources.
func (c Config) Locate(p platform.Cluster, have Observed) (zones map[string]string, unsure []string) {
	zones = map[string]string{}
	var seats []placement
	for _, n := range p.Nodes {
		s := placement{node: n.Name, zone: c.Nodes[n.Name].Zone, voter: n.Voter}
		if s.zone == "" {
			s.zone = have.zoneOf(n.Name)
			if silent := have.mayHide(c.Zones, n.Known); s.zone == "" && len(silent) > 0 {
				s.zone, unsure = silent[0], append(unsure, n.Name)
			}
			if s.zone != "" {
				zones[n.Name] = s.zone
			}
		}
		seats = append(seats, s)
	}
	for node, zone := range spread(c.Zones, seats) {
		zones[node] = zone
	}
	return zones, unsure
}

// zoneOf returns the zone of a node's machine, or else of its disks or its reservation. It returns the empty string if
// the node has no visible resources.
func (o Observed) zoneOf(node string) string {
	there := o.Node(node)
	for _, i := range there.Instances {
		return i.Zone
	}
	for _, d := range there.Disks {
		return d.Zone
	}
	return o.reservedZone(node)
}

// mayHide returns the unresponsive zones that may contain a node without visible resources. An interrupted apply can
// only have started a new node in one of the cluster's zones. But that list may have changed since, so every
// unresponsive zone counts if the cluster has or may have resources in one.
func (o Observed) mayHide(zones []string, known bool) []string {
	begun := len(o.Instances)+len(o.Disks)+len(o.Firewalls)+len(o.Reserved) > 0
	if known || begun && o.CheckComplete("") != nil {
		return o.Unresponsive
	}
	return slices.DeleteFunc(slices.Clone(o.Unresponsive), func(zone string) bool { return !slices.Contains(zones, zone) })
}

// LeavesOpen reports whether any node of p has no configured zone.
func (c Config) LeavesOpen(p platform.Cluster) bool {
	return slices.ContainsFunc(p.Nodes, func(n platform.Node) bool { return c.Nodes[n.Name].Zone == "" })
}

// checkZones validates the cluster's zones and the nodes that are to be placed in them.
func (c Config) checkZones(check func(field, value string, ok bool, err error, next string)) {
	regions := map[string]bool{}
	for i, zone := range c.Zones {
		at := fmt.Sprintf("zones[%d]", i)
		if slices.Contains(c.Zones[:i], zone) {
			check(at, zone, false, errZoneTwice, "Omit it.")
			continue
		}
		check(at, zone, ZonePattern.MatchString(zone), ErrZone, "Specify a zone, or omit it.")
		regions[RegionOf(zone)] = true
	}
	for _, name := range c.NodeNames() {
		n, at := c.Nodes[name], "node "+name+": "
		if n.Zone != "" || len(regions) < 2 {
			continue
		}
		const next = "Specify the node's zone, or zones of one region."
		if n.Address != "" {
			check(at+"address", n.Address, false, errRegions, next)
		}
		if strings.Contains(n.Subnetwork, "/") { // a bare name can exist in every region
			check(at+"subnetwork", n.Subnetwork, false, errRegions, next)
		}
	}
}

// WithZoneAdvice adds advice about the cluster's zones to an error that reports a zone without capacity.
func (c Config) WithZoneAdvice(err error) error {
	p, ok := errors.AsType[*problem.Cause](err)
	if !ok || len(c.Zones) == 0 || !errors.Is(err, ErrExhausted) {
		return err
	}
	said := *p
	said.Next += " To create this node in another zone, set the node's zone. To create no new nodes in this zone, remove it from zones."
	return &said
}

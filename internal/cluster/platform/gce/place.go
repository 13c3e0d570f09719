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

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// A node that names no zone is placed in one of the cluster's (Machines.Zones). No record says where: a node that the project
// has something of is where that is, and the others are spread anew each time, which gives the same zones until they are made.
// located does that for all that a platform is asked, so that the rest of the package finds a zone at every node.

var (
	errZoneTwice = errors.New("it is listed twice")
	errRegions   = errors.New("it is in one region, but the zones are in several")
)

// seat is a node that is in a zone, or is to be placed: then it has none yet.
type seat struct {
	node, zone string
	voter      bool
}

// spread places the nodes that have no zone, voters first and then by name: each where the fewest voters are, of those where the
// fewest nodes are, and of those in the first one. So no zone has more voters than it must.
func spread(zones []string, seats []seat) map[string]string {
	voters, nodes := map[string]int{}, map[string]int{}
	take := func(s seat) {
		nodes[s.zone]++
		if s.voter {
			voters[s.zone]++
		}
	}
	var open []seat
	for _, s := range seats {
		if s.zone == "" {
			open = append(open, s)
		} else {
			take(s)
		}
	}
	slices.SortFunc(open, func(a, b seat) int {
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

// locate returns the zones of the nodes that name none. unsure are those that may be in a zone that does not answer: they
// count as being there, and are left alone like all that is. have is the cluster's.
func (c Config) locate(p platform.Cluster, have observed) (zones map[string]string, unsure []string) {
	zones = map[string]string{}
	var seats []seat
	for _, n := range p.Nodes {
		s := seat{node: n.Name, zone: c.Nodes[n.Name].Zone, voter: n.Voter}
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

// zoneOf is where a node's machine is, or what there is without one; "" where nothing is seen of it.
func (o observed) zoneOf(node string) string {
	there := o.node(node)
	for _, i := range there.instances {
		return i.zone
	}
	for _, d := range there.disks {
		return d.zone
	}
	return o.place(node)
}

// mayHide are the zones that do not answer and may have a node of which nothing is seen. A new node was begun in one of the
// cluster's zones, if at all. But these may have been others then: where the cluster has, or may have, something in a zone that
// does not answer, any of them counts.
func (o observed) mayHide(zones []string, known bool) []string {
	begun := len(o.instances)+len(o.disks)+len(o.firewalls)+len(o.reserved) > 0
	if known || begun && o.complete("") != nil {
		return o.silent
	}
	return slices.DeleteFunc(slices.Clone(o.silent), func(zone string) bool { return !slices.Contains(zones, zone) })
}

// leavesOpen tells whether a node of p names no zone.
func (c Config) leavesOpen(p platform.Cluster) bool {
	return slices.ContainsFunc(p.Nodes, func(n platform.Node) bool { return c.Nodes[n.Name].Zone == "" })
}

// placed is the platform with a zone at every node of c, and the nodes of which that is not certain.
func (p *Platform) placed(ctx context.Context, c platform.Cluster) (at *Platform, unsure []string, err error) {
	if !p.cfg.leavesOpen(c) {
		return p, nil, nil
	}
	have, err := p.client.observe(ctx, p.cfg)
	if err != nil {
		return nil, nil, advised("the project cannot be inspected", err)
	}
	zones, unsure := p.cfg.locate(c, have.of(c.ID))
	at = &Platform{site: p.site, cfg: p.cfg, made: p.made, told: p.told}
	at.cfg.Nodes = map[string]Node{}
	for name, n := range p.cfg.Nodes {
		n.Zone = cmp.Or(n.Zone, zones[name])
		at.cfg.Nodes[name] = n
	}
	return at, unsure, at.cfg.validate() // of names that two nodes of one zone cannot have, for one
}

// Places implements platform.Placer.
func (p *Platform) Places(ctx context.Context, c platform.Cluster) (map[string]string, error) {
	if err := p.asked(c); err != nil {
		return nil, err
	}
	at, unsure, err := p.placed(ctx, c)
	if err != nil {
		return nil, err
	}
	zones := map[string]string{}
	for _, n := range c.Nodes {
		if !slices.Contains(unsure, n.Name) {
			zones[n.Name] = at.cfg.Nodes[n.Name].Zone
		}
	}
	return zones, nil
}

// checkZones finds what can be wrong with the cluster's zones, and with nodes that are to be placed in them.
func (c Config) checkZones(check func(field, value string, ok bool, err error, next string)) {
	regions := map[string]bool{}
	for i, zone := range c.Zones {
		at := fmt.Sprintf("zones[%d]", i)
		if slices.Contains(c.Zones[:i], zone) {
			check(at, zone, false, errZoneTwice, "Omit it.")
			continue
		}
		check(at, zone, zoneRE.MatchString(zone), errZone, "Specify a zone, or omit it.")
		regions[regionOf(zone)] = true
	}
	for _, name := range c.names() {
		n, at := c.Nodes[name], "node "+name+": "
		if n.Zone != "" || len(regions) < 2 {
			continue
		}
		const next = "Specify the node's zone, or zones of one region."
		if n.Address != "" {
			check(at+"address", n.Address, false, errRegions, next)
		}
		if strings.Contains(n.Subnetwork, "/") { // of a name, each region may have one
			check(at+"subnetwork", n.Subnetwork, false, errRegions, next)
		}
	}
}

// elsewhereToo adds to the error of a machine that a zone has no room for what the cluster's zones have to do with it.
func (c Config) elsewhereToo(err error) error {
	p, ok := errors.AsType[*problem.Cause](err)
	if !ok || len(c.Zones) == 0 || !errors.Is(err, ErrExhausted) {
		return err
	}
	said := *p
	said.Next += " To create this node in another zone, set the node's zone. To create no new nodes in this zone, remove it from zones."
	return &said
}

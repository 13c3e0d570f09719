// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"errors"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/lazyregexp"
)

// A deleted instance drops out of its unmanaged group. If another resource managed the members, an apply that replaces all
// machines would leave the load balancer without backends until it has finished. So the groups belong to the user, and this
// package adds each server as soon as its machine exists. It removes no member.

// Group is an unmanaged instance group of the cluster's project.
type Group struct{ Zone, Name string }

var (
	groupRE = lazyregexp.New(`^projects/([^/]+)/zones/([a-z0-9-]+)/instanceGroups/([a-z0-9-]+)$`)

	ErrGroupPath = errors.New("not the link or path of an instance group in the cluster's project")
	ErrGroupZone = errors.New("its zone has another group in the list, and a machine can be in only one load-balanced group")
)

func (c Config) parseGroup(link string) (g Group, ok bool) {
	m := groupRE.FindStringSubmatch(PathOf(link, c.Project))
	if m == nil || m[1] != c.Project {
		return Group{}, false
	}
	return Group{Zone: m[2], Name: m[3]}, true
}

func (c Config) checkGroups(check func(field, value string, ok bool, err error, next string)) {
	zones := map[string]bool{}
	for _, link := range c.InstanceGroups {
		g, ok := c.parseGroup(link)
		check("instance group", link, ok, ErrGroupPath, "Use its self_link, or zones/ZONE/instanceGroups/NAME.")
		if ok {
			check("instance group", link, !zones[g.Zone], ErrGroupZone, "List one group per zone.")
			zones[g.Zone] = true
		}
	}
}

// GroupsByZone returns the configured groups by zone.
func (c Config) GroupsByZone() map[string]Group {
	byZone := map[string]Group{}
	for _, link := range c.InstanceGroups {
		if g, ok := c.parseGroup(link); ok {
			byZone[g.Zone] = g
		}
	}
	return byZone
}

// planGroup plans to add a server to its instance group, after its machine is created or if the existing machine is not
// a member.
func planGroup(t, serial *Task, want WantedNode, have Observed) {
	members, listed := have.Members[want.Group]
	if !listed {
		return
	}
	does := func(t *Task, v Verb) bool {
		return slices.ContainsFunc(slices.Concat(t.Stages...), func(a Action) bool { return a.Do == v })
	}
	join := Action{Do: JoinGroup, Name: want.Group.Name, Instance: want.Instance}
	switch {
	case does(serial, CreateInstance):
		serial.Then(join)
	case does(t, WaitInstance), does(t, WaitDisk): // the next round decides
	case does(t, CreateInstance), !slices.Contains(members, want.Instance.Name):
		t.Then(join)
	}
}

// Ungrouped returns the servers whose zone has none of the configured instance groups, as "NODE in ZONE". It returns nil if no
// group is configured.
func (c Config) Ungrouped(cluster platform.Cluster) (servers []string) {
	groups := c.GroupsByZone()
	for _, n := range cluster.Nodes {
		if zone := c.Nodes[n.Name].Zone; len(groups) > 0 && !n.Client && groups[zone] == (Group{}) {
			servers = append(servers, n.Name+" in "+zone)
		}
	}
	return servers
}

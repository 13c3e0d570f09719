// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package manage

import (
	"context"
	"errors"
	"maps"
	"net"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Seen is the observed state of the cluster at the configured location.
type Seen struct {
	// ID is empty if no cluster exists.
	ID string
	// Dying is set if a destroy has started and not finished.
	Dying bool
	// Known is set if an agent reported its spec. Is then holds the cluster's current configuration, with nil settings
	// if no engine could be queried.
	Known    bool
	Is       spec.Cluster
	Machines map[string]platform.Machine
	Nodes    observe.Nodes

	at   platform.Platform // covers all existing nodes, including those that are no longer configured
	hold *platform.Hold
	// unopened is set for a failed creation that has never accepted clients, and so has no data to protect.
	unopened bool
}

// Look reads the cluster's current state from the machines. It changes nothing.
func (c *Cluster) Look(ctx context.Context) (*Seen, error) {
	p, err := c.Open(c.Want.Location)
	if err != nil {
		return nil, err
	}
	name, id, ok, err := p.Adopt(ctx)
	s := &Seen{ID: id, Dying: !ok && id != "", at: p}
	switch {
	case err != nil:
		return nil, err
	case id == "" || s.Dying:
		return s, nil
	case name != c.Want.Name:
		taken := plan.Taken(c.Want, name)
		taken.Next = "Use another location, or that name."
		return nil, &taken
	}
	if s.hold, err = p.Hold(ctx, id); err != nil {
		return nil, err
	}
	s.unopened = run.Unopened(ctx, p, id, s.hold)
	if s.Machines, err = p.Observe(ctx); err != nil {
		return nil, err
	}
	names := slices.Concat(c.Want.Names(), slices.Collect(maps.Keys(s.Machines)))
	slices.Sort(names)
	s.Nodes = observe.Settled(ctx, p, slices.Compact(names))
	told := s.told()
	if told == nil {
		return s, nil
	}
	if err := c.others(ctx, s, told); err != nil {
		return nil, err
	}
	if s.Is, err = plan.Describe(name, s.Machines, s.Nodes); err != nil {
		return nil, err
	}
	s.Known = true
	for name, n := range s.Is.Nodes { // an unreachable node's log store is unknown and must not cause a diff
		if _, wanted := c.Want.Nodes[name]; wanted && !n.Client && s.Nodes[name].Status.Spec == nil {
			n.LogStore = c.Want.Nodes[name].LogStore
			s.Is.Nodes[name] = n
		}
	}
	for name, n := range s.Is.Nodes { // a store that was already replaced must not cause a diff
		if wanted := c.Want.Nodes[name].ReplaceStore; !plan.HasStore(s.Nodes[name], wanted) {
			n.ReplaceStore = wanted
			s.Is.Nodes[name] = n
		}
	}
	s.Is.Location = c.place(told)
	if s.Is.Settings, err = s.Nodes.Settings(ctx, s.at); err != nil && !errors.Is(err, observe.ErrNoEngine) {
		return nil, problem.NoAnswer("read the settings: " + err.Error())
	}
	s.Is.Settings = spec.Observed(s.Is.Settings, c.Want.Settings)
	return s, nil
}

// told returns the spec of the first server whose agent has one, or nil.
func (s *Seen) told() *agentapi.Spec {
	for _, name := range s.Nodes.Names() {
		if spec := s.Nodes[name].Status.Spec; spec != nil && !spec.IsClient() {
			return spec
		}
	}
	return nil
}

// others adds the nodes that the configuration no longer lists to s. The SSH platform sees only the machines that it is
// opened with, so it is reopened with all of them.
func (c *Cluster) others(ctx context.Context, s *Seen, told *agentapi.Spec) error {
	if c.Want.Location.Machines == nil {
		return nil
	}
	place := c.place(told)
	for name, m := range c.Want.Location.Machines {
		place.Machines[name] = m
	}
	if len(place.Machines) == len(c.Want.Location.Machines) {
		return nil
	}
	var err error
	if s.at, err = c.Open(place); err != nil {
		return err
	}
	if s.Machines, err = s.at.Observe(ctx); err != nil {
		return err
	}
	s.Nodes = observe.Settled(ctx, s.at, slices.Sorted(maps.Keys(place.Machines)))
	return nil
}

// place returns the location of the nodes that a spec lists. SSH settings are not recorded, so a node that is missing
// from the configuration gets the most common user and port, and its cluster address.
func (c *Cluster) place(told *agentapi.Spec) spec.Location {
	if c.Want.Location.Machines == nil {
		return c.Want.Location
	}
	users, ports := map[string]string{}, map[string]int{}
	for name, m := range c.Want.Location.Machines {
		users[name], ports[name] = m.User, m.Port
	}
	l := spec.Location{Machines: map[string]spec.Machine{}}
	servers := slices.Clone(told.Servers)
	for _, c := range told.Clients {
		servers = append(servers, agentapi.Server{Name: c.Name, Address: c.Address})
	}
	for _, server := range servers {
		host, _, _ := net.SplitHostPort(server.Address) // validated by an agent
		m, wanted := c.Want.Location.Machines[server.Name]
		switch {
		case !wanted:
			m = spec.Machine{User: plan.MostCommon(users), Port: plan.MostCommon(ports), Address: host}
		case m.Cluster() != host:
			m.ClusterAddress = host
		}
		l.Machines[server.Name] = m
	}
	return l
}

// known returns the facts about each node that the planner needs.
func (s *Seen) known() map[string]plan.Known {
	all := map[string]plan.Known{}
	for name, n := range s.Nodes {
		was, there := s.Is.Nodes[name]
		server := there && !was.Client
		k := plan.Observed(n.Status)
		if server && !k.HoldsData() { // unreachable, but it was created and may hold data
			k.Stores = make([]platform.Directory, max(len(s.Is.Stores), 1))
		}
		k.Stalled = n.Stalled()
		all[name] = k
	}
	return all
}

// unfinished reports whether the apply that creates the cluster was interrupted.
func (s *Seen) unfinished() bool { return s.hold != nil && s.hold.Unfinished }

// holding returns the set of nodes that hold data.
func (s *Seen) holding() map[string]bool {
	all := map[string]bool{}
	for name := range s.Is.Nodes {
		all[name] = true
	}
	return all
}

// Names returns the names of all existing nodes, sorted.
func (s *Seen) Names() []string { return slices.Sorted(maps.Keys(s.Machines)) }

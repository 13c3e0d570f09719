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

// Seen is the cluster that is in the place.
type Seen struct {
	// ID is empty where there is none.
	ID string
	// Dying says that its destruction was begun.
	Dying bool
	// Known says that an agent told what the cluster should be: Is, but for the settings, which are nil where
	// no engine could be asked.
	Known    bool
	Is       spec.Cluster
	Machines map[string]platform.Machine
	Nodes    observe.Nodes

	at   platform.Platform // of all nodes that there are
	hold *platform.Hold
	// unopened is set for a failed creation that has never accepted clients, and so has no data to protect.
	unopened bool
}

// Look asks the machines what is there, and changes nothing.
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
	for name, n := range s.Is.Nodes { // what a silent node logs to is not known, and no difference
		if _, wanted := c.Want.Nodes[name]; wanted && !n.Client && s.Nodes[name].Status.Spec == nil {
			n.LogStore = c.Want.Nodes[name].LogStore
			s.Is.Nodes[name] = n
		}
	}
	for name, n := range s.Is.Nodes { // what was replaced already is no difference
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

// told is the spec of a server, nil where no agent has one.
func (s *Seen) told() *agentapi.Spec {
	for _, name := range s.Nodes.Names() {
		if spec := s.Nodes[name].Status.Spec; spec != nil && !spec.IsClient() {
			return spec
		}
	}
	return nil
}

// others looks at the servers that the configuration does not name. A platform of machines knows only those that it
// is told of.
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

// place is where the servers are that a spec names. How one is reached that the configuration does not have, nobody
// has on record: as most others are, at the address that they know it by.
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
		host, _, _ := net.SplitHostPort(server.Address) // an agent took it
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

// known is what a plan has to know of each node.
func (s *Seen) known() map[string]plan.Known {
	all := map[string]plan.Known{}
	for name, n := range s.Nodes {
		was, there := s.Is.Nodes[name]
		server := there && !was.Client
		k := plan.Observed(n.Status)
		if server && !k.HoldsData() { // it does not answer, and was made all the same
			k.Stores = make([]platform.Directory, max(len(s.Is.Stores), 1))
		}
		k.Stalled = n.Stalled()
		all[name] = k
	}
	return all
}

// unfinished reports whether the apply that creates the cluster was interrupted.
func (s *Seen) unfinished() bool { return s.hold != nil && s.hold.Unfinished }

// holding are the nodes that hold data.
func (s *Seen) holding() map[string]bool {
	all := map[string]bool{}
	for name := range s.Is.Nodes {
		all[name] = true
	}
	return all
}

// Names are those of all nodes that there are.
func (s *Seen) Names() []string { return slices.Sorted(maps.Keys(s.Machines)) }

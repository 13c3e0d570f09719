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
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Observation is the observed state of the cluster at the configured location.
type Observation struct {
	// ID is empty if no cluster exists.
	ID string
	// Destroying is set if a destroy has started and not finished.
	Destroying bool
	// Known is set if an agent reported its spec. Current then holds the cluster's current configuration, with nil
	// settings if no engine could be queried.
	Known    bool
	Current  spec.Cluster
	Machines map[string]platform.Machine
	Nodes    observe.Nodes

	at        platform.Platform // covers all existing nodes, including those that are no longer configured
	ownership *platform.Ownership
	// unopened is set for a failed creation that has never accepted clients, and so has no data to protect.
	unopened bool
}

// Observe reads the cluster's current state from the machines. It changes nothing.
func (c *Cluster) Observe(ctx context.Context) (*Observation, error) {
	p, err := c.Open(c.Want.Location)
	if err != nil {
		return nil, err
	}
	name, id, ok, err := run.Find(ctx, p, c.Want)
	s := &Observation{ID: id, Destroying: !ok && id != "", at: p}
	switch {
	case err != nil:
		return nil, err
	case id == "" || s.Destroying:
		return s, nil
	case name != c.Want.Name:
		taken := plan.LocationTaken(c.Want, name)
		taken.Next = "Use another location, or that name."
		return nil, &taken
	}
	if s.ownership, err = p.Ownership(ctx, id); err != nil {
		return nil, err
	}
	s.unopened = run.Unopened(ctx, p, id, s.ownership)
	if s.Machines, err = p.Observe(ctx); err != nil {
		return nil, err
	}
	names := slices.Concat(c.Want.Names(), slices.Collect(maps.Keys(s.Machines)))
	slices.Sort(names)
	s.Nodes = observe.Settled(ctx, p, slices.Compact(names))
	told := s.serverSpec()
	if told == nil {
		return s, nil
	}
	if err := c.observeUnlisted(ctx, s, told); err != nil {
		return nil, err
	}
	if s.Current, err = plan.Describe(name, s.Machines, s.Nodes); err != nil {
		return nil, err
	}
	s.Known = true
	for name, n := range s.Current.Nodes { // an unreachable node's own settings are unknown and must not cause a diff
		if _, wanted := c.Want.Nodes[name]; wanted && !n.Client && s.Nodes[name].Status.Spec == nil {
			n.LogStore = c.Want.Nodes[name].LogStore
			n.Locality = c.Want.Nodes[name].Locality
			s.Current.Nodes[name] = n
		}
	}
	for name, n := range s.Current.Nodes { // a store that was already replaced must not cause a diff
		if wanted := c.Want.Nodes[name].ReplaceStore; !plan.HasStore(s.Nodes[name], wanted) {
			n.ReplaceStore = wanted
			s.Current.Nodes[name] = n
		}
	}
	s.Current.Location = c.locationOf(told)
	if s.Current.Settings, err = s.Nodes.Settings(ctx, s.at); err != nil && !errors.Is(err, observe.ErrNoEngine) {
		return nil, problem.NoAnswer("read the settings: " + err.Error())
	}
	s.Current.Settings = spec.Observed(s.Current.Settings, c.Want.Settings)
	return s, nil
}

// serverSpec returns the spec of the first server whose agent has one, or nil.
func (s *Observation) serverSpec() *agentapi.Spec {
	for _, name := range s.Nodes.Names() {
		if spec := s.Nodes[name].Status.Spec; spec != nil && !spec.IsClient() {
			return spec
		}
	}
	return nil
}

// observeUnlisted adds the nodes that the configuration no longer lists to s. The SSH platform sees only the machines that it is
// opened with, so it is reopened with all of them.
func (c *Cluster) observeUnlisted(ctx context.Context, s *Observation, told *agentapi.Spec) error {
	if c.Want.Location.Machines == nil {
		return nil
	}
	place := c.locationOf(told)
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
	if p, ok := s.at.(platform.Expecter); ok { // otherwise a new machine with the node's disks would look blank
		p.Expect(s.ID)
	}
	if s.Machines, err = s.at.Observe(ctx); err != nil {
		return err
	}
	s.Nodes = observe.Settled(ctx, s.at, slices.Sorted(maps.Keys(place.Machines)))
	return nil
}

// locationOf returns the location of the nodes that a spec lists. SSH settings are not recorded, so a node that is missing
// from the configuration gets the most common user and port, and its cluster address.
func (c *Cluster) locationOf(told *agentapi.Spec) spec.Location {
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

// former returns the current configuration, in which each node that moves is contacted at its recorded cluster address. Its SSH
// address and host keys are not recorded, so the known hosts file must have the key of that address.
func (s *Observation) former(want spec.Cluster) spec.Cluster {
	old := s.Current
	old.Location.Machines = maps.Clone(old.Location.Machines)
	for _, name := range plan.Moves(old, want) {
		m := old.Location.Machines[name]
		old.Location.Machines[name] = spec.Machine{User: m.User, Port: m.Port, Address: m.Cluster()}
	}
	return old
}

// known returns the facts about each node that the planner needs.
func (s *Observation) known() map[string]plan.Known {
	all := map[string]plan.Known{}
	for name, n := range s.Nodes {
		was, there := s.Current.Nodes[name]
		server := there && !was.Client
		k := plan.Observed(n.Status)
		k.HoldsData = k.HoldsData || server // an unreachable server was created, and may hold data
		all[name] = k
	}
	return all
}

// unfinished reports whether the apply that creates the cluster was interrupted.
func (s *Observation) unfinished() bool { return s.ownership != nil && s.ownership.Unfinished }

// nodesWithData returns the set of nodes that hold data.
func (s *Observation) nodesWithData() map[string]bool {
	all := map[string]bool{}
	for name := range s.Current.Nodes {
		all[name] = true
	}
	return all
}

// Names returns the names of all existing nodes, sorted.
func (s *Observation) Names() []string { return slices.Sorted(maps.Keys(s.Machines)) }

// NodeStatus is the status of a node as its agent reports it.
type NodeStatus struct {
	Name  string `json:"name"`
	Agent string `json:"agent"` // running | unreachable
	// Engine is the engine's state. It is empty if the agent is unreachable, as are Role and Backend.
	Engine string `json:"engine"`
	// Role is leader, follower, non-voter or client. It is empty if the engine is not running.
	Role string `json:"role"`
	// Backend is the backend of the log on the node's disks.
	Backend string `json:"backend"`
	HTTP    string `json:"http"`
	// Problems are the findings about the node, one per line.
	Problems []string `json:"problems"`
}

// Status returns the status of each node, and the health of the cluster.
func (c *Cluster) Status(s *Observation) ([]NodeStatus, health.Verdict) {
	verdict := s.Nodes.Health()
	endpoints := c.Want.Endpoints(s.Machines)
	all := []NodeStatus{}
	for _, name := range s.Nodes.Names() {
		n := s.Nodes[name]
		st := NodeStatus{Name: name, Agent: "running", Engine: n.Status.Engine.State, Backend: plan.BackendOnDisk(n.Status), HTTP: endpoints[name], Problems: []string{}}
		switch {
		case !n.Reachable():
			st.Agent = "unreachable"
		case !n.EngineRunning():
		case n.Client():
			st.Role = "client"
		case verdict.Leaders[health.DefaultPartition] == name:
			st.Role = "leader"
		case s.Current.Nodes[name].Voter:
			st.Role = "follower"
		default:
			st.Role = "non-voter"
		}
		for _, f := range verdict.Of(name) {
			st.Problems = append(st.Problems, f.String())
		}
		all = append(all, st)
	}
	return all, verdict
}

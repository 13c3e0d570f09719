// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package imported reconstructs the configuration of an existing cluster or pool from its platform and agents, for an import.
package imported

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/plan"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/run"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// Config is the configuration that describes an existing cluster, reconstructed for an import.
type Config struct {
	ID string
	spec.Cluster
	log   options.RaftLogStore   // the most common log configuration
	nodes map[string]config.Node // with only the per-node overrides
	ssh   config.SSH
	gce   config.GCE
	// Unconfigured is set if only the disks were found, so that the settings are the defaults.
	Unconfigured bool
}

// Find reconstructs the configuration of the cluster on a platform. At least one agent with a spec must respond,
// unless all machines were replaced.
func Find(ctx context.Context, p platform.Platform, where spec.Location) (*Config, error) {
	name, id, ok, err := run.Find(ctx, p, spec.Cluster{})
	switch {
	case err != nil:
		return nil, err
	case !ok:
		return nil, &problem.Error{What: "There is no cluster to import", Why: where.String() + " holds no cluster", Next: "Specify the location of a cluster: " + spec.LocationForm + ". To create one there, run terraform apply."}
	}
	machines, err := p.Observe(ctx)
	if err != nil {
		return nil, err
	}
	nodes := observe.Agents(ctx, p, slices.Sorted(maps.Keys(machines)))
	f := &Config{ID: id}
	if f.Cluster, err = plan.Describe(name, machines, nodes); err != nil {
		if f = importDisks(ctx, p, where, name, id, machines); f != nil {
			return f, nil
		}
		return nil, err
	}
	f.log = plan.MostCommon(f.logs())
	f.nodes = f.objects()
	where = withClients(where, nodes)
	if p := f.checkAllServersListed(where); p != nil {
		return nil, p
	}
	if at, ok := p.(*gce.Platform); ok {
		if err := f.onCloud(ctx, at, where); err != nil {
			return nil, err
		}
	}
	f.setLocation(where)
	if f.Settings, err = nodes.Settings(ctx, p); err != nil && !errors.Is(err, observe.ErrNoEngine) {
		return nil, err
	}
	return f, nil
}

// withClients adds the client nodes that an SSH location omits. They get their cluster address, and a server's user and port.
func withClients(where spec.Location, nodes observe.Nodes) spec.Location {
	where.Machines = maps.Clone(where.Machines)
	for _, name := range nodes.Names() {
		server, overSSH := where.Machines[name]
		s := nodes[name].Status.Spec
		if !overSSH || s == nil || s.IsClient() {
			continue
		}
		for _, c := range s.Clients {
			if _, listed := where.Machines[c.Name]; !listed {
				host, _, _ := net.SplitHostPort(c.Address) // the agent has validated it
				where.Machines[c.Name] = spec.Machine{User: server.User, Port: server.Port, Address: host}
			}
		}
	}
	return where
}

// logs returns the log store configuration of each server.
func (f *Config) logs() map[string]options.RaftLogStore {
	all := map[string]options.RaftLogStore{}
	for name, n := range f.Nodes {
		if !n.Client {
			all[name] = n.LogStore
		}
	}
	return all
}

// objects returns the "nodes" attribute, with only the values that differ from the cluster's.
func (f *Config) objects() map[string]config.Node {
	all := map[string]config.Node{}
	for name, node := range f.Nodes {
		if node.Client {
			all[name] = config.Node{Server: new(false)}
			continue
		}
		o := config.Node{Voter: node.Voter, Locality: nonDefault(node.Locality, ""), RaftLogStore: config.LogStoreOf(node.LogStore, f.log), SideDisk: config.DeviceOf(node.SideDisk)}
		for i, d := range node.Stores {
			device := config.DeviceOf(d)
			if device == nil {
				continue
			}
			for len(o.Stores) < i { // pad for earlier stores without overrides
				o.Stores = append(o.Stores, config.Device{})
			}
			o.Stores = append(o.Stores, *device)
		}
		all[name] = o
	}
	return all
}

// checkAllServersListed returns an error if an SSH location omits the machine of a server. A later plan could not add a server that
// is missing from the imported state.
func (f *Config) checkAllServersListed(where spec.Location) *problem.Error {
	var names []string
	for name := range f.nodes {
		if _, ok := where.Machines[name]; !ok && where.Machines != nil {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		return nil
	}
	slices.Sort(names)
	return &problem.Error{What: "The location lists only part of the cluster",
		Why:  fmt.Sprintf("%s is a server of the cluster, but %s does not include its address", strings.Join(names, ", "), where),
		Next: "List the machines of all servers, including unreachable ones: " + spec.LocationForm + "."}
}

// setLocation sets the location. The most common user and port go into "ssh", and other values become per-node overrides.
func (f *Config) setLocation(where spec.Location) {
	f.Location = where
	if where.Machines == nil {
		return
	}
	users, ports := map[string]string{}, map[string]int{}
	for name, m := range where.Machines {
		users[name], ports[name] = m.User, m.Port
	}
	user, port := plan.MostCommon(users), plan.MostCommon(ports)
	f.ssh = config.SSH{User: &user, Port: int64(port)}
	for name, m := range where.Machines {
		n, ok := f.nodes[name]
		if !ok {
			continue // not a node of the cluster; the plan reports it
		}
		n.Address, n.ClusterAddress = &m.Address, nonDefault(m.Cluster(), m.Address)
		n.User, n.Port, n.HostKeys = nonDefault(m.User, user), nonDefault(int64(m.Port), int64(port)), m.HostKeys
		n.InstanceID = nonDefault(m.InstanceID, "")
		f.nodes[name] = n
	}
}

// nonDefault returns a pointer to value if it differs from base, and nil otherwise.
func nonDefault[T comparable](value, base T) *T {
	if value == base {
		return nil
	}
	return &value
}

// importDisks returns the cluster with default settings if it exists only on the disks of machines without a record.
// Otherwise it returns nil.
func importDisks(ctx context.Context, p platform.Platform, where spec.Location, name, id string, machines map[string]platform.Machine) *Config {
	foreign, ok := p.(platform.Foreign)
	if !ok || slices.ContainsFunc(slices.Collect(maps.Values(machines)), func(m platform.Machine) bool { return len(m.Stores) > 0 }) {
		return nil
	}
	if found, err := foreign.Recognize(ctx); err != nil || len(found) == 0 {
		return nil
	}
	c := config.New()
	c.Name, c.SSH, c.Nodes = name, &config.SSH{}, map[string]config.Node{}
	for node, m := range where.Machines {
		c.Nodes[node] = config.Node{Voter: true, Address: new(m.Cluster())}
	}
	d, err := c.Spec()
	if err != nil {
		return nil
	}
	f := &Config{ID: id, Cluster: d, log: c.RaftLogStore, Unconfigured: true}
	f.nodes = f.objects()
	f.setLocation(where)
	return f
}

// FindPool reconstructs a pool from the specs of those nodes of the cluster with that ID that belong to it.
func FindPool(ctx context.Context, p platform.Platform, where spec.Location, id, pool string, nodes observe.Nodes) (f *Config, err error) {
	maps.DeleteFunc(nodes, func(_ string, n observe.Node) bool { return spec.PoolOf(n.Status.Spec) != pool })
	if len(nodes) == 0 {
		return nil, &problem.Cause{What: "no node of the pool " + pool + " responds", Why: "no agent at that location reports the pool",
			Next: "Check the name. Over SSH, add the machines of the pool to the location."}
	}
	s := nodes[nodes.Names()[0]].Status.Spec
	delete(s.NodeMeta, platform.PoolKey)
	f = &Config{ID: id, Cluster: spec.Cluster{Name: pool, Nodes: map[string]spec.Node{}, Options: s.Options, Ports: s.Ports.Declared(s.ConsulAgent),
		HTTPHosts: s.HTTPHosts, Log: s.Log, ServerRules: s.ServerRules, TLS: s.TLS, Provision: s.Provision}}
	for name := range nodes {
		f.Nodes[name] = spec.Node{Client: true}
	}
	f.nodes = f.objects()
	if at, ok := p.(*gce.Platform); ok {
		err = f.onCloud(ctx, at, where)
	}
	f.setLocation(where.Where(func(name string) bool { return f.Nodes[name].Client }))
	return f, err
}

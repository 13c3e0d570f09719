// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// ErrNoEngine: no engine of the cluster runs whose API could be asked.
var ErrNoEngine = errors.New("no engine of the cluster is running")

// Client returns a client of the servers that run, or else of the other nodes, the leader's first, each
// reached through its own node, so that an API on loopback is no obstacle. A node is
// addressed by its name: with certificates, every node has the same address of its own.
func (ns Nodes) Client(p platform.Platform) (*api.Client, error) {
	names := ns.members()
	leader := ns.Leader()
	// The secret of its owner is good at an engine, and not where a client passes it on.
	if servers := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return ns[name].Client() }); len(servers) > 0 {
		names = servers
	}
	slices.SortStableFunc(names, func(a, b string) int { return first(b == leader) - first(a == leader) })
	var addresses []string
	own := map[string]string{} // the address on the node, by that which the client knows
	for _, name := range names {
		address := ns[name].Status.Engine.HTTPAddress
		_, port, err := net.SplitHostPort(address)
		if err != nil {
			continue
		}
		known := net.JoinHostPort(name, port)
		addresses, own[known] = append(addresses, known), address
	}
	if len(addresses) == 0 {
		return nil, ErrNoEngine
	}
	tokens := &tokens{p: p}
	return api.New(api.Config{Addresses: addresses, Host: "localhost", Authorize: tokens.add, DialContext: func(ctx context.Context, network, known string) (net.Conn, error) {
		address, ok := own[known]
		name, _, err := net.SplitHostPort(known)
		if !ok || err != nil {
			return nil, fmt.Errorf("%s belongs to no node of the cluster", known)
		}
		return p.Node(name).DialContext(ctx, network, address)
	}})
}

// members names the nodes whose engine accepts requests. They need not know a leader: a request waits for one.
func (ns Nodes) members() []string {
	verdict := ns.Health()
	return slices.DeleteFunc(ns.Names(), func(name string) bool {
		return ns[name].Client() && ns[name].Status.Engine.Leader == "" || slices.ContainsFunc(verdict.Of(name), func(f health.Finding) bool {
			return f.NotReady() && f.Kind != health.CutOff && f.Kind != health.PartitionFailed
		})
	})
}

func first(is bool) int {
	if is {
		return 1
	}
	return 0
}

// Settings are the settings that somebody set, as the leader has them.
func (ns Nodes) Settings(ctx context.Context, p platform.Platform) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, AgentTimeout)
	defer cancel()
	c, err := ns.Client(p)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	s, err := c.Settings(ctx)
	if e, ok := errors.AsType[*api.Error](err); ok && e.Status == http.StatusServiceUnavailable {
		return nil, fmt.Errorf("%w and ready: %w", ErrNoEngine, err) // a plan must still be able to start the other engines
	}
	if err != nil {
		return nil, err
	}
	set := map[string]string{}
	for _, name := range s.Set {
		set[name] = s.Settings[name]
	}
	return set, nil
}

// Linearizable reads through a majority of each partition and says why it could
// not.
func (ns Nodes) Linearizable(ctx context.Context, p platform.Platform) error {
	if closed := ns.AwaitingSetup(); len(closed) > 0 { // they refuse to read keys
		_, err := closed.Setup(ctx, p)
		return err
	}
	c, err := ns.Client(p)
	if err != nil {
		return err
	}
	defer c.Close()
	for _, name := range ns.Partitions() {
		read := api.Read{Consistency: api.Consistent}
		if name != DefaultPartition {
			read.Partition = name
		}
		if _, err = c.GetValue(ctx, "holdfast/ready", read); err != nil && !errors.Is(err, api.ErrNotFound) {
			return fmt.Errorf("partition %s: %w", name, err)
		}
	}
	return nil
}

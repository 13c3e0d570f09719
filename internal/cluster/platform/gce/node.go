// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package gce

import (
	"context"
	"errors"
	"net"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform/gce/model"
)

// Node implements platform.Platform. The communicator looks up the machine on first use, unless it is already known.
func (p *Platform) Node(name string) platform.Communicator { return communicator{p, name} }

// lookupInterval is the minimum interval between lookups of missing machines. Callers that wait for a node poll frequently.
const lookupInterval = 5 * time.Second

// communicator connects to one node.
type communicator struct {
	p    *Platform
	name string
}

// resolve returns the SSH platform's communicator for the node, looking up its machine if necessary.
func (c communicator) resolve(ctx context.Context) (platform.Communicator, error) {
	if way := c.p.knownCommunicator(c.name); way != nil {
		return way, nil
	}
	c.p.lookupMu.Lock()
	defer c.p.lookupMu.Unlock()
	if way := c.p.knownCommunicator(c.name); way != nil {
		return way, nil
	}
	if time.Since(c.p.lastLookup) < lookupInterval {
		return nil, platform.NodeError{Node: c.name, Err: errNotReachable}
	}
	if _, err := c.p.lookUpMachines(ctx); err != nil {
		return nil, platform.NodeError{Node: c.name, Err: err}
	}
	c.p.lastLookup = time.Now()
	if way := c.p.knownCommunicator(c.name); way != nil {
		return way, nil
	}
	return nil, platform.NodeError{Node: c.name, Err: errNotReachable}
}

// knownCommunicator returns the communicator of a node, or nil if its machine is not known.
func (p *Platform) knownCommunicator(node string) platform.Communicator {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.mu.wayConfig[node]; !ok || p.mu.way == nil {
		return nil
	}
	return p.mu.way.Node(node)
}

// lookUpMachines refreshes the addresses and host keys of the cluster's machines, and returns the result of reach.
func (p *Platform) lookUpMachines(ctx context.Context) (model.Connected, error) {
	have, err := p.client.Observe(ctx, p.cfg)
	if err != nil {
		return nil, err
	}
	id, err := model.ClusterID(p.cfg.Cluster, have)
	if err != nil {
		return nil, err
	}
	have = have.Of(id)
	keys, err := p.hostKeys(ctx, have.Instances, false)
	if err != nil {
		return nil, err
	}
	return p.reach(have.Instances, keys)
}

// Agent implements platform.Communicator.
func (c communicator) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(func(ctx context.Context) (net.Conn, error) {
		way, err := c.resolve(ctx)
		if err != nil {
			return nil, err
		}
		agent, ok := way.(agentDialer)
		if !ok {
			return nil, platform.NodeError{Node: c.name, Err: errNotReachable}
		}
		return agent.DialAgent(ctx)
	})
}

// Reserve implements platform.Reserver. It does not look up an unknown machine.
func (c communicator) Reserve(ctx context.Context) (release func()) {
	return platform.Reserve(ctx, c.p.knownCommunicator(c.name))
}

// agentDialer is a communicator that connects to the agent's socket.
type agentDialer interface {
	DialAgent(context.Context) (net.Conn, error)
}

var errNotReachable = errors.New("its machine is not running, or has not published its host keys yet")

// DialContext implements platform.Communicator.
func (c communicator) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	way, err := c.resolve(ctx)
	if err != nil {
		return nil, err
	}
	return way.DialContext(ctx, network, address)
}

// ReadBinary implements platform.BinaryReader.
func (c communicator) ReadBinary(ctx context.Context) ([]byte, error) {
	way, err := c.resolve(ctx)
	if err != nil {
		return nil, err
	}
	reader, ok := way.(platform.BinaryReader)
	if !ok {
		return nil, errNotReachable
	}
	return reader.ReadBinary(ctx)
}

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
)

// Node implements platform.Platform. The communicator looks up the machine on first use, unless it is already known.
func (p *Platform) Node(name string) platform.Communicator { return communicator{p, name} }

// lookMemory is the minimum interval between lookups of missing machines. Callers that wait for a node poll frequently.
const lookMemory = 5 * time.Second

// communicator connects to one node.
type communicator struct {
	p    *Platform
	name string
}

// way returns the SSH platform's communicator for the node, looking up its machine if necessary.
func (c communicator) way(ctx context.Context) (platform.Communicator, error) {
	if way := c.p.wayTo(c.name); way != nil {
		return way, nil
	}
	c.p.looking.Lock()
	defer c.p.looking.Unlock()
	if way := c.p.wayTo(c.name); way != nil {
		return way, nil
	}
	if time.Since(c.p.looked) < lookMemory {
		return nil, nodeError{c.name, errNoWay}
	}
	if err := c.p.look(ctx); err != nil {
		return nil, nodeError{c.name, err}
	}
	c.p.looked = time.Now()
	if way := c.p.wayTo(c.name); way != nil {
		return way, nil
	}
	return nil, nodeError{c.name, errNoWay}
}

// wayTo returns the communicator of a node, or nil if its machine is not known.
func (p *Platform) wayTo(node string) platform.Communicator {
	p.mu.Lock()
	defer p.mu.Unlock()
	if _, ok := p.mu.wayConfig[node]; !ok || p.mu.way == nil {
		return nil
	}
	return p.mu.way.Node(node)
}

// look refreshes the addresses and host keys of the cluster's machines.
func (p *Platform) look(ctx context.Context) error {
	have, err := p.client.observe(ctx, p.cfg)
	if err != nil {
		return err
	}
	id, err := whose(p.cfg.Cluster, have)
	if err != nil {
		return err
	}
	have = have.of(id)
	keys, err := p.hostKeys(ctx, have.instances, false)
	if err != nil {
		return err
	}
	_, err = p.reach(have.instances, keys)
	return err
}

// Agent implements platform.Communicator.
func (c communicator) Agent() *agentapi.Client {
	return agentapi.NewClientWithDialer(func(ctx context.Context) (net.Conn, error) {
		way, err := c.way(ctx)
		if err != nil {
			return nil, err
		}
		agent, ok := way.(agentDialer)
		if !ok {
			return nil, nodeError{c.name, errNoWay}
		}
		return agent.DialAgent(ctx)
	})
}

// agentDialer is a communicator that connects to the agent's socket.
type agentDialer interface {
	DialAgent(context.Context) (net.Conn, error)
}

var errNoWay = errors.New("its machine is not running, or has not published its host keys yet")

// DialContext implements platform.Communicator.
func (c communicator) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	way, err := c.way(ctx)
	if err != nil {
		return nil, err
	}
	return way.DialContext(ctx, network, address)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"
	"context"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Register writes a node, and what the registration says of its service and checks, into the catalog, all of it or nothing.
// It returns once that is durable on a majority. What is there already takes no step of an index, and wakes nobody.
// Any node may be asked, in whose datacenter it is done.
func (n *Node) Register(ctx context.Context, r api.CatalogRegistration) error {
	r.Datacenter = n.cfg.datacenter()
	cmd, err := kv.Register(&r)
	if err != nil {
		return err
	}
	return catalog.Apply(ctx, n.partitions[0], cmd)
}

// Deregister removes a service with its checks, a check, or a whole node with its services, checks and sessions. What is not
// there is no error.
func (n *Node) Deregister(ctx context.Context, d api.CatalogDeregistration) error {
	cmd, err := kv.Deregister(&d)
	if err != nil {
		return err
	}
	return catalog.Apply(ctx, n.partitions[0], cmd)
}

// NodeHealth is a node of the catalog with its own checks, and those of its services.
type NodeHealth struct {
	api.Node
	Checks []api.HealthCheck
}

// NodesHealth are all nodes of the catalog, as this node has applied them.
func (n *Node) NodesHealth() []NodeHealth {
	c := n.partitions[0].State().Catalog()
	var all []NodeHealth
	for _, one := range c.Nodes() {
		all = append(all, NodeHealth{one, c.ChecksOf(one.Node)})
	}
	return all
}

func (cfg *Config) datacenter() string { return strings.ToLower(cmp.Or(cfg.Datacenter, "dc1")) }

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Register atomically writes a node, with the registration's service and checks, to the catalog of this node's datacenter.
// It works on any server, and returns once the change is durable on a majority. Unchanged data advances no index and wakes
// no blocking query.
func (n *Node) Register(ctx context.Context, r api.CatalogRegistration) error {
	r.Datacenter = n.cfg.datacenter()
	return catalog.Register(ctx, n.partitions[0], &r)
}

// Deregister removes a service with its checks, a check, or a node with its services, checks and sessions. Removing
// something that does not exist is not an error.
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

// NodesHealth returns all nodes of the catalog from the local state.
func (n *Node) NodesHealth() []NodeHealth {
	c := n.partitions[0].State().Catalog()
	var all []NodeHealth
	for _, one := range c.Nodes() {
		all = append(all, NodeHealth{one, c.ChecksOf(one.Node)})
	}
	return all
}

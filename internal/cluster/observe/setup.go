// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package observe

import (
	"context"
	"maps"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

// AwaitingSetup returns the servers that accept no clients until the cluster's restore and ACL setup are complete.
func (ns Nodes) AwaitingSetup() Nodes {
	closed := maps.Clone(ns)
	maps.DeleteFunc(closed, func(_ string, n Node) bool {
		return n.Status.Engine.Stores == nil || !n.Status.Engine.Stores.SetupPending
	})
	return closed
}

// BootstrapOpen reports whether the cluster is known to allow ACL bootstrap. settings are those that it has.
func (ns Nodes) BootstrapOpen(ctx context.Context, p platform.Platform, settings map[string]string) bool {
	if settings["acl.enabled"] != "true" || ns.Leader() == "" {
		return false
	}
	setup, err := ns.Setup(ctx, p)
	return err == nil && setup.ACLBootstrapOpen
}

// Setup returns the state of the cluster's setup as the leader has it.
func (ns Nodes) Setup(ctx context.Context, p platform.Platform) (api.Setup, error) {
	ctx, cancel := context.WithTimeout(ctx, AgentTimeout)
	defer cancel()
	c, err := ns.Client(p)
	if err != nil {
		return api.Setup{}, err
	}
	defer c.Close()
	return c.Setup(ctx)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/clientnode"
)

// StartClient starts a client node. It uses the node's identity, its addresses, Gossip and Security from cfg, and ignores
// stores, servers and logs. Gossip must name a server, or set AwaitJoin. Cluster and ClusterID may be empty: any server reports
// them. The node keeps its services and the members that it knows in dir, unless that is empty.
//
// It returns when its listeners are open, whether or not a server has responded.
func StartClient(cfg Config, dir string) (*Client, error) {
	cfg.setDefaults()
	if cfg.Node == "" {
		return nil, refuse("Node", "", "set the node name")
	}
	if cfg.Gossip == nil || len(cfg.Gossip.Join) == 0 && cfg.Gossip.Lookup == nil && !cfg.Gossip.AwaitJoin {
		return nil, refuse("Gossip.Join", "", "specify a server of the cluster")
	}
	if err := cmp.Or(cfg.validateListeners(), cfg.validateGossip(), cfg.validateDefinitions()); err != nil {
		return nil, err
	}
	return clientnode.Start(clientnode.Options{
		Options: cfg.frontend(), Cluster: cfg.Cluster, ConfigHash: cfg.ConfigHash, Dir: dir, OwnerToken: cfg.OwnerToken,
		RunningConfig: cfg.RunningConfig, Definitions: cfg.Definitions, Scripts: cfg.ScriptChecks,
	})
}

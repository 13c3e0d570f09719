// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"errors"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
)

// Earlier releases named the servers of a complete retry_join n1, n2 and so on, regardless of node_name. A server keeps
// its node_name unless its store, its certificate or its cluster has such a name.

// errListed means that the cluster knows a server by its place in retry_join.
var errListed = errors.New("the cluster names its servers by their addresses")

// chooseName returns the configuration under node_name, unless the server already has another name.
func chooseName(c *config.Config) *config.Config {
	if c.OwnName == "" {
		return c
	}
	if id, err := store.Read(c.Stores[0].Path); err == nil && id.Node == c.Node {
		return c
	}
	own := c.WithOwnName()
	if checkCerts(own) != nil && checkCerts(c) == nil {
		return c
	}
	return own
}

func checkCerts(c *config.Config) error {
	_, err := openCerts(c, hclog.NewNullLogger())
	return err
}

// useListName makes a server without a store start from the static list after all.
func useListName(c *config.Config, cfg *node.Config, log hclog.Logger) {
	log.Warn("node_name is not used: the cluster knows this server by its place in retry_join", "name", c.Node)
	cfg.ClusterID, cfg.Node, cfg.NodeID, cfg.Servers, cfg.ConfigHash = c.Cluster.ID, c.Node, c.NodeID, serversOf(c), c.Hash()
	cfg.FindServers, cfg.Gossip.Lookup = false, nil
}

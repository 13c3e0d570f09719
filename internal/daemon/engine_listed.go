// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

var errListWhilePending = errors.New("the list of servers cannot be reloaded before this server has joined a cluster: restart it instead")

// identifyListed is identify for a node that does not discover its servers. If a new server's cluster ID was derived from
// the server list, the server adopts the cluster ID of the listed servers, because they may have derived theirs from an
// earlier list. It is pending for as long as their configuration contradicts its own.
func identifyListed(ctx context.Context, c *engineconfig.Config, cfg *node.Config, log hclog.Logger) (pending bool, err error) {
	if !c.DerivedID || len(c.Servers) < 2 {
		return false, nil
	}
	var stored []store.Identity
	for _, s := range c.Stores {
		id, err := readIdentity(s.Path)
		if err == nil {
			stored = append(stored, id)
		} else if !errors.Is(err, store.ErrNoIdentity) {
			return false, nil //nolint:nilerr // node.Start reports it
		}
	}
	if len(stored) > 0 {
		return false, checkStored(ctx, c, cfg, stored)
	}
	id, wait := node.ListedClusterID(ctx, *cfg)
	if wait != "" {
		cfg.ListedWait = wait
		return true, nil
	}
	adoptID(c, id, log)
	cfg.ClusterID, cfg.NodeID, cfg.ConfigHash = id, c.NodeID, c.Hash()
	return false, ctx.Err()
}

// adoptID sets the cluster ID to the one that the listed servers use.
func adoptID(c *engineconfig.Config, id string, log hclog.Logger) {
	if id == c.Cluster.ID {
		return
	}
	log.Info("adopted the cluster ID of the listed servers", "id", id)
	setClusterID(c, id)
}

// checkStored explains why existing stores cannot join the listed servers.
func checkStored(ctx context.Context, c *engineconfig.Config, cfg *node.Config, stored []store.Identity) error {
	for _, id := range stored {
		if id.Node != c.Node && c.Numbered() {
			return fmt.Errorf("%w: it belongs to the server %s, but retry_join numbers its servers in address order, and calls this one %s. If the list has changed, give every server its previous name, as in %s=%s",
				store.ErrForeign, id.Node, c.Node, id.Node, c.ServerAddress())
		}
		if len(id.Bootstrapped) > 0 || id.ServerID != "" {
			return nil
		}
	}
	if id, wait := node.ListedClusterID(ctx, *cfg); wait == "" && id != cfg.ClusterID {
		return fmt.Errorf("%w: it was created for the cluster with id %s and has never been a member, but the listed servers have the id %s. Move the directories of this server's stores aside, such as %s, and start it again",
			store.ErrForeign, cfg.ClusterID, id, c.Stores[0].Path)
	}
	return nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"syscall"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
)

// listedRetry is the time between two attempts to learn the cluster's ID.
const listedRetry = 500 * time.Millisecond

// identifyListed creates the missing stores of a node that does not discover its servers. If a new server's cluster ID was
// derived from the server list, the server first adopts the cluster ID of the listed servers, because they may have derived
// theirs from an earlier list. The function waiting is called if the adoption has to wait for an operator.
func identifyListed(ctx context.Context, c *config.Config, cfg *node.Config, signals <-chan os.Signal, waiting func(), log hclog.Logger) error {
	if !c.DerivedID || len(c.Servers) < 2 {
		return initStores(c, log)
	}
	var stored []store.Identity
	for _, s := range c.Stores {
		id, err := store.Read(s.Path)
		if err == nil {
			stored = append(stored, id)
		} else if !errors.Is(err, store.ErrNoIdentity) {
			return initStores(c, log) // node.Start reports the error
		}
	}
	var err error
	if len(stored) > 0 {
		err = checkStored(ctx, c, cfg, stored)
	} else {
		err = adoptID(ctx, c, cfg, signals, waiting, log)
	}
	if err != nil {
		return err
	}
	return initStores(c, log)
}

// adoptID sets the cluster ID to the one that the listed servers use. It waits for as long as their configuration
// contradicts this node's.
func adoptID(ctx context.Context, c *config.Config, cfg *node.Config, signals <-chan os.Signal, waiting func(), log hclog.Logger) error {
	for logged := ""; ; {
		id, wait := node.ListedClusterID(ctx, *cfg)
		if wait == "" {
			if id != c.Cluster.ID {
				log.Info("adopted the cluster ID of the listed servers", "id", id)
				if c.NodeID == config.NodeID(c.Cluster.ID, c.Node) {
					c.NodeID = config.NodeID(id, c.Node)
				}
				c.Cluster.ID = id
				cfg.ClusterID, cfg.NodeID, cfg.ConfigHash = id, c.NodeID, c.Hash()
			}
			return ctx.Err()
		}
		if logged == "" {
			waiting()
		}
		if wait != logged {
			log.Warn("this server has not joined a cluster yet", "because", wait)
			logged = wait
		}
		select {
		case <-time.After(listedRetry):
		case sig := <-signals:
			if sig != syscall.SIGHUP {
				return errStopped
			}
			log.Warn("reload: the configuration is not reloaded before this server has joined a cluster; restart it instead")
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// checkStored explains why existing stores cannot join the listed servers.
func checkStored(ctx context.Context, c *config.Config, cfg *node.Config, stored []store.Identity) error {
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

// If retry_join listed all servers, earlier releases named them n1, n2 and so on, regardless of node_name. Now a server
// keeps its node_name unless its store, its certificate or its cluster already uses such a numbered name.

// errListed means that the cluster names a server after its position in retry_join.
var errListed = errors.New("the cluster names its servers by their addresses")

// chooseName returns the configuration in which the server is named by node_name, unless the server already has another
// name.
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

// useListName makes a server without a store start from the static server list, under the name from that list instead of its
// node_name.
func useListName(c *config.Config, cfg *node.Config, log hclog.Logger) {
	log.Warn("node_name is not used: the cluster knows this server by its place in retry_join", "name", c.Node)
	cfg.ClusterID, cfg.Node, cfg.NodeID, cfg.Servers, cfg.ConfigHash = c.Cluster.ID, c.Node, c.NodeID, serversOf(c), c.Hash()
	cfg.FindServers, cfg.Gossip.Lookup = false, nil
}

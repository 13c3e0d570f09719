// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/daemon/autojoin"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// lookup returns a function that resolves retry_join entries to addresses. It logs the entries that cannot be resolved.
func lookup(entries []string, port int, log hclog.Logger) func(context.Context) []string {
	finder := autojoin.NewFinder(entries, port)
	return func(ctx context.Context) []string {
		found, err := finder.Addresses(ctx)
		if err != nil && ctx.Err() == nil {
			log.Warn("some addresses of other nodes could not be resolved", "error", err)
		}
		return found
	}
}

// errStopped is returned if a node is signaled to stop before it has started.
var errStopped = errors.New("stopped before the start was complete")

// identify completes cfg from the stores of a server, and creates those that are missing. It reports whether the server
// has yet to find its cluster.
func identify(ctx context.Context, c *engineconfig.Config, cfg *node.Config, log hclog.Logger) (pending bool, err error) {
	if c.Finds != nil {
		pending, err = identifyDiscovered(c, cfg, log)
	} else {
		pending, err = identifyListed(ctx, c, cfg, log)
	}
	if err != nil {
		return false, err
	}
	if cfg.LocateServers && !pending && lacksCluster(c) { // a pending server checks when it has found its cluster
		if err := node.CheckName(ctx, *cfg); err != nil {
			return false, err
		}
	}
	own := *cfg
	if pending {
		own.ClusterID = ""
	}
	if err := assignStores(&own); err != nil {
		return false, err
	}
	if c.Finds != nil && !pending {
		return false, nil // an empty directory of a member may be a disk that is not mounted
	}
	made, spec := *c, *c.Spec // copied, because a reload compares the files with the unmodified c
	made.Spec, spec.Cluster.ID = &spec, own.ClusterID
	return pending, initStores(&made, log)
}

// lacksCluster reports whether the node is a server whose first store is missing, or belongs to no cluster.
func lacksCluster(c *engineconfig.Config) bool {
	if len(c.Stores) == 0 {
		return false
	}
	_, err := readIdentity(c.Stores[0].Path)
	return errors.Is(err, store.ErrNoIdentity)
}

// identifyDiscovered is identify for a server that does not list all other servers. If its store has a cluster, it
// bootstraps no other, and takes the saved addresses of the others as hints.
func identifyDiscovered(c *engineconfig.Config, cfg *node.Config, log hclog.Logger) (pending bool, err error) {
	cfg.FindServers, cfg.Gossip.Lookup = true, lookup(c.Finds.Join, c.Ports.Server, log)
	cfg.BootstrapExpect = c.Finds.Expect
	path := c.Stores[0].Path
	id, err := readIdentity(path)
	switch {
	case errors.Is(err, store.ErrNoIdentity) && c.StoreIDs[path] == "":
		return true, nil
	case err != nil:
		return false, err
	}
	saved, err := node.SavedServers(path)
	if err != nil {
		return false, err
	}
	cfg.Joins = saved.Joins
	cfg.ClusterID, cfg.NodeID = id.ClusterID, id.NodeID
	cfg.Servers = append(slices.DeleteFunc(saved.Servers, func(s node.Server) bool { return s.Name == c.Node }), cfg.Servers...)
	return false, nil
}

// listen starts a server that has yet to find its cluster. One that finds it immediately is returned as a member.
func listen(ctx context.Context, c, listed *engineconfig.Config, cfg node.Config) (runningNode, error) {
	expect := 0
	if c.Finds != nil {
		expect = c.Finds.Expect
	}
	pending, err := node.Listen(cfg, expect)
	if err != nil {
		return nil, err
	}
	select {
	case <-pending.Found():
		return enter(ctx, c, listed, pending, cfg.Logger)
	default:
		return pending, nil
	}
}

// enter starts a pending server in the cluster that it has found. listed is the configuration before chooseName. After an
// error, the server is shut down.
func enter(ctx context.Context, c, listed *engineconfig.Config, pending *node.Pending, log hclog.Logger) (*node.Node, error) {
	founding := pending.Founding()
	if c != listed && slices.ContainsFunc(founding.Servers, func(s node.Server) bool {
		return s.Name != c.Node && s.Address == c.ServerAddress() && s.Name == listed.Node
	}) {
		stopping, cancel := context.WithTimeout(ctx, shutdownTimeout)
		defer cancel()
		return nil, cmp.Or(pending.Shutdown(stopping), errListed)
	}
	if c.Finds == nil {
		adoptID(c, founding.ClusterID, log)
	}
	return pending.Start(ctx, c.NodeID)
}

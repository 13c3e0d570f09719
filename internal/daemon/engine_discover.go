// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/store"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/autojoin"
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

// errStopped is returned if a node is signaled to stop before it has joined or bootstrapped a cluster.
var errStopped = errors.New("stopped before the cluster was bootstrapped")

// findServers completes the configuration of a server that does not list all other servers. A server with a store
// already knows its cluster, and ignores bootstrap_expect. A new server blocks here until it takes part in a bootstrap
// or finds a cluster to join. listed is the configuration before chooseName.
func findServers(ctx context.Context, c, listed *config.Config, cfg *node.Config, signals <-chan os.Signal, log hclog.Logger) error {
	cfg.FindServers, cfg.Gossip.Lookup = true, lookup(c.Finds.Join, c.Ports.Server, log)
	path := c.Stores[0].Path
	switch id, err := store.Read(path); {
	case err == nil:
		saved, err := node.SavedServers(path)
		if err != nil {
			return err
		}
		cfg.Joins = saved.Joins
		cfg.ClusterID, cfg.NodeID = id.ClusterID, id.NodeID
		cfg.Servers = append(slices.DeleteFunc(saved.Servers, func(s node.Server) bool { return s.Name == c.Node }), cfg.Servers...)
		return nil
	case !errors.Is(err, store.ErrNoIdentity):
		return err
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		for {
			select {
			case sig := <-signals:
				if sig != syscall.SIGHUP {
					cancel(errStopped)
				}
			case <-ctx.Done():
				return
			}
		}
	}()
	founding, err := node.Gather(ctx, *cfg, c.Finds.Expect, cfg.Gossip.Lookup)
	if err != nil {
		if cause := context.Cause(ctx); cause != nil {
			err = cause
		}
		return err
	}
	if c != listed && slices.ContainsFunc(founding.Servers, func(s node.Server) bool {
		return s.Name != c.Node && s.Address == c.ServerAddress() && s.Name == listed.Node
	}) {
		return errListed
	}
	cfg.ClusterID, cfg.Servers, cfg.Joins = founding.ClusterID, founding.Servers, founding.Joins
	made, spec := *c, *c.Spec // copied, because a reload compares the files with the unmodified c
	made.Spec, spec.Cluster.ID = &spec, founding.ClusterID
	if err := initStores(&made, log); err != nil {
		return err
	}
	if err := node.SaveServers(path, node.KnownServers{Servers: founding.Servers, Joins: founding.Joins}); err != nil {
		return fmt.Errorf("saving the server list: %w", err)
	}
	return nil
}

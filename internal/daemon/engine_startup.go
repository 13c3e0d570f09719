// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"strconv"
	"syscall"
	"uuid"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/engineconfig"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/datadir"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/sockerr"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// defaultServerPort is used for a server address without a port.
const defaultServerPort = 8300

func startNode(ctx context.Context, c *engineconfig.Config, cfg node.Config) (runningNode, error) {
	if c.Client == nil {
		return node.Start(ctx, cfg)
	}
	cfg.Gossip.AwaitJoin, cfg.Gossip.Entries = c.Client.AwaitJoin, c.Client.Join
	cfg.AdvertiseAddress = c.Client.Advertise
	_, port, _ := net.SplitHostPort(c.Client.Advertise) // validated
	cfg.ServerPort, _ = strconv.Atoi(port)              // likewise
	if cfg.Gossip.Lookup == nil {
		cfg.Gossip.Lookup = lookup(c.Client.Join, defaultServerPort, cfg.Logger)
	}
	if cfg.Security != nil {
		cfg.ClusterID = "" // the certificates authenticate the cluster, and its servers supply the ID
	}
	return node.StartClient(cfg, c.Client.Dir)
}

// keepID replaces derived IDs with those recorded in the stores. The cluster's differs if a server has changed its address
// since the stores were created, and the node's if it was derived in a second cluster that the server has left.
func keepID(c *engineconfig.Config) {
	if !c.DerivedID && hasAgent(c) {
		return
	}
	for _, s := range c.Stores {
		id, err := readIdentity(s.Path)
		if err != nil || id.Cluster != c.Cluster.Name || id.Node != c.Node {
			continue // node.Start reports the problem
		}
		if c.DerivedID {
			setClusterID(c, id.ClusterID)
		}
		if c.NodeID == engineconfig.NodeID(id.ClusterID, c.Node) {
			c.NodeID = id.NodeID
		}
		return
	}
}

// setClusterID replaces the cluster ID, and a node ID that was derived from it.
func setClusterID(c *engineconfig.Config, id string) {
	if c.NodeID == engineconfig.NodeID(c.Cluster.ID, c.Node) {
		c.NodeID = engineconfig.NodeID(id, c.Node)
	}
	c.Cluster.ID = id
}

// unrelatedEntries returns a function that reports whether a new store may be created next to an entry of dir.
func unrelatedEntries(dir string) func(name string) bool {
	return func(name string) bool { return datadir.IsUnrelated(dir, name) }
}

// readIdentity is store.Read, but treats a store that belongs to no cluster yet like an empty directory.
func readIdentity(path string) (store.Identity, error) {
	id, err := store.ReadBeside(path, unrelatedEntries(path))
	if err == nil && id.ClusterID == "" {
		return store.Identity{}, fmt.Errorf("%s: %w", path, store.ErrNoIdentity)
	}
	return id, err
}

// initStores initializes each empty store that has no configured ID, and creates the side disk's directory. Stores with
// an ID are skipped: the agent assigns IDs, and under an agent an empty directory means that the disk is not mounted.
func initStores(c *engineconfig.Config, log hclog.Logger) error {
	if c.SideDisk != nil && len(c.StoreIDs) == 0 {
		if err := os.MkdirAll(c.SideDisk.Path, 0o700); err != nil {
			return err
		}
	}
	for _, s := range c.Stores {
		if c.StoreIDs[s.Path] != "" {
			continue
		}
		_, err := store.ReadBeside(s.Path, unrelatedEntries(s.Path))
		if !errors.Is(err, store.ErrNoIdentity) {
			continue // node.Start validates an existing store
		}
		id := store.Identity{Cluster: c.Cluster.Name, ClusterID: c.Cluster.ID, Node: c.Node, NodeID: c.NodeID, StoreID: uuid.NewV4().String(), Defaults: consulChecksVersion}
		if err := store.CreateBeside(s.Path, id, unrelatedEntries(s.Path)); err != nil {
			return err
		}
		log.Info("created a store", "path", s.Path, "id", id.StoreID)
	}
	return nil
}

// assignStores gives the identity of cfg to each store that belongs to no cluster yet.
func assignStores(cfg *node.Config) error {
	for _, s := range cfg.Stores {
		if id, err := store.Read(s.Path); err != nil || id.ClusterID != "" {
			continue // node.Start validates it
		}
		if err := store.Assign(s.Path, store.Identity{Cluster: cfg.Cluster, ClusterID: cfg.ClusterID, Node: cfg.Node, NodeID: cfg.NodeID}); err != nil {
			return err
		}
	}
	return nil
}

// cannotStart wraps a startup error with the remedy for its cause. Only a node with a host agent can be repaired by an apply.
func cannotStart(err error, withAgent bool) error {
	e := &problem.Cause{What: "the engine cannot start", Why: err.Error(), Next: "Fix the cause and restart the engine; no data was lost."}
	addr := "the address"
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Addr != nil {
		addr = op.Addr.String()
	}
	switch {
	case errors.Is(err, sockerr.AddrInUse):
		_, port, _ := net.SplitHostPort(addr)
		e.Next = fmt.Sprintf("Another process is listening on %s: find it with `%s` and stop it, or change ports or bind_addr.", addr, listenerCommand(port))
	case errors.Is(err, sockerr.AddrNotAvailable):
		e.Next = addr + " is not an address of this machine: change bind_addr or addresses."
	case errors.Is(err, syscall.EACCES), errors.Is(err, sockerr.Forbidden):
		e.Next = "Grant this user permission to use it, or use another path or port."
	case errors.Is(err, store.ErrLocked):
		e.Next = "Stop the engine that has the store open; two engines on one store would corrupt it."
	case errors.Is(err, node.ErrOrder):
		e.Next = "Specify all stores of the node, in their original order. A server that loses its log could lose acknowledged writes."
	case errors.Is(err, node.ErrCopy):
		e.Next = "Run only one of the two, and keep both directories: either may have writes that the cluster needs. " +
			"If this is the original, stop the other server and start this one again. Nothing was changed."
	case errors.Is(err, node.ErrNameInUse):
		e.Next = "The servers have changed their addresses. Give each its current name in retry_join, as in n1=ADDRESS, " +
			"and this one the name that no running server has. Nothing was changed."
	case errors.Is(err, store.ErrForeign):
		e.Next = "Specify an empty directory, or this node's own. Nothing was changed. Do not delete a store: its cluster may need it for a quorum."
	case errors.Is(err, failover.ErrFull):
		e.Next = "Free up space on that disk. No data was lost."
	case errors.Is(err, failover.ErrHung):
		e.Next = "Check that disk. No data was lost: restart the engine when the disk responds."
	case errors.Is(err, failover.ErrSideUnknown), errors.Is(err, failover.ErrSideMissing):
		e.Next = "Follow the instructions in the message: acknowledged writes may exist only on the side disk. " +
			"As a last resort, `holdfast snapshot salvage` saves what is intact."
	case errors.Is(err, vfs.ErrOlderStore):
		e.Next = "Keep this store, and follow the instructions in the message."
	case errors.Is(err, node.ErrLogDamaged), errors.Is(err, failover.ErrDamaged), errors.Is(err, store.ErrCorrupt):
		replace := "run holdfast operator reset-server here"
		if withAgent {
			replace = "set replace_store to this store in the cluster's configuration and apply, or " + replace
		}
		e.Next = "If the other servers have a leader, they have the data: " + replace + ". Otherwise keep this store, which may be the last copy, and start them. " +
			"If no other server has the data, save what is intact with `holdfast snapshot salvage`, and restore that file or a backup into a new cluster."
	case errors.Is(err, store.ErrNoIdentity) && !withAgent:
		e.Next = "Mount the disk of the store. If it is lost, start the engine with an empty directory: the server joins as a new member."
	case errors.Is(err, store.ErrNoIdentity):
		e.Next = "Mount the disk of the store. If it is lost, apply the cluster again: the store is recreated, and the server joins as a new member."
	}
	return e
}

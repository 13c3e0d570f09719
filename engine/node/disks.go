// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// storeOptions connects the node's stores to its configuration and to its handling of failed disks.
func (n *Node) storeOptions() stores.Options {
	cfg := &n.cfg
	return stores.Options{
		Cluster: cfg.Cluster, ClusterID: cfg.ClusterID, Node: cfg.Node, NodeID: cfg.NodeID, Stores: cfg.Stores, Failover: cfg.Failover, LogStore: cfg.RaftLogStore,
		ConvertLog: cfg.ConvertLog, MaxSyncDefault: cfg.MaxSyncDefault, OpenTimeout: cfg.OpenTimeout, Disks: cfg.Disks, Fatal: n.diskFailed, Logger: n.log,
		Endure: n.endures,
	}
}

// endures gathers the facts for the exit rule. It reports whether the server keeps running during a stall of one of its logs.
func (n *Node) endures(ctx context.Context, log failover.Stall) bool {
	if !n.up.Load() { // it serves no clients yet, and Start fails instead
		return false
	}
	stall := health.Stall{
		Setting:      n.activeSettings(n.partitions[0].Replica).Value(settings.MaxSyncExit),
		Bridged:      log.Bridged,
		Damaged:      log.Damaged,
		NeedsRestart: log.NeedsRestart,
	}
	if stall.DependsOnOthers() {
		stall.Others = n.others(ctx, log)
	}
	return !stall.Exits()
}

// others returns whether the other servers can serve without this one. They have only just recovered if they could not within
// the log's MaxSync.
func (n *Node) others(ctx context.Context, log failover.Stall) health.Others {
	if !n.dispensable(ctx, log.Bridged) {
		n.needed.Store(new(time.Now()))
		return health.OthersNeedIt
	}
	if needed := n.needed.Load(); needed != nil && time.Since(*needed) < log.MaxSync {
		return health.OthersJustRecovered
	}
	return health.OthersServe
}

// dispensable surveys the other voters, and reports whether they keep a healthy quorum without this server.
func (n *Node) dispensable(ctx context.Context, bridged bool) bool {
	self, voters := n.Stores(), map[string][]string{}
	var others []string
	for _, p := range n.partitions {
		config, err := p.Configuration()
		if err != nil {
			return false
		}
		for _, s := range config.Servers {
			if !s.Voter {
				continue
			}
			voters[p.Name()] = append(voters[p.Name()], s.Node)
			if s.Node != self.Node && !slices.Contains(others, s.Node) {
				others = append(others, s.Node)
			}
		}
	}
	return health.Dispensable(&self, bridged, voters, n.newSurveyor().Reports(ctx, others))
}

// fatalResignTimeout is how long a node that fails because of its disk tries to transfer leadership.
const fatalResignTimeout = 500 * time.Millisecond

// diskFailed stops the node while a call hangs in the kernel, which keeps the process and its sockets alive for as long as
// the disk hangs. It closes every socket, so that peers and clients move to other nodes, and only then reports the failure,
// which makes the caller exit. If the log is on its side disk, transferring leadership first saves an election.
//
// A node that is still starting has no clients: Start fails with the error.
func (n *Node) diskFailed(err error) {
	if !n.up.Load() {
		n.front.Sever()
		n.front.Fail(err)
		return
	}
	n.log.Error("the node is shutting down: its disk accepts no writes", "error", err)
	ctx, cancel := context.WithTimeout(context.Background(), fatalResignTimeout)
	defer cancel()
	n.recordExit(err)
	var wg sync.WaitGroup
	wg.Go(func() { n.timeline.Announce(ctx) }) // the disk cannot store the reason
	for _, p := range n.partitions {
		wg.Go(func() { p.Resign(ctx) })
	}
	wg.Wait()
	n.front.Sever()
	for _, p := range n.partitions {
		p.Sever()
	}
	n.front.Fail(err)
}

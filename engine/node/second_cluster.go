// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/damage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/divergence"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/statehash"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// claims returns what the Locator needs to know for claims on servers.
func (n *Node) claims() bootstrap.Claims {
	first := n.partitions[0]
	return bootstrap.Claims{
		Leads: func(node string) bool {
			config, err := first.Configuration()
			listed := slices.ContainsFunc(config.Servers, func(s api.RaftServer) bool { return s.Node == node })
			removed := slices.ContainsFunc(first.members.Others(), func(s Server) bool { return s.Name == node && s.Removed != 0 })
			return err == nil && (listed || removed) && first.LeaderInfo().Ready
		},
		Keys:    n.gossipKeys,
		Lineage: first.members.Lineage,
	}
}

// gossipKeys returns the keyring, or the configured key until that is loaded.
func (n *Node) gossipKeys() [][]byte {
	if n.cfg.Gossip == nil || len(n.cfg.Gossip.Key) == 0 {
		return nil
	}
	if pool := n.Gossip(); pool != nil {
		if keys := pool.LocalKeys(); len(keys) > 0 {
			return keys
		}
	}
	return [][]byte{n.cfg.Gossip.Key}
}

// yieldToClaim stops a cluster whose only server is a member of another one. The server restarts to rejoin that one if no
// client has written anything, and is quarantined otherwise.
func (n *Node) yieldToClaim(locator *bootstrap.Locator) {
	if !n.servesAlone() {
		return
	}
	first := n.partitions[0].Raft().Recorded() // raft's configuration keeps the address of the bootstrap
	if len(first) != 1 {
		return
	}
	found, verdict := locator.FindClaim(n.front.Draining(), string(first[0].Address))
	if verdict.Evidence == belonging.None {
		if verdict.ClusterID != "" {
			n.doubtedClaim.Store(&doubtedClaim{verdict, time.Now()})
		}
		return
	}
	if !n.servesAlone() {
		return
	}
	claim := divergence.Claim{ClusterID: found.ClusterID, Leader: found.Leader.Name, Address: found.Leader.Address, Servers: map[string]string{}}
	for _, s := range found.Servers {
		claim.Servers[s.Name] = s.Address
	}
	err := n.abandonFor(claim)
	if err == nil {
		n.timeline.RecordSecondCluster(n.cfg.ClusterID)
		n.front.RestartInOtherCluster(claim.ClusterID, "it is a member of that one, and no client has written to the second one that it has started")
		return
	}
	if n.front.Draining().Err() != nil { // the next start is claimed again
		return
	}
	claim.Obstacle = err.Error()
	for _, p := range n.partitions {
		p.hashes.Yield(claim)
	}
}

// abandonFor halts all partitions and records that the next start rejoins the claimant, unless that could lose something.
func (n *Node) abandonFor(claim divergence.Claim) error {
	if !n.cfg.mayChangeCluster() {
		return errors.New("its configuration assigns its stores to this cluster")
	}
	if err := n.checkUnwritten(); err != nil { // a quarantine should not wait for raft to stop
		return err
	}
	for _, p := range n.partitions {
		p.Quarantine(contract.SecondClusterReason)
	}
	for _, p := range n.partitions {
		if err := p.Wait(p.Halt()); err != nil {
			return err
		}
	}
	if err := n.checkUnwritten(); err != nil { // every acknowledged write is applied now, and no other can follow
		return err
	}
	return n.partitions[0].hashes.RecordRejoin(claim)
}

// mayChangeCluster reports whether the server can discover another cluster, and has no host agent that decides for it.
func (c *Config) mayChangeCluster() bool { return c.Gossip != nil && c.Stores[0].ID == "" }

// checkUnwritten returns an error if a client has written to a partition.
func (n *Node) checkUnwritten() error {
	members := n.front.GossipMembers()
	own := bootstrap.Origins{
		Configured: n.access.OnlyConfigured,
		Registers: func(node string) bool {
			monitored := catalog.HasAgent(n.partitions[0].State().Catalog(), node)
			return monitored || slices.ContainsFunc(members, func(m gossip.Member) bool { return m.Name == node })
		},
	}
	for _, p := range n.partitions {
		written, err := bootstrap.Written(n.front.Draining(), p.State(), own)
		if err != nil {
			return err
		}
		if written != "" {
			return fmt.Errorf("a client has written to partition %s: %s", p.Name(), written)
		}
	}
	return nil
}

// followClaim completes what abandonFor has recorded. It returns the configuration of the server in the cluster that has claimed it,
// or cfg if none ever has.
func followClaim(cfg Config) (Config, error) {
	if !cfg.mayChangeCluster() || !cfg.FindServers && len(cfg.Servers) > 1 {
		return cfg, nil
	}
	next := cfg
	done := make(chan error, 1) // buffered: the caller may be gone
	go func() { done <- next.enterClaimant() }()
	select {
	case err := <-done:
		return next, err
	case <-time.After(cfg.OpenTimeout):
		return cfg, fmt.Errorf("%w: one of the disks of %s does not respond", failover.ErrHung, cfg.paths())
	}
}

// enterClaimant does the work of followClaim, and blocks while a disk hangs.
func (c *Config) enterClaimant() error {
	path := c.Stores[0].Path
	if claim := statehash.PendingRejoin(filepath.Join(path, "raft", PartitionName(0))); claim != nil {
		if err := setSecondClusterAside(*c, claim); err != nil {
			return fmt.Errorf("setting the log of a second cluster aside: %w. The next start continues", err)
		}
	}
	known, err := SavedServers(path)
	if err != nil || !known.Claimed {
		return nil //nolint:nilerr // a server that discovers the others reports the error when it loads the file
	}
	id, err := store.Read(path)
	if err != nil {
		return err
	}
	isSelf := func(s Server) bool { return s.Name == c.Node }
	self := c.Servers[slices.IndexFunc(c.Servers, isSelf)]
	c.Servers = append(slices.DeleteFunc(known.Servers, isSelf), self)
	c.ClusterID, c.NodeID = id.ClusterID, id.NodeID
	c.FindServers, c.Joins = true, known.Joins
	return nil
}

// setSecondClusterAside gives the stores of a stopped server to the cluster that has claimed it. It deletes nothing.
func setSecondClusterAside(cfg Config, claim *divergence.Claim) error {
	known := bootstrap.KnownServers{Joins: true, Claimed: true}
	for _, name := range slices.Sorted(maps.Keys(claim.Servers)) {
		known.Servers = append(known.Servers, Server{Name: name, Address: claim.Servers[name], Voter: true})
	}
	aside := "second-cluster-" + damage.Stamp(time.Now())
	n := &Node{cfg: cfg, log: cfg.Logger}
	err := stores.Transfer(n.storeOptions(), claim.ClusterID, aside, func() error { return bootstrap.SaveServers(cfg.Stores[0].Path, known) })
	if err == nil {
		n.log.Warn("set the unused log of a second cluster aside: this server rejoins its former cluster", "cluster_id", claim.ClusterID, "kept_in", filepath.Join(cfg.Stores[0].Path, aside))
	}
	return err
}

// servesAlone reports whether this is the only server of every partition, and has applied all their logs.
func (n *Node) servesAlone() bool {
	return !slices.ContainsFunc(n.partitions, func(p *partition) bool {
		config, err := p.Configuration()
		return err != nil || len(config.Servers) != 1 || p.Ready() != nil || !p.LeaderInfo().Ready
	})
}

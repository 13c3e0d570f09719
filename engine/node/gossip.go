// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"net"
	"slices"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
)

// Gossip is how a node takes part in the gossip of its cluster.
type Gossip struct {
	// Join are addresses, host:port, that are asked for the cluster beside those of its servers.
	Join []string
	// Lookup, where it is set, finds more of them: by names of DNS, by labels of a cloud. It is asked again and again, and returns with ctx.
	Lookup func(ctx context.Context) []string
	// JoinEvery is the longest time between two attempts: 30 s.
	JoinEvery time.Duration
	// Key encrypts what nodes say to each other once more: 16, 24 or 32 bytes, the same on all. Nil: the connections' TLS does.
	Key []byte
	// RejoinAfterLeave has a node that left go back to the members that it remembers when it starts again.
	RejoinAfterLeave bool
	// ReconnectTimeout is for how long a node that failed is remembered: 72 h.
	ReconnectTimeout time.Duration
	// Probe is how often a node looks whether another one is there: 1 s.
	Probe time.Duration
}

func (g *Gossip) validate() error {
	if g == nil {
		return nil
	}
	switch len(g.Key) {
	case 0, 16, 24, 32:
	default:
		return refuse("Gossip.Key", "…", "use 16, 24 or 32 bytes")
	}
	for _, address := range g.Join {
		if _, _, err := net.SplitHostPort(address); err != nil {
			return refuse("Gossip.Join", address, "use host:port")
		}
	}
	return nil
}

// addresses are all that may know the cluster.
func (g *Gossip) addresses(ctx context.Context) []string {
	all := slices.Clone(g.Join)
	if g.Lookup != nil {
		all = append(all, g.Lookup(ctx)...)
	}
	return all
}

// pool is what a gossip is made of, whoever takes part in it.
func (g *Gossip) pool(cfg *Config, m *peernet.Mux, tags map[string]string, services *checks.Agent, dir string, seeds func() []gossip.Seed) *gossip.Pool {
	return gossip.Start(gossip.Config{
		Services: func(yield func(string, []string) bool) {
			if tags["role"] == "consul" && !yield("consul", nil) { // as the leader registers it
				return
			}
			all, _ := services.Services()
			for _, s := range all {
				if !yield(s.Service, s.Tags) {
					return
				}
			}
		},
		Node: cfg.Node, Address: cfg.AdvertiseAddress, Tags: tags, Key: g.Key, Dir: dir, Rejoin: g.RejoinAfterLeave,
		JoinEvery: g.JoinEvery, ReconnectTimeout: g.ReconnectTimeout, Probe: g.Probe, Logger: cfg.Logger.Named("gossip"),
		Dial: func(ctx context.Context, name, address string) (net.Conn, error) {
			return m.Dial(ctx, peernet.Peer{ID: name, Addr: address}, peernet.Route{Kind: peernet.KindGossip, Partition: ""})
		},
		Seeds: func(ctx context.Context) []gossip.Seed {
			all := seeds()
			for _, address := range g.addresses(ctx) {
				all = append(all, gossip.Seed{Address: address})
			}
			return all
		},
	})
}

// startGossip has the node take part in the gossip, where it is to.
func (n *Node) startGossip() {
	g := n.cfg.Gossip
	if g == nil {
		return
	}
	_, port, _ := net.SplitHostPort(n.cfg.AdvertiseAddress) // validate has seen it
	tags := map[string]string{                              // Consul's
		"role": "consul", "dc": n.cfg.Datacenter, "id": n.cfg.NodeID, "build": n.cfg.Version, "port": port, "raft_vsn": "3", "vsn": "2",
	}
	pool := g.pool(&n.cfg, n.mux, tags, n.services, n.cfg.Stores[0].Path, func() (seeds []gossip.Seed) {
		for _, s := range n.partitions[0].members.Others() {
			seeds = append(seeds, gossip.Seed{Name: s.Name, Address: s.Address})
		}
		return seeds
	})
	n.mux.Handle(peernet.Route{Kind: peernet.KindGossip, Partition: ""}, n.cfg.Node, func(conn net.Conn, _ string) { pool.Take(conn) })
	n.gossip.Store(pool)
}

// Gossip implements httpapi.Gossiper.
func (n *Node) Gossip() *gossip.Pool { return n.gossip.Load() }

// gossiped are the members that the node has heard of; none without gossip.
func (n *Node) gossiped() []gossip.Member {
	if pool := n.gossip.Load(); pool != nil {
		return pool.Members()
	}
	return nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package bootstrap finds the servers of a cluster whose configuration does not list them all: before the first start
// with a Gatherer, and afterwards from raft's configuration and gossip. It keeps them in ServersFile. A Locator finds
// servers that have changed their addresses.
package bootstrap

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/belonging"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/lineage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/uuids"
)

// Before its first start, a server whose configuration does not list all others contacts the addresses that it has, and
// those that it learns. If it finds a cluster, it joins or waits, as belonging.Decide says. Otherwise the expected number of
// servers bootstrap one (quorum.Gather) and derive its ID. Until then, its stores belong to no cluster.
//
// Request and response are each an announcement, framed like a hello, on a connection of kind peernet.KindDiscovery.

// An announcement describes a server, and its cluster if it has one.
type announcement struct {
	quorum.Founder

	Cluster   string            `json:"cluster"` // its name
	ClusterID string            `json:"cluster_id,omitempty"`
	Servers   []contract.Server `json:"servers,omitempty"` // of the cluster
	Known     []string          `json:"known,omitempty"`   // addresses of other servers without a cluster

	Datacenter string `json:"datacenter,omitempty"`
	// Configured is the retry_join of a server that has a cluster. It is sent only to one that has none.
	Configured []string `json:"configured,omitempty"`

	NodeID  string `json:"node_id,omitempty"`
	StoreID string `json:"store_id,omitempty"` // as in Options
	Version string `json:"version,omitempty"`
	// Release is sent by a server that has a cluster. The previous release omits it.
	Release build.Release `json:"release,omitempty"`
	// Invites asks a server without a cluster to join that of the sender.
	Invites bool `json:"invites,omitempty"`

	// Challenge asks the leader of another cluster whether the sender is its member. Claims is the response, and Proofs has
	// its signature with each gossip key (claim.go).
	Challenge string   `json:"challenge,omitempty"`
	Claims    bool     `json:"claims,omitempty"`
	Proofs    [][]byte `json:"proofs,omitempty"`
	// Lineage comes with a challenge and its response. It tells two clusters apart that have derived the same ID.
	Lineage *lineage.ID `json:"lineage,omitempty"`

	// keyErr stands for the response of a server with which no common gossip key was proved.
	keyErr error
}

// responseAt returns the announcement as the response of the server at an address.
func (a *announcement) responseAt(address string) belonging.Response {
	return belonging.Response{
		Server: contract.Server{Name: a.Name, Address: address}, Cluster: a.Cluster, ClusterID: a.ClusterID, Datacenter: a.Datacenter,
		Servers: a.Servers, Known: a.Configured, Founder: a.Expect > 1,
	}
}

// discoveryRoute is the route of announcements.
var discoveryRoute = peernet.Route{Kind: peernet.KindDiscovery}

// A Founding is the cluster that a server bootstraps or joins.
type Founding struct {
	ClusterID string
	Servers   []contract.Server // including this one, sorted by name
	Joins     bool              // the cluster exists, and does not include this server yet
}

const (
	gatherInterval = 250 * time.Millisecond
	// refusedInterval is the pause between two rounds while the server may not join a cluster that it has found.
	refusedInterval = time.Second
	// bootstrapVoteTime is how long a server keeps its promise to bootstrap with a set of servers while one of them does
	// not respond, or announces another set.
	bootstrapVoteTime = 30 * time.Second
	// listenTime is how long a server with bootstrap_expect waits for a call from an existing cluster before it counts
	// servers without that setting.
	listenTime = maxSearchPause + 3*time.Second
	// clusterCallTTL is how long such a call shows that the cluster exists. It spans several searches of a Locator.
	clusterCallTTL = 4 * maxSearchPause
	// maxAddresses limits the number of addresses that are contacted.
	maxAddresses = 256
)

// Options describe the server that looks for its cluster.
type Options struct {
	Cluster, Datacenter, Node, NodeID, Version, AdvertiseAddress string
	Logger                                                       hclog.Logger
	// Authenticates, if set, reports whether other nodes need a certificate or the gossip key. It must not block.
	Authenticates func() bool
	// Configured, if set, returns the addresses in the retry_join of a server that has a cluster. It must not block.
	Configured func() []string
	// StoreID is the ID of the server's first store. It is empty unless that store belongs to a cluster.
	StoreID string
}

// node describes the server, with the addresses in its retry_join.
func (o *Options) node(configured []string) *belonging.Node {
	return &belonging.Node{
		Self: contract.Server{Name: o.Node, Address: o.AdvertiseAddress}, Cluster: o.Cluster, Datacenter: o.Datacenter,
		Configured: configured, Authenticated: o.Authenticates != nil && o.Authenticates(),
	}
}

// A Gatherer finds the cluster of a server that has none. It is safe for concurrent use.
type Gatherer struct {
	cfg *Options
	mux *peernet.Mux

	mu struct {
		sync.Mutex
		self    announcement
		known   map[string]bool      // addresses of other servers without a cluster
		callers map[string]time.Time // when a server last contacted this one, by address
		// kept has the addresses that are contacted in every round. The value is true for those from Join and from invitations,
		// and false for the servers that this one has promised to bootstrap with.
		kept      map[string]bool
		responses []announcement // of the last round
		why       string         // the server is still waiting

		clusterCalled time.Time // when a server that has a cluster of this name last contacted this one
	}
}

// NewGatherer makes mux respond to other servers that are looking for a cluster. expect is the number of servers that
// bootstrap one, or 0 to only join a cluster or the bootstrap of another server.
func NewGatherer(mux *peernet.Mux, cfg Options, expect int) *Gatherer {
	nonce := make([]byte, 8)
	_, _ = rand.Read(nonce) // it never fails
	g := &Gatherer{cfg: &cfg, mux: mux}
	g.mu.self = announcement{
		Founder: quorum.Founder{Name: cfg.Node, Address: cfg.AdvertiseAddress, Word: hex.EncodeToString(nonce), Expect: expect, Assists: true},
		Cluster: cfg.Cluster, Datacenter: cfg.Datacenter, NodeID: cfg.NodeID, Version: cfg.Version,
	}
	g.mu.callers = map[string]time.Time{}
	g.mu.kept = map[string]bool{}
	g.mu.why = "it is looking for other servers"
	mux.SetClusterID("")
	mux.Handle(discoveryRoute, cfg.Node, func(conn net.Conn, _ string) { go respond(conn, g.handle) })
	return g
}

// Join checks that a server of this cluster's name and datacenter responds at an address, and contacts it in every round from then on.
func (g *Gatherer) Join(ctx context.Context, address string) error {
	var a announcement
	if err := g.mux.Exchange(ctx, peernet.Peer{Addr: address}, discoveryRoute, g.announce(), &a); err != nil {
		return err
	}
	if why := g.refuses(address, &a); why != "" {
		return errors.New(why)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.mu.kept) >= maxAddresses {
		return fmt.Errorf("this server already contacts %d addresses", maxAddresses)
	}
	g.mu.kept[address] = true
	return nil
}

// refuses returns why this server never joins the one at an address, or the empty string.
func (g *Gatherer) refuses(address string, a *announcement) string {
	return g.cfg.node(nil).Refuses(new(a.responseAt(address)))
}

// Progress returns the other servers that responded in the last round, and what this one is waiting for.
func (g *Gatherer) Progress() (others []contract.Member, why string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for i := range g.mu.responses {
		a := &g.mu.responses[i]
		others = append(others, contract.Member{Node: a.Name, NodeID: a.NodeID, Address: a.Address, Version: a.Version, Alive: true})
	}
	return others, g.mu.why
}

// callerTTL is how long the address of a server that contacted this one is remembered.
const callerTTL = 10 * time.Second

// handle responds to an announcement and remembers its sender: this server's address may be the only one that the others
// know. A sender that has a cluster must invite this server, because it may only be looking for a member that had this address.
func (g *Gatherer) handle(asked *announcement) announcement {
	acceptable := g.refuses(asked.Address, asked) == ""
	g.mu.Lock()
	if len(g.mu.callers) < maxAddresses && asked.Address != "" && asked.ClusterID == "" {
		g.mu.callers[asked.Address] = time.Now()
	}
	if len(g.mu.kept) < maxAddresses && asked.Invites && acceptable {
		g.mu.kept[asked.Address] = true
	}
	if asked.ClusterID != "" && acceptable {
		g.mu.clusterCalled = time.Now()
	}
	g.mu.Unlock()
	return g.announce()
}

// decide calls quorum.Gather. Servers without Expect do not count while the cluster may exist: they may be waiting to join it
// through a member that has lost its disk. began is when this server started to listen.
func (g *Gatherer) decide(self quorum.Founder, others []quorum.Founder, began time.Time) (set []string, step quorum.Step, why string) {
	g.mu.Lock()
	called := g.mu.clusterCalled
	g.mu.Unlock()
	exists := time.Since(called) < clusterCallTTL
	if exists || self.Expect > 0 && time.Since(began) < listenTime {
		self.Assists = false
		others = slices.Clone(others)
		for i := range others {
			others[i].Assists = false
		}
	}
	set, step, why = quorum.Gather(self, others)
	if exists && step == quorum.Wait {
		why += "; a cluster of this name has contacted this server, so only servers with bootstrap_expect count: add its servers to retry_join"
	}
	return set, step, why
}

func (g *Gatherer) announce() announcement {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := g.mu.self
	out.Known = slices.Sorted(maps.Keys(g.mu.known))
	return out
}

// report records what the server is waiting for, and logs a change.
func (g *Gatherer) report(why string) {
	g.mu.Lock()
	changed := why != g.mu.why
	g.mu.why = why
	g.mu.Unlock()
	if changed {
		g.cfg.Logger.Info("this server has not joined a cluster yet", "because", why)
	}
}

// Run returns the cluster, or the error of ctx. join is called in each round for addresses to contact. The Mux must be serving.
func (g *Gatherer) Run(ctx context.Context, join func(context.Context) []string) (Founding, error) {
	tick := time.NewTicker(gatherInterval)
	defer tick.Stop()
	began := time.Now()
	complete := began // when all servers of the set last responded with it
	for {
		configured := join(ctx)
		found := g.round(ctx, configured)
		member, obstacle := g.findCluster(ctx, configured, found)
		if member != nil {
			return g.joinExisting(member), ctx.Err()
		}
		if obstacle != "" { // it must not bootstrap beside a cluster that may be its own
			g.report(obstacle)
			if !retry.Sleep(ctx, refusedInterval) {
				return Founding{}, ctx.Err()
			}
			continue
		}
		var others []quorum.Founder
		for _, a := range found.servers {
			others = append(others, a.Founder)
		}
		self := g.announce()
		set, step, why := g.decide(self.Founder, others, began)
		if missing(set, others, self.Name) == 0 {
			complete = time.Now()
		}
		g.mu.Lock()
		g.mu.self.Set = set
		switch {
		case step == quorum.Promise:
			g.mu.self.Promised = true
			for _, f := range others { // one that bootstraps first stops calling
				if !g.mu.kept[f.Address] {
					g.mu.kept[f.Address] = false
				}
			}
		case self.Promised && time.Since(complete) > bootstrapVoteTime:
			g.mu.self.Promised, g.mu.self.Set = false, nil
		}
		g.mu.Unlock()
		if step == quorum.Bootstrap {
			return g.bootstrap(set, append(others, self.Founder)), nil
		}
		if step == quorum.Promise {
			continue // the others may have promised already
		}
		g.report(strings.Join(append([]string{why}, found.foreign...), "; "))
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Founding{}, ctx.Err()
		}
	}
}

// missing counts the servers of a set that did not respond with that set.
func missing(set []string, others []quorum.Founder, self string) (n int) {
	for _, key := range set {
		name, nonce, _ := strings.Cut(key, "/")
		if name != self && !slices.ContainsFunc(others, func(f quorum.Founder) bool { return f.Name == name && f.Word == nonce && slices.Equal(f.Set, set) }) {
			n++
		}
	}
	return n
}

// joinExisting joins an existing cluster. A slow founder is already in its list, and bootstraps the log with the others.
func (g *Gatherer) joinExisting(a *announcement) Founding {
	self := contract.Server{Name: g.cfg.Node, Address: g.cfg.AdvertiseAddress, Voter: true}
	f := Founding{ClusterID: a.ClusterID, Servers: slices.Clone(a.Servers), Joins: !slices.Contains(a.Servers, self)}
	f.Servers = sorted(append(slices.DeleteFunc(f.Servers, func(s contract.Server) bool { return s.Name == self.Name }), self))
	g.cfg.Logger.Info("discovered the cluster", "cluster", a.Cluster, "id", a.ClusterID, "joins", f.Joins)
	return f
}

// bootstrap returns the cluster that a set bootstraps. All members of the set compute the same result.
func (g *Gatherer) bootstrap(set []string, all []quorum.Founder) Founding {
	// The ID is unique to this bootstrap, even if the certificates carry one: a server of a lost cluster may return, and
	// must not be taken for a member.
	f := Founding{ClusterID: uuids.Derive(uuids.URL, []byte("holdfast:"+g.cfg.Cluster+":"+strings.Join(set, ","))).String()}
	for _, key := range set {
		for i := range all {
			if all[i].Name+"/"+all[i].Word == key {
				f.Servers = append(f.Servers, contract.Server{Name: all[i].Name, Address: all[i].Address, Voter: true})
			}
		}
	}
	g.cfg.Logger.Info("bootstrapping a new cluster", "cluster", g.cfg.Cluster, "id", f.ClusterID, "servers", strings.Join(set, ", "))
	return f
}

func respond(conn net.Conn, handle func(*announcement) announcement) {
	defer func() { _ = conn.Close() }()
	var asked announcement
	if conn.SetDeadline(time.Now().Add(peernet.HandshakeTimeout)) == nil && peernet.ReadMessage(conn, &asked) == nil {
		_ = peernet.WriteMessage(conn, handle(&asked)) // a disconnected peer retries
	}
}

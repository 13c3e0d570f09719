// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package bootstrap finds the servers of a cluster whose configuration does not list them all: before the first start
// with Gather, and afterwards from raft's configuration and gossip. It keeps them in ServersFile.
package bootstrap

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/google/uuid"
	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
)

// Before its first start, a server whose configuration does not list all others contacts the addresses that it has, and
// those that it learns. If it finds a cluster, it joins. Otherwise the expected number of servers bootstrap one
// (quorum.Gather) and derive its ID. Nothing is written to disk until then.
//
// Request and response are each an announcement, framed like a hello, on a connection of kind peernet.KindDiscovery.

// An announcement describes a server, and its cluster if it has one.
type announcement struct {
	quorum.Founder

	Cluster   string            `json:"cluster"` // its name
	ClusterID string            `json:"cluster_id,omitempty"`
	Servers   []contract.Server `json:"servers,omitempty"` // of the cluster
	Known     []string          `json:"known,omitempty"`   // addresses of other servers without a cluster
}

// A Founding is the cluster that a server bootstraps or joins.
type Founding struct {
	ClusterID string
	Servers   []contract.Server // including this one, sorted by name
	Joins     bool              // the cluster exists, and does not include this server yet
}

const (
	gatherInterval = 250 * time.Millisecond
	// bootstrapVoteTime is how long a server keeps its promise to bootstrap with a set of servers while one of them does
	// not respond.
	bootstrapVoteTime = 30 * time.Second
	// maxAddresses limits the number of addresses that are contacted.
	maxAddresses = 256
)

// Options describe the server that looks for its cluster.
type Options struct {
	Cluster, Node, AdvertiseAddress string
	Logger                          hclog.Logger
}

// Gather finds the cluster of a server that has none. expect is the number of servers that bootstrap one, or 0 to
// only join. join is called in each round for addresses to contact. mux must be listening; the caller closes it.
func Gather(ctx context.Context, mux *peernet.Mux, cfg Options, expect int, join func(context.Context) []string) (Founding, error) {
	nonce := make([]byte, 8)
	if _, err := rand.Read(nonce); err != nil {
		return Founding{}, err
	}
	g := &gatherer{cfg: &cfg, mux: mux}
	g.mu.self = announcement{Founder: quorum.Founder{Name: cfg.Node, Address: cfg.AdvertiseAddress, Word: hex.EncodeToString(nonce), Expect: expect}, Cluster: cfg.Cluster}
	g.mu.callers = map[string]time.Time{}
	g.mux.SetClusterID("")
	g.mux.Handle(peernet.Route{Kind: peernet.KindDiscovery, Partition: ""}, cfg.Node, func(conn net.Conn, _ string) { go respond(conn, g.handle) })
	g.mux.Serve()
	return g.run(ctx, join)
}

type gatherer struct {
	cfg *Options
	mux *peernet.Mux

	mu struct {
		sync.Mutex
		self    announcement
		known   map[string]bool      // addresses of other servers without a cluster
		callers map[string]time.Time // when a server last contacted this one, by address
	}
}

// callerTTL is how long the address of a server that contacted this one is remembered.
const callerTTL = 10 * time.Second

// handle responds to an announcement and remembers its sender: this server's address may be the only one that the others
// know.
func (g *gatherer) handle(asked *announcement) announcement {
	g.mu.Lock()
	if len(g.mu.callers) < maxAddresses && asked.Address != "" {
		g.mu.callers[asked.Address] = time.Now()
	}
	g.mu.Unlock()
	return g.announce()
}

func (g *gatherer) announce() announcement {
	g.mu.Lock()
	defer g.mu.Unlock()
	out := g.mu.self
	out.Known = slices.Sorted(maps.Keys(g.mu.known))
	return out
}

func (g *gatherer) run(ctx context.Context, join func(context.Context) []string) (Founding, error) {
	logged := ""
	report := func(why string) {
		if why != logged {
			g.cfg.Logger.Info("this server has not joined a cluster yet", "because", why)
			logged = why
		}
	}
	tick := time.NewTicker(gatherInterval)
	defer tick.Stop()
	complete := time.Now() // when all servers of the set last responded
	for {
		responses, foreign := g.round(ctx, join(ctx))
		for _, a := range responses {
			if a.ClusterID != "" {
				return g.joinExisting(&a), nil
			}
		}
		var others []quorum.Founder
		for _, a := range responses {
			if a.Expect != 0 { // otherwise it only joins, and must not hold up the founders
				others = append(others, a.Founder)
			}
		}
		self := g.announce()
		if self.Expect == 0 {
			report("none of the contacted servers belongs to a cluster; set bootstrap_expect to bootstrap one")
		} else {
			set, step, why := quorum.Gather(self.Founder, others)
			if missing(set, others, self.Name) == 0 {
				complete = time.Now()
			}
			g.mu.Lock()
			g.mu.self.Set = set
			switch {
			case step == quorum.Promise:
				g.mu.self.Promised = true
			case self.Promised && time.Since(complete) > bootstrapVoteTime:
				g.mu.self.Promised, g.mu.self.Set = false, nil
			}
			g.mu.Unlock()
			if step == quorum.Bootstrap {
				return g.bootstrap(set, append(others, self.Founder)), nil
			}
			if why != "" {
				report(strings.Join(append([]string{why}, foreign...), "; "))
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Founding{}, ctx.Err()
		}
	}
}

// missing counts the servers of a set that did not respond.
func missing(set []string, others []quorum.Founder, self string) (n int) {
	for _, key := range set {
		name, nonce, _ := strings.Cut(key, "/")
		if name != self && !slices.ContainsFunc(others, func(f quorum.Founder) bool { return f.Name == name && f.Word == nonce }) {
			n++
		}
	}
	return n
}

// round contacts all addresses concurrently. foreign describes those that belong to another cluster.
func (g *gatherer) round(ctx context.Context, join []string) (responses []announcement, foreign []string) {
	g.mu.Lock()
	asked := map[string]bool{}
	maps.DeleteFunc(g.mu.callers, func(_ string, at time.Time) bool { return time.Since(at) > callerTTL })
	for _, address := range slices.Concat(join, slices.Collect(maps.Keys(g.mu.known)), slices.Collect(maps.Keys(g.mu.callers))) {
		if address != g.cfg.AdvertiseAddress && len(asked) < maxAddresses {
			asked[address] = true
		}
	}
	g.mu.Unlock()
	var mu sync.Mutex
	var wg sync.WaitGroup
	for address := range asked {
		wg.Go(func() {
			var a announcement
			err := g.mux.Exchange(ctx, peernet.Peer{ID: "", Addr: address}, peernet.Route{Kind: peernet.KindDiscovery, Partition: ""}, g.announce(), &a)
			mu.Lock()
			defer mu.Unlock()
			switch {
			case err != nil:
				g.cfg.Logger.Debug("an address does not respond", "address", address, "error", err)
			case a.Cluster != g.cfg.Cluster:
				foreign = append(foreign, fmt.Sprintf("%s belongs to the cluster %q, but this server belongs to %q", address, a.Cluster, g.cfg.Cluster))
			case a.Name == g.cfg.Node && a.Word == g.mu.self.Word: // this server, under another address
			case !slices.ContainsFunc(responses, func(b announcement) bool { return a.Name == b.Name && a.Word == b.Word }):
				responses = append(responses, a)
			}
		})
	}
	wg.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.known = map[string]bool{}
	for _, a := range responses {
		for _, address := range append(a.Known, a.Address) {
			if address != "" && address != g.cfg.AdvertiseAddress {
				g.mu.known[address] = true
			}
		}
	}
	slices.Sort(foreign)
	return responses, foreign
}

// joinExisting joins an existing cluster. A slow founder is already in its list, and bootstraps the log with the others.
func (g *gatherer) joinExisting(a *announcement) Founding {
	self := contract.Server{Name: g.cfg.Node, Address: g.cfg.AdvertiseAddress, Voter: true}
	f := Founding{ClusterID: a.ClusterID, Servers: slices.Clone(a.Servers), Joins: !slices.Contains(a.Servers, self)}
	f.Servers = sorted(append(slices.DeleteFunc(f.Servers, func(s contract.Server) bool { return s.Name == self.Name }), self))
	g.cfg.Logger.Info("discovered the cluster", "cluster", a.Cluster, "id", a.ClusterID, "joins", f.Joins)
	return f
}

// bootstrap returns the cluster that a set bootstraps. All members of the set compute the same result.
func (g *gatherer) bootstrap(set []string, all []quorum.Founder) Founding {
	// The ID is unique to this bootstrap, even if the certificates carry one: a server of a lost cluster may return, and
	// must not be taken for a member.
	f := Founding{ClusterID: uuid.NewSHA1(uuid.NameSpaceURL, []byte("holdfast:"+g.cfg.Cluster+":"+strings.Join(set, ","))).String()}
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

// Announce responds to discovery requests with this server's cluster. servers returns the cluster's current servers.
func Announce(mux *peernet.Mux, o Options, servers func() []contract.Server) {
	mux.Handle(peernet.Route{Kind: peernet.KindDiscovery}, o.Node, func(conn net.Conn, _ string) {
		go respond(conn, func(*announcement) announcement {
			return announcement{Founder: quorum.Founder{Name: o.Node, Address: o.AdvertiseAddress}, Cluster: o.Cluster, ClusterID: mux.ClusterID(), Servers: servers()}
		})
	})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package discovery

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

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/quorum"
)

// A server whose configuration does not name all others finds them before it starts: it asks the addresses that it has, and those
// that it hears of. Where a cluster is there it joins that. Else as many as are expected begin one together (package quorum, Gather), of which
// they make the ID. Nothing is on a disk before that.
//
// A question is a gathering in the frame of a hello, over a connection of the kind KindDiscovery; so is the answer.

// announcement is what a server without a cluster says, or one that has one.
type announcement struct {
	quorum.Founder

	Cluster   string            `json:"cluster"` // its name
	ClusterID string            `json:"cluster_id,omitempty"`
	Servers   []contract.Server `json:"servers,omitempty"` // of the cluster
	Known     []string          `json:"known,omitempty"`   // addresses of others without one
}

// A Founding is the cluster that a server begins or joins.
type Founding struct {
	ClusterID string
	Servers   []contract.Server // this one among them, by name
	Joins     bool              // the cluster is there, and does not have this server yet
}

const (
	gatherEvery = 250 * time.Millisecond
	// bootstrapVoteTime is for how long a promise binds a server to one that does not answer.
	bootstrapVoteTime = 30 * time.Second
	// maxGathered bounds the addresses that are asked.
	maxGathered = 256
)

// Options describe the server that looks for its cluster.
type Options struct {
	Cluster, Node, AdvertiseAddress string
	Logger                          hclog.Logger
}

// Gather finds the cluster of a server that has none. expect is the number of servers that bootstrap one, or 0 to
// only join. join is called in each round for addresses to contact. mux must be listening; the caller closes it.
func Gather(ctx context.Context, mux *peernet.Mux, cfg Options, expect int, join func(context.Context) []string) (Founding, error) {
	word := make([]byte, 8)
	if _, err := rand.Read(word); err != nil {
		return Founding{}, err
	}
	g := &gatherer{cfg: &cfg, mux: mux}
	g.mu.self = announcement{Founder: quorum.Founder{Name: cfg.Node, Address: cfg.AdvertiseAddress, Word: hex.EncodeToString(word), Expect: expect}, Cluster: cfg.Cluster}
	g.mu.met = map[string]time.Time{}
	g.mux.SetClusterID("")
	g.mux.Handle(peernet.Route{Kind: peernet.KindDiscovery, Partition: ""}, cfg.Node, func(conn net.Conn, _ string) { go respond(conn, g.meet) })
	g.mux.Serve()
	return g.run(ctx, join)
}

type gatherer struct {
	cfg *Options
	mux *peernet.Mux

	mu struct {
		sync.Mutex
		self  announcement
		known map[string]bool      // addresses of others without a cluster
		met   map[string]time.Time // when somebody asked this server, by address
	}
}

// metTime is for how long somebody who asked counts as there.
const metTime = 10 * time.Second

// meet answers a question, and remembers who asked: an address that all others know may be this server's own.
func (g *gatherer) meet(asked *announcement) announcement {
	g.mu.Lock()
	if len(g.mu.met) < maxGathered && asked.Address != "" {
		g.mu.met[asked.Address] = time.Now()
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
	told := ""
	say := func(why string) {
		if why != told {
			g.cfg.Logger.Info("this server has no cluster yet", "because", why)
			told = why
		}
	}
	tick := time.NewTicker(gatherEvery)
	defer tick.Stop()
	complete := time.Now() // when all that are promised to answered last
	for {
		answers, foreign := g.round(ctx, join(ctx))
		for _, a := range answers {
			if a.ClusterID != "" {
				return g.enter(&a), nil
			}
		}
		var others []quorum.Founder
		for _, a := range answers {
			others = append(others, a.Founder)
		}
		self := g.announce()
		if self.Expect == 0 {
			say("none of those that it asks has one; bootstrap_expect would have it begin one")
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
			if step == quorum.Found {
				return g.found(set, append(others, self.Founder)), nil
			}
			if why != "" {
				say(strings.Join(append([]string{why}, foreign...), "; "))
			}
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return Founding{}, ctx.Err()
		}
	}
}

// missing is how many of a set do not answer.
func missing(set []string, others []quorum.Founder, self string) (n int) {
	for _, key := range set {
		name, word, _ := strings.Cut(key, "/")
		if name != self && !slices.ContainsFunc(others, func(f quorum.Founder) bool { return f.Name == name && f.Word == word }) {
			n++
		}
	}
	return n
}

// round asks all addresses at once. foreign says which answer for another cluster.
func (g *gatherer) round(ctx context.Context, join []string) (answers []announcement, foreign []string) {
	g.mu.Lock()
	asked := map[string]bool{}
	maps.DeleteFunc(g.mu.met, func(_ string, at time.Time) bool { return time.Since(at) > metTime })
	for _, address := range slices.Concat(join, slices.Collect(maps.Keys(g.mu.known)), slices.Collect(maps.Keys(g.mu.met))) {
		if address != g.cfg.AdvertiseAddress && len(asked) < maxGathered {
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
				g.cfg.Logger.Debug("an address does not answer", "address", address, "error", err)
			case a.Cluster != g.cfg.Cluster:
				foreign = append(foreign, fmt.Sprintf("%s is of the cluster %q, and this server of %q", address, a.Cluster, g.cfg.Cluster))
			case a.Name == g.cfg.Node && a.Word == g.mu.self.Word: // it was this server, by another address
			case !slices.ContainsFunc(answers, func(b announcement) bool { return a.Name == b.Name && a.Word == b.Word }):
				answers = append(answers, a)
			}
		})
	}
	wg.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	g.mu.known = map[string]bool{}
	for _, a := range answers {
		for _, address := range append(a.Known, a.Address) {
			if address != "" && address != g.cfg.AdvertiseAddress {
				g.mu.known[address] = true
			}
		}
	}
	slices.Sort(foreign)
	return answers, foreign
}

// enter joins a cluster that is there. One of its founders that was slow is in its list: it begins the log with the others.
func (g *gatherer) enter(a *announcement) Founding {
	self := contract.Server{Name: g.cfg.Node, Address: g.cfg.AdvertiseAddress, Voter: true}
	f := Founding{ClusterID: a.ClusterID, Servers: slices.Clone(a.Servers), Joins: !slices.Contains(a.Servers, self)}
	f.Servers = sorted(append(slices.DeleteFunc(f.Servers, func(s contract.Server) bool { return s.Name == self.Name }), self))
	g.cfg.Logger.Info("this server has found its cluster", "cluster", a.Cluster, "id", a.ClusterID, "joins", f.Joins)
	return f
}

// found is the cluster that a set begins: all members of it make the same.
func (g *gatherer) found(set []string, all []quorum.Founder) Founding {
	// The ID is of this beginning, also where certificates have one of their own: a server of a cluster that was lost may come back, and must
	// be taken for a stranger.
	f := Founding{ClusterID: uuid.NewSHA1(uuid.NameSpaceURL, []byte("holdfast:"+g.cfg.Cluster+":"+strings.Join(set, ","))).String()}
	for _, key := range set {
		for i := range all {
			if all[i].Name+"/"+all[i].Word == key {
				f.Servers = append(f.Servers, contract.Server{Name: all[i].Name, Address: all[i].Address, Voter: true})
			}
		}
	}
	g.cfg.Logger.Info("the servers begin a cluster", "cluster", g.cfg.Cluster, "id", f.ClusterID, "servers", strings.Join(set, ", "))
	return f
}

func respond(conn net.Conn, say func(*announcement) announcement) {
	defer func() { _ = conn.Close() }()
	var asked announcement
	if conn.SetDeadline(time.Now().Add(peernet.HandshakeTimeout)) == nil && peernet.ReadMessage(conn, &asked) == nil {
		_ = peernet.WriteMessage(conn, say(&asked)) // whoever is gone asks again
	}
}

// Announce tells servers without a cluster about this one. servers returns the cluster's current servers.
func Announce(mux *peernet.Mux, o Options, servers func() []contract.Server) {
	mux.Handle(peernet.Route{Kind: peernet.KindDiscovery}, o.Node, func(conn net.Conn, _ string) {
		go respond(conn, func(*announcement) announcement {
			return announcement{Founder: quorum.Founder{Name: o.Node, Address: o.AdvertiseAddress}, Cluster: o.Cluster, ClusterID: mux.ClusterID(), Servers: servers()}
		})
	})
}

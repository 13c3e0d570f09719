// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package bootstrap

import (
	"context"
	"maps"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
)

// Servers may return at new addresses, or at each other's. Every address that a server knows is therefore only a hint. If a
// server does not respond at its address, the Locator asks the nodes at all known addresses who they are, and where they
// have the others. It accepts an address once a handshake with the expected name has succeeded there.

// The pause between two searches for the same servers doubles from minSearchPause to maxSearchPause.
const (
	minSearchPause = time.Second
	maxSearchPause = 15 * time.Second
)

// A Locator takes part in discovery for a server that has a cluster.
type Locator struct {
	cfg     Options
	mux     *peernet.Mux
	servers func() []contract.Server
	claims  Claims

	// These belong to Locate.
	sought []contract.Server
	next   time.Time
	pause  time.Duration

	mu struct {
		sync.Mutex
		callers   map[string]string // the addresses that listed servers have claimed since the last Locate, by name
		claimants []contract.Server // servers of other clusters that have looked for this one since the last FindClaim
	}
}

// NewLocator makes mux respond to discovery requests with this server's cluster. servers returns its current servers, and
// must not block.
func NewLocator(mux *peernet.Mux, cfg Options, servers func() []contract.Server, claims Claims) *Locator {
	l := &Locator{cfg: cfg, mux: mux, servers: servers, claims: claims}
	l.mu.callers = map[string]string{}
	mux.Handle(discoveryRoute, cfg.Node, func(conn net.Conn, _ string) { go respond(conn, l.handle) })
	return l
}

func (l *Locator) announce() announcement {
	return announcement{
		Founder: quorum.Founder{Name: l.cfg.Node, Address: l.cfg.AdvertiseAddress},
		Cluster: l.cfg.Cluster, Datacenter: l.cfg.Datacenter, ClusterID: l.mux.ClusterID(), Servers: l.servers(), StoreID: l.cfg.StoreID,
		Release: build.Current,
	}
}

// handle responds to an announcement, and remembers the address of a sender that may have moved.
func (l *Locator) handle(asked *announcement) announcement {
	self := l.announce()
	l.handleForeign(asked, &self)
	if asked.ClusterID == "" {
		configured := l.configured()
		self.Configured = configured[:min(len(configured), maxAddresses)]
	}
	if asked.ClusterID == self.ClusterID && slices.ContainsFunc(self.Servers, named(asked.Name)) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.mu.callers[asked.Name] = asked.Address
	}
	return self
}

// configured returns the addresses in this server's retry_join.
func (l *Locator) configured() []string {
	if l.cfg.Configured == nil {
		return nil
	}
	return l.cfg.Configured()
}

func named(name string) func(contract.Server) bool {
	return func(s contract.Server) bool { return s.Name == name }
}

// Invite asks the server at an address to join this cluster. It reports whether that server has none yet, and will.
func (l *Locator) Invite(ctx context.Context, address string) bool {
	self := l.announce()
	self.Invites = true
	var a announcement
	err := l.mux.Exchange(ctx, peernet.Peer{Addr: address}, discoveryRoute, self, &a)
	return err == nil && a.ClusterID == "" && l.cfg.node(nil).Refuses(new(a.responseAt(address))) == ""
}

// Locate returns those of the missing servers that have moved, with their confirmed addresses. Each of the sources returns
// addresses to search, and is used only if the earlier ones have not found every server. Locate must be called
// periodically, and not concurrently.
func (l *Locator) Locate(ctx context.Context, missing []contract.Server, sources ...func(context.Context) []string) []contract.Server {
	if !slices.Equal(missing, l.sought) {
		l.sought, l.next, l.pause = missing, time.Time{}, minSearchPause
	}
	if moved := l.confirm(ctx, missing, l.takeCallers()); len(moved) > 0 {
		return moved
	}
	if len(missing) == 0 || time.Now().Before(l.next) {
		return nil
	}
	asked := map[string]bool{l.cfg.AdvertiseAddress: true}
	for _, source := range sources {
		var claims []contract.Server
		for _, a := range askAll(ctx, l.mux, l.announce(), notAsked(source(ctx), asked)) {
			claims = append(claims, a.Servers...) // they include the sender
		}
		if moved := l.confirm(ctx, missing, claims); len(moved) > 0 {
			return moved // the next call searches for the rest
		}
	}
	l.next = time.Now().Add(l.pause)
	l.pause = min(2*l.pause, maxSearchPause)
	return nil
}

func (l *Locator) takeCallers() (claims []contract.Server) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for name, address := range l.mu.callers {
		claims = append(claims, contract.Server{Name: name, Address: address})
	}
	clear(l.mu.callers)
	return claims
}

// confirm returns the missing servers that respond under their names at another address than the listed one.
func (l *Locator) confirm(ctx context.Context, missing, claims []contract.Server) (moved []contract.Server) {
	candidates := map[peernet.Peer]bool{}
	for _, claim := range claims {
		i := slices.IndexFunc(missing, named(claim.Name))
		if i >= 0 && claim.Address != missing[i].Address && claim.Address != l.cfg.AdvertiseAddress {
			candidates[peernet.Peer{ID: claim.Name, Addr: claim.Address}] = true
		}
	}
	responses := askAll(ctx, l.mux, l.announce(), slices.Collect(maps.Keys(candidates)))
	for _, s := range missing {
		for peer, a := range responses {
			if peer.ID == s.Name && a.Address == peer.Addr {
				s.Address = peer.Addr
				moved = append(moved, s)
				break
			}
		}
	}
	return moved
}

// askAll contacts the peers concurrently, and returns the responses of those that belong to the cluster of self.
func askAll(ctx context.Context, mux *peernet.Mux, self announcement, peers []peernet.Peer) map[peernet.Peer]*announcement {
	responses := map[peernet.Peer]*announcement{}
	var mu sync.Mutex
	var wg sync.WaitGroup
	for _, peer := range peers {
		wg.Go(func() {
			a := new(announcement)
			if err := mux.Exchange(ctx, peer, discoveryRoute, self, a); err != nil || a.ClusterID != self.ClusterID {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			responses[peer] = a
		})
	}
	wg.Wait()
	return responses
}

// notAsked returns a peer without a name for each address that is not in asked, and adds it there.
func notAsked(addresses []string, asked map[string]bool) (peers []peernet.Peer) {
	for _, address := range addresses {
		if !asked[address] && len(asked) < maxAddresses {
			asked[address] = true
			peers = append(peers, peernet.Peer{Addr: address})
		}
	}
	return peers
}

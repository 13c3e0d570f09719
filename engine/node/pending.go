// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/bootstrap"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/enrollment"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/hostinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/pending"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// Pending is a server that has no cluster yet. It serves the API as a server without a leader does, and looks for its
// cluster in the background. Start then turns it into a Node, without closing a listener.
//
// Its methods must not be called concurrently, nor after Start.
type Pending struct {
	cfg      Config
	front    *frontend.Frontend
	lock     *store.Lock       // of the first store
	services *localstate.Agent // nil unless the API is open

	stop     context.CancelFunc // ends the search
	searched chan struct{}      // closed when the search has ended
	found    chan struct{}      // closed if it was successful
	founding bootstrap.Founding // set before found is closed
}

// Listen opens the listeners of a server whose first store belongs to no cluster (see store.Identity.ClusterID).
//
// With cfg.FindServers, the server contacts the addresses of cfg.Gossip and those that it is asked to join. expect is the
// number of servers that bootstrap a cluster, or 0 to only join. If it is 1, the API opens only after the election, unless
// the search takes long. Without cfg.FindServers, the server waits until ListedClusterID has a result.
func Listen(cfg Config, expect int) (*Pending, error) {
	cfg.setDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	lock, err := store.LockDir(cfg.Stores[0].Path)
	if err != nil {
		return nil, err
	}
	p := &Pending{cfg: cfg, front: frontend.New(cfg.frontend()), lock: lock, found: make(chan struct{})}
	if err := p.listen(expect); err != nil {
		p.front.Sever()
		return nil, errors.Join(err, p.Shutdown(context.Background()))
	}
	return p, nil
}

func (p *Pending) listen(expect int) error {
	cfg := &p.cfg
	if err := cfg.Restrictions.ACL.LoadTokens(cfg.Stores[0].Path); err != nil {
		return err
	}
	if err := p.front.CheckPorts(); err != nil {
		return err
	}
	if err := listenWithoutCluster(p.front, cfg); err != nil {
		return err
	}
	search := p.startSearch(expect)
	p.front.Mux().Serve()
	if expect == 1 {
		select {
		case <-p.found:
			return nil
		case <-time.After(startLeaderTimeout):
		}
	}
	return p.serve(search)
}

// listenWithoutCluster opens the server port of a server that has no cluster.
func listenWithoutCluster(front *frontend.Frontend, cfg *Config) error {
	front.Mux().SetClusterID("")
	if cfg.Issuer != nil { // otherwise client nodes would conclude that this server never issues certificates, and exit
		front.Mux().SetEnrollment(enrollment.WithoutCluster(cfg.Issuer))
	}
	return front.ListenPeers()
}

// startSearch starts the goroutine that looks for the cluster.
func (p *Pending) startSearch(expect int) pending.Search {
	cfg := &p.cfg
	listed := &bootstrap.ListedSearch{
		Mux: p.front.Mux(), Options: cfg.discovery(), Servers: cfg.Servers, Derived: cfg.ClusterID, Reason: cfg.ListedWait,
	}
	search, run := pending.Search(listed), listed.Run
	if cfg.FindServers {
		self := cfg.discovery()
		self.Authenticates = p.front.AuthenticatesPeers
		gatherer := bootstrap.NewGatherer(p.front.Mux(), self, expect)
		search = gatherer
		run = func(ctx context.Context) (bootstrap.Founding, error) { return gatherer.Run(ctx, cfg.joinAddresses) }
	}
	ctx, stop := context.WithCancel(context.Background())
	p.stop, p.searched = stop, make(chan struct{})
	go func() {
		defer close(p.searched)
		if founding, err := run(ctx); err == nil { // the only error is that of ctx
			p.founding = founding
			close(p.found)
		}
	}()
	return search
}

// serve opens the API.
func (p *Pending) serve(search pending.Search) (err error) {
	cfg, since := &p.cfg, time.Now()
	started := make(chan struct{}) // closed when all listeners are open
	local := cfg.localState(p.front, started)
	local.Catalog, local.Lookup = pending.Catalog{}, pending.Catalog{}.Lookup
	if p.services, err = localstate.Open(local); err != nil {
		return err
	}
	server := &pending.Server{
		Self:    contract.Member{Node: cfg.Node, NodeID: cfg.NodeID, Address: cfg.AdvertiseAddress, Version: cfg.Version, Alive: true},
		Search:  search,
		Status:  func() api.NodeStores { return p.status(since) },
		Machine: func() agenthttp.Host { return hostinfo.Describe(cfg.Stores[0].Path, 0, 0) },
	}
	p.front.ServeDiagnostics(server.Status, func() []contract.Server { return cfg.Servers })
	access := &pending.Access{Node: cfg.Node, Config: cfg.Restrictions.ACL, AssumeNoACLs: cfg.assumesNoACLs(), OwnerToken: cfg.OwnerToken}
	if err := p.front.ServePending(wiring.Config{Backend: server.Backend(), Access: access, Services: p.services}); err != nil {
		return err
	}
	close(started)
	cfg.Logger.Info("listening without a cluster", "node", cfg.Node, "server", cfg.serverAddress(), "http", p.front.HTTPAddr(), "https", p.front.HTTPSAddr())
	return nil
}

func (p *Pending) status(since time.Time) api.NodeStores {
	cfg := &p.cfg
	out := api.NodeStores{
		Node: cfg.Node, NodeID: cfg.NodeID, Cluster: cfg.Cluster, Version: cfg.Version, StartedAt: since, ConfigHash: cfg.ConfigHash,
		Problems: p.front.Problems(time.Now()), LoadBalancer: p.front.BalancerStatus(), Unauthenticated: p.front.Unauthenticated(),
		HostAgent: cfg.HasAgent,
	}
	if cfg.RunningConfig != nil {
		out.Config = cfg.RunningConfig()
	}
	return out
}

// Found returns a channel that is closed when the server has found its cluster.
func (p *Pending) Found() <-chan struct{} { return p.found }

// Founding returns that cluster, once Found is closed.
func (p *Pending) Founding() bootstrap.Founding { return p.founding }

// Start assigns the stores to the cluster that was found, and starts the server there as the function Start does. nodeID
// replaces Config.NodeID. After an error, the server is shut down.
func (p *Pending) Start(ctx context.Context, nodeID string) (*Node, error) {
	cfg, f := p.cfg, &p.founding
	cfg.ClusterID, cfg.NodeID, cfg.Servers, cfg.Joins = f.ClusterID, nodeID, f.Servers, f.Joins
	err := refuseOlderServers(ctx, cfg, 0) // before Adopt pauses the port, at which the other founders ask too
	p.front.Adopt(ctx, cfg.ClusterID, cfg.NodeID, cfg.Servers)
	closing, cancel := context.WithTimeout(ctx, cfg.OpenTimeout)
	defer cancel()
	if err == nil {
		err = p.release(closing)
	}
	if err == nil && cfg.FindServers { // first, or a restart could take the server for the only one
		err = bootstrap.SaveServers(cfg.Stores[0].Path, bootstrap.KnownServers{Servers: f.Servers, Joins: f.Joins})
	}
	for _, s := range cfg.Stores {
		if err == nil {
			err = store.Assign(s.Path, cfg.identity())
		}
	}
	if err != nil {
		p.front.Sever()
		return nil, errors.Join(err, p.Shutdown(closing))
	}
	return startOnce(ctx, cfg, p.front, nil)
}

// release ends the search, stops the checks and unlocks the store. It may be called again.
func (p *Pending) release(ctx context.Context) error {
	if p.stop != nil {
		p.stop()
		select {
		case <-p.searched:
		case <-ctx.Done():
		}
	}
	if p.services != nil {
		if err := p.services.Close(ctx); err != nil {
			return err // keep the store locked while something may still write
		}
	}
	lock := p.lock
	if lock == nil {
		return nil
	}
	p.lock = nil
	return lock.Close()
}

// Shutdown drains the server's clients and stops it. It may be called again.
func (p *Pending) Shutdown(ctx context.Context) error {
	return p.front.Stop(func() error {
		defer p.front.Close()
		return errors.Join(p.front.Drain(ctx), p.release(ctx))
	})
}

// Done returns a channel that is closed when the server was shut down or has failed.
func (p *Pending) Done() <-chan struct{} { return p.front.Done() }

// Wait waits for Done, and returns why the server failed, or nil after a Shutdown.
func (p *Pending) Wait() error { return p.front.Wait() }

// Leave does nothing, because the server has no cluster to leave.
func (p *Pending) Leave(context.Context) error { return nil }

// SetRates is as for a Node.
func (p *Pending) SetRates(l Limits) { p.front.SetRates(l) }

// ReloadTokens is as for a Node.
func (p *Pending) ReloadTokens(c acl.Config) { p.cfg.Restrictions.ACL.ReloadTokens(&c) }

// SetDefinitions is as for a Node.
func (p *Pending) SetDefinitions(ctx context.Context, d Definitions) error {
	if p.services != nil {
		if err := p.services.SetDefinitions(ctx, d); err != nil {
			return err
		}
	}
	p.cfg.Definitions = d
	return nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package clientnode runs a node without data. Package relay chooses the server for each request; this package numbers the
// writes, caches tokens, keeps the node's services in the catalog, and rejects servers that a recovery has abandoned. Reads of
// services, and DNS, are served from package views if possible.
package clientnode

import (
	"context"
	"crypto/tls"
	"errors"
	"math/rand/v2"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/consulfront"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/frontend"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Limits of the connections to servers.
const (
	maxResponse = 1 << 20  // of responses that the node itself decodes
	maxMembers  = 32 << 20 // the same for the list of members
)

// Options configure a Client.
type Options struct {
	// Options must have Gossip, with addresses of servers. Its ClusterID may be empty: any server reports it.
	frontend.Options
	// Cluster is the expected name of the cluster, or empty.
	Cluster, ConfigHash string
	// RequiredDatacenter is the configured datacenter. If it is empty, the node keeps to that of its first cluster.
	RequiredDatacenter string
	// RunningConfig, if set, returns the configuration for /_status/stores.
	RunningConfig func() *api.RunningConfig
	// Dir is where the node keeps its services, the ACL mode and the members that it knows, or empty.
	Dir string
	// Definitions, Scripts and NodeTLS are as in localstate.Config.
	Definitions servicedef.Definitions
	Scripts     servicedef.Scripts
	NodeTLS     func() *tls.Config
	// OwnerToken reports whether a secret is that of the machine's owner. It may be nil.
	OwnerToken func(secret string) bool
	// AssumeNoACLs lets the node assume that ACLs are disabled until it has heard from its cluster.
	AssumeNoACLs bool
}

// Client is a client node. It holds no data, takes part in gossip, and serves the whole API by relaying requests to the
// servers. If a server fails, the next one receives the request, and a write is applied once.
//
// Shutdown stops its goroutines. They track and save the servers, watch for a rebuilt cluster, report a move, join the gossip, learn and save the
// ACL mode and the revocations, update the views, and follow a move from Consul.
type Client struct {
	cfg     Options
	log     hclog.Logger
	started time.Time
	front   *frontend.Frontend

	services *localstate.Agent         // registered with this node
	taken    atomic.Pointer[nameTaken] // while another node has its name
	access   *tokenCache
	relay    *relay.Relay
	servers  *relay.Members
	views    *views.Store
	origin   uint64 // of the IDs of this process's writes
	window   *forward.Window
	refusals refusalLog

	revocations revocationWatch

	// Both are nil unless the node stands in front of a Consul agent.
	move  *consulfront.Front
	agent *consulfront.Agent

	joined      atomic.Pointer[string]       // the address of the last JoinCluster
	retry       chan struct{}                // from JoinCluster to run; depth 1; never closed
	remembered  []string                     // the members' addresses from before the start; only with AwaitJoin
	known       atomic.Pointer[knownCluster] // the node's cluster; only run changes it, and only before it tracks the servers
	doubt       atomic.Pointer[doubt]        // about another cluster that the last survey has found
	refused     chan struct{}                // from dial to watchForRebuild; depth 1; never closed
	listChanged chan struct{}                // from the relay to rememberServers; likewise

	saving     sync.Mutex   // held while knownFile is written; guards the next two fields
	saved      knownCluster // the content of that file
	restarting bool         // it has the cluster of the next start

	ctx    context.Context // canceled by Shutdown
	cancel context.CancelFunc
	wg     sync.WaitGroup
}

// Start returns when the node's listeners are open, whether or not a server has responded.
func Start(o Options) (*Client, error) {
	o.Relays = true
	o.StateDir = o.Dir
	c := &Client{cfg: o, log: o.Logger, started: time.Now(), front: frontend.New(o.Options), origin: rand.Uint64() | 1, window: forward.NewWindow()}
	c.retry, c.refused, c.listChanged = make(chan struct{}, 1), make(chan struct{}, 1), make(chan struct{}, 1)
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if err := c.start(); err != nil {
		return nil, errors.Join(err, c.Shutdown(context.Background()))
	}
	return c, nil
}

func (c *Client) start() error {
	if err := c.cfg.Restrictions.ACL.LoadTokens(c.cfg.Dir); err != nil {
		return err
	}
	if err := c.front.PrepareKey(); err != nil {
		return err
	}
	if err := c.front.ListenPeers(); err != nil {
		return err
	}
	c.access = &tokenCache{owner: c.cfg.OwnerToken, node: c.cfg.Node, config: c.cfg.Restrictions.ACL}
	c.rememberMode()
	c.recallRevocations()
	if err := c.recallCluster(); err != nil {
		return err
	}
	c.servers = &relay.Members{Node: c.cfg.Node, Seeds: c.seeds, Gossiped: c.gossipedServers, OnChange: func() { notify(c.listChanged) }}
	transport := relay.NewTransport(c.ctx, c.dial)
	c.relay = &relay.Relay{
		Context: c.ctx, Servers: c.servers.List, Window: c.cfg.RetryWindow, Number: c.number, Observe: c.access.observe, Logger: c.log.Named("relay"),
		Traits: routes.Traits, Conns: transport, OnStatus: c.onStatus, Metrics: telemetry.Process(),
	}
	c.relay.Transport = &lineageTransport{Transport: transport, log: c.log, recovered: func() {
		c.access.expireAll() // the ACL index may repeat with other contents
		c.relay.Recheck()
	}}
	c.servers.Relay, c.access.relay = c.relay, c.relay
	c.views = c.newViews()
	c.access.viewed = c.views.HasToken
	c.wg.Go(func() { c.views.Run(c.ctx) })
	started := make(chan struct{}) // closed when all listeners are open
	if err := c.openMove(); err != nil {
		return err
	}
	if err := c.openServices(started); err != nil {
		return err
	}
	if err := c.adoptServices(); err != nil {
		return err
	}
	c.front.ServeClientDiagnostics(c.Stores, c.servers.List)
	handlers := wiring.Config{
		Backend: wiring.ForClient(c), Access: c.access, Relay: c.relay, ClientNode: true, Services: c.services, Views: c.views,
	}
	if c.move != nil {
		handlers.Front = c.move
	}
	if err := c.front.ServeAPI(handlers); err != nil {
		return err
	}
	c.front.Mux().Serve()
	c.wg.Go(c.run)
	close(started)
	c.log.Info("started in client mode", "node", c.cfg.Node, "address", c.cfg.ServerAddress, "http", c.front.HTTPAddr(), "https", c.front.HTTPSAddr())
	return nil
}

// Done is closed when the node has failed or was shut down.
func (c *Client) Done() <-chan struct{} { return c.front.Done() }

// Wait waits for Done, and returns why the node failed, or nil after a Shutdown.
func (c *Client) Wait() error { return c.front.Wait() }

// HTTPAddr returns the host:port that the HTTP API listens on.
func (c *Client) HTTPAddr() string { return c.front.HTTPAddr() }

// Leave announces that the node leaves on purpose. Call Shutdown next.
func (c *Client) Leave(ctx context.Context) error { return c.front.Leave(ctx) }

// Shutdown drains the node's clients and then stops it. It may be called again.
func (c *Client) Shutdown(ctx context.Context) error {
	return c.front.Stop(func() error {
		err := c.front.Drain(ctx)
		c.cancel()
		if c.services != nil {
			if err := c.services.Close(ctx); err != nil {
				c.log.Warn("could not save the latest health of this node's services", "error", err)
			}
		}
		c.front.Close()
		c.wg.Wait()
		return err
	})
}

// number gives a write its ID, as a server does for its own clients.
func (c *Client) number(req *http.Request) (done func(), ok bool) {
	if dc := req.URL.Query().Get("dc"); dc != "" && !strings.EqualFold(dc, c.cfg.Datacenter) {
		return nil, false // the ID does not reach another datacenter
	}
	seq, floor, ok := c.window.Begin()
	if !ok {
		return nil, false
	}
	req.Header.Set(frontend.WriteHeader, frontend.WriteNumber(kv.ID{Origin: c.origin, Seq: seq, Floor: floor}))
	return func() { c.window.End(seq) }, true
}

// gossipedServers returns the names, by address, of the live nodes that claim to be servers.
func (c *Client) gossipedServers() map[string]string {
	all := map[string]string{}
	for _, m := range c.front.GossipMembers() {
		if m.Tags["role"] == string(frontend.RoleServer) && m.Status == gossip.Alive && !m.Unconfirmed {
			all[m.Address] = m.Name
		}
	}
	return all
}

func (c *Client) dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := c.front.Mux().Dial(ctx, peernet.Peer{ID: c.gossipedServers()[address], Addr: address}, peernet.Route{Kind: peernet.KindAPI, Partition: ""})
	if isForeign(err) {
		c.refusals.report(c.log, err.Error())
		notify(c.refused)
	}
	return conn, err
}

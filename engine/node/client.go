// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/names"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/relay"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// Client is a node that is no server: it has no data, takes part in the gossip, and serves the whole API to programs on its machine by
// passing on what they ask. Where the server that it asked goes, the next one gets the request, and a write is done once (package relay).
//
// Goroutines: find, one that learns the ACL mode, and those of the HTTP servers, the mux and the gossip. Shutdown ends them all.
type Client struct {
	cfg     Config
	log     hclog.Logger
	started time.Time
	dir     string

	sockets  peernet.ConnSet
	crowd    *crowd
	mux      *peernet.Mux
	http     []webServer
	farewell farewell
	plain    string
	secured  string

	services *checks.Agent // that programs registered here
	dns      *names.Server // nil without

	relay   *relay.Relay
	pool    atomic.Pointer[gossip.Pool] // nil until a server told the cluster's ID
	origin  uint64                      // of the numbers of this process's writes
	window  *forward.Window
	servers *relay.Members

	ctx    context.Context // ended by Shutdown
	cancel context.CancelFunc
	wg     sync.WaitGroup
	stop   sync.Once
	err    error // why it ended; written before done is closed
	access *clientAccess
	done   chan struct{} // closed when the node failed or was shut down
}

// StartClient starts a node that is no server. Of cfg it needs who the node is, its addresses, Gossip.Join with a server or several, and
// Security where the cluster has it; stores, servers and logs do not matter. Cluster and ClusterID may be empty: any server tells them. dir is
// where it remembers the other nodes; empty for nowhere.
//
// It returns when its listeners are open, whether a server answers yet or not.
func StartClient(cfg Config, dir string) (*Client, error) {
	cfg.setDefaults()
	if cfg.Gossip == nil {
		cfg.Gossip = &Gossip{}
	}
	if cfg.Node == "" {
		return nil, refuse("Node", "", "name the node")
	}
	if len(cfg.Gossip.Join) == 0 && cfg.Gossip.Lookup == nil {
		return nil, refuse("Gossip.Join", "", "name a server of the cluster")
	}
	for _, check := range []func() error{cfg.validateListeners, cfg.Gossip.validate} {
		if err := check(); err != nil {
			return nil, err
		}
	}
	c := &Client{cfg: cfg, log: cfg.Logger, started: time.Now(), dir: dir, crowd: newCrowd(cfg.Logger), origin: rand.Uint64() | 1, window: forward.NewWindow(), done: make(chan struct{})}
	c.farewell.until, c.farewell.end = context.WithCancel(context.Background())
	c.ctx, c.cancel = context.WithCancel(context.Background())
	if err := c.start(); err != nil {
		_ = c.Shutdown(context.Background()) // the error to tell is the start's
		return nil, err
	}
	return c, nil
}

func (c *Client) start() error {
	cfg := &c.cfg
	server := net.JoinHostPort(cfg.BindAddress, fmt.Sprint(cfg.ServerPort))
	c.mux = cfg.newMux(c.sockets.Network(cfg.Network))
	if err := c.mux.Listen(server); err != nil {
		return listenError("gossip", server, "ServerPort", err)
	}
	c.access = &clientAccess{owner: cfg.OwnerToken}
	c.servers = &relay.Members{Seeds: cfg.Gossip.addresses, Gossiped: c.gossipedServers}
	c.relay = &relay.Relay{
		Context: c.ctx, Servers: c.servers.List, Window: cfg.RetryWindow, Number: c.number, Observe: c.access.observe, Logger: c.log.Named("relay"),
		Transport: &lineageTransport{log: c.log, Transport: &http.Transport{DialContext: c.dial, DisableCompression: true, IdleConnTimeout: idleTimeout, MaxIdleConnsPerHost: 256}},
	}
	c.servers.Relay, c.access.relay = c.relay, c.relay
	if err := c.openServices(); err != nil {
		return err
	}
	web, err := listenHTTP(cfg, &c.sockets, c.crowd) // after the disk was read, so that no connection waits in the backlog
	if err != nil {
		return err
	}
	c.plain, c.secured = addresses(web)
	c.mux.Serve()
	c.wg.Go(c.find)
	for i, l := range web {
		s := c.newHTTP(i > 0)
		c.http = append(c.http, s)
		c.wg.Go(func() {
			if err := s.Serve(l); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
				c.fail(fmt.Errorf("%w: the HTTP API ended: %w", ErrFailed, err))
			}
		})
	}
	c.log.Info("this node is no server, and passes on what it is asked", "node", cfg.Node, "address", server, "http", c.plain, "https", c.secured)
	return nil
}

// local are the paths that a node answers for itself.
var local = []string{"/v1/agent/", "/v1/event/", "/_status/"}

func (c *Client) newHTTP(secured bool) *http.Server {
	metrics := telemetry.Process()
	cfg := httpapi.Config{
		Backend: c, Logger: c.log.Named("http"), Metrics: metrics.JSON(), Prometheus: metrics.Prometheus(), Times: c.cfg.Times, Datacenter: c.cfg.Datacenter,
		Reload: c.cfg.Reload, Stop: c.cfg.Stop, Stopping: c.farewell.until.Done(), Relay: c.relay, Local: local, Services: c.services, Access: c.access,
	}
	cfg.Hosts = append(httpapi.LoopbackNames(), c.cfg.HTTPHosts...)
	if secured {
		cfg.Hosts = []string{"*"} // TLS proves to the client that the name is this node's
	}
	s := httpapi.NewServer(cfg)
	s.Handler = c.farewell.wrap(s.Handler)
	s.ConnState = c.crowd.state
	return s
}

// number numbers a write, as a server does with its own clients'.
func (c *Client) number(req *http.Request) (done func(), ok bool) {
	if dc := req.URL.Query().Get("dc"); dc != "" && !strings.EqualFold(dc, c.cfg.datacenter()) {
		return nil, false // the number does not reach another datacenter
	}
	seq, floor, ok := c.window.Begin()
	if !ok {
		return nil, false
	}
	req.Header.Set(writeHeader, writeNumber(kv.ID{Origin: c.origin, Seq: seq, Floor: floor}))
	return func() { c.window.End(seq) }, true
}

// gossipedServers returns the names, by address, of the live nodes that claim to be servers.
func (c *Client) gossipedServers() map[string]string {
	all := map[string]string{}
	if p := c.pool.Load(); p != nil {
		for _, m := range p.Members() {
			if m.Tags["role"] == "consul" && m.Status == gossip.Alive {
				all[m.Address] = m.Name
			}
		}
	}
	return all
}

func (c *Client) dial(ctx context.Context, _, address string) (net.Conn, error) {
	return c.mux.Dial(ctx, peernet.Peer{ID: c.gossipedServers()[address], Addr: address}, peernet.Route{Kind: peernet.KindAPI, Partition: ""})
}

// find asks servers for the cluster, joins its gossip, and tracks its servers until the node stops.
func (c *Client) find() {
	told, digits := "", regexp.MustCompile(`\d`)
	for wait := 100 * time.Millisecond; ; wait = min(2*wait, 5*time.Second) {
		err := c.belong()
		if err == nil {
			c.gossip()
			c.wg.Go(func() { c.access.learn(c.ctx) })
			c.servers.Run(c.ctx)
			return
		}
		if why := err.Error(); digits.ReplaceAllString(why, "") != told && c.ctx.Err() == nil {
			told = digits.ReplaceAllString(why, "")
			c.log.Warn("no server of the cluster has answered yet", "error", err)
		}
		select {
		case <-time.After(wait):
		case <-c.ctx.Done():
			return
		}
	}
}

// belong finds out which cluster the node is of.
func (c *Client) belong() error {
	ctx, cancel := context.WithTimeout(c.ctx, 10*time.Second)
	defer cancel()
	addresses := c.cfg.Gossip.addresses(ctx)
	if len(addresses) == 0 {
		return errors.New("no address of one is known")
	}
	var errs []error
	for _, address := range addresses {
		s, err := c.ask(address)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("%s: %w", address, err))
		case c.cfg.ClusterID != "" && s.ClusterID != c.cfg.ClusterID, c.cfg.Cluster != "" && s.Cluster != c.cfg.Cluster:
			errs = append(errs, fmt.Errorf("%s is of the cluster %q with id %s, and this node of %q: one of the two has another cluster's address", address, s.Cluster, s.ClusterID, c.cfg.Cluster))
		default:
			c.mux.SetClusterID(s.ClusterID)
			return nil
		}
	}
	return errors.Join(errs...)
}

func (c *Client) ask(address string) (s api.NodeStores, err error) {
	ctx, cancel := context.WithTimeout(c.ctx, peernet.HandshakeTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/_status/stores", http.NoBody)
	if err != nil {
		return s, err
	}
	resp, err := c.relay.Transport.RoundTrip(req)
	if err != nil {
		return s, err
	}
	defer func() { _ = resp.Body.Close() }() // it was only read
	if resp.StatusCode != http.StatusOK {
		return s, fmt.Errorf("it answers %s", resp.Status)
	}
	return s, json.NewDecoder(io.LimitReader(resp.Body, maxResponse)).Decode(&s)
}

func (c *Client) gossip() {
	tags := map[string]string{"role": "node", "dc": c.cfg.Datacenter, "id": c.cfg.NodeID, "build": c.cfg.Version, "vsn": "2"}
	p := c.cfg.Gossip.pool(&c.cfg, c.mux, tags, c.services, c.dir, func() []gossip.Seed { return nil })
	c.mux.Handle(peernet.Route{Kind: peernet.KindGossip, Partition: ""}, c.cfg.Node, func(conn net.Conn, _ string) { p.Take(conn) })
	c.pool.Store(p)
	if c.ctx.Err() != nil { // Shutdown came between, and did not see it
		p.Close()
	}
}

func (c *Client) fail(err error) {
	c.stop.Do(func() {
		c.err = err
		c.log.Error("the node cannot go on and ends", "error", err)
		close(c.done)
	})
}

// Done is closed when the node has failed, or was shut down.
func (c *Client) Done() <-chan struct{} { return c.done }

// Wait waits for Done, and returns why the node failed; nil after a Shutdown.
func (c *Client) Wait() error {
	<-c.done
	return c.err
}

// HTTPAddr is host:port that the HTTP API listens on.
func (c *Client) HTTPAddr() string { return c.plain }

// Leave tells the others that the node goes on purpose. Shutdown comes next.
func (c *Client) Leave(ctx context.Context) error {
	if p := c.pool.Load(); p != nil {
		return p.Leave(ctx)
	}
	return nil
}

// Shutdown ends the node: first its clients, then the rest.
func (c *Client) Shutdown(ctx context.Context) error {
	if c.http != nil {
		stopHTTP(ctx, c.http, &c.farewell, c.crowd)
	}
	if c.dns != nil {
		_ = c.dns.Close() // nothing is lost with it
	}
	c.cancel()
	if c.services != nil {
		if err := c.services.Close(ctx); err != nil {
			c.log.Warn("the newest health of this node's services was not written down", "error", err)
		}
	}
	if p := c.pool.Load(); p != nil {
		p.Close()
	}
	if c.mux != nil {
		c.mux.Close()
	}
	c.sockets.Close()
	c.wg.Wait()
	c.stop.Do(func() { close(c.done) })
	return nil
}

// Limits of the connections to servers.
const (
	idleTimeout = time.Minute
	maxResponse = 1 << 20 // of responses that the node itself decodes
)

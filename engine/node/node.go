// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package node

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/http"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/console"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/failover"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/httpapi"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/auth"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/backup/live"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/catalog"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/discovery"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/names"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/stores"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// Node is a running engine. It implements httpapi.Backend.
type Node struct {
	cfg     Config
	log     hclog.Logger
	started time.Time
	origin  uint64 // of the ids of this process's writes

	stores      *stores.Set     // nil until the stores are locked
	partitions  []*partition    // in the order of the stores; constant after Start
	sockets     peernet.ConnSet // all that it has, of peers and of clients
	crowd       *crowd          // the clients among them
	mux         *peernet.Mux
	http        []webServer // plain, and over TLS where there are certificates
	farewell    farewell    // to their clients
	httpAddr    string
	httpsAddr   string // empty without TLS
	console     *console.Console
	writes      console.Latency // of this node's clients
	backups     *live.Backups
	gossip      atomic.Pointer[gossip.Pool] // nil without, and before it began
	differences discovery.Differences
	names       *names.Server  // nil without
	services    *checks.Agent  // that clients registered here
	wg          sync.WaitGroup // the HTTP servers, measure

	stopMeasure chan struct{} // closed by shutdown; nil where measure does not run

	access *auth.Resolver // who may do what

	leaving atomic.Bool // Leave was called

	up   atomic.Bool // start has ended well
	held atomic.Bool // an opening of a log was left behind: its disk hangs

	stop     sync.Once
	stopErr  error
	done     chan struct{} // closed when the node failed or was shut down
	finished sync.Once     // closes done
	mu       struct {
		sync.Mutex
		err error // why the node failed
	}
}

// Start opens the stores, joins or begins the raft groups and serves. It
// returns when all listeners are open. Those of the API open when the node is
// ready, or after a short wait; there may be no leader then. The node
// runs until Shutdown, whatever becomes of ctx afterwards.
//
// A disk that does not answer within Config.OpenTimeout ends the start with
// failover.ErrHung. The hung call keeps the store's locks, so the caller ends
// the process then.
func Start(ctx context.Context, cfg Config) (*Node, error) {
	checkHTTP := portChecker(cfg.ListenHTTP)
	cfg.setDefaults()
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	n := &Node{
		cfg: cfg, log: cfg.Logger, started: time.Now(),
		origin: rand.Uint64() | 1, // random, and never 0
		done:   make(chan struct{}),
		crowd:  newCrowd(cfg.Logger),
	}
	n.backups = n.newBackups()
	n.farewell.until, n.farewell.end = context.WithCancel(context.Background())
	clock := stores.NewDeadline(cfg.OpenTimeout)
	started := make(chan error, 1) // one result, whether somebody waits or not
	go func() { started <- n.start(ctx, clock, checkHTTP) }()
	select {
	case err := <-started:
		if err != nil {
			n.abandonStart(ctx)
			return nil, err
		}
		n.up.Store(true)
		return n, nil
	case <-n.done: // a disk hung for too long meanwhile, or the cluster has no place for it
		select {
		case <-started: //nolint:errcheck // Wait has the reason
			n.abandonStart(ctx)
		case <-time.After(stores.Grace): // by that disk
			n.sockets.Close()
		}
		return nil, n.Wait()
	case <-clock.Expired():
		n.sockets.Close() // the process may be held, and they with it
		return nil, fmt.Errorf("%w: the node did not start within %v: one of the disks of %s does not answer", failover.ErrHung, (time.Since(n.started) - stores.Grace).Round(time.Second), n.cfg.paths())
	}
}

// abandonStart ends what a start has begun that failed. The error to tell is the start's.
func (n *Node) abandonStart(ctx context.Context) {
	n.sockets.Close()
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 5*time.Second)
	defer cancel()
	_ = n.Shutdown(ctx)
}

func (n *Node) start(ctx context.Context, clock *stores.Deadline, checkHTTP func(address string) error) error {
	cfg := &n.cfg
	// What fails for reasons outside comes first: until all stores are ours
	// and the ports are free, nothing is written.
	var err error
	if n.stores, err = stores.Lock(stores.Options{
		Cluster: cfg.Cluster, ClusterID: cfg.ClusterID, Node: cfg.Node, NodeID: cfg.NodeID, Stores: cfg.Stores, Failover: cfg.Failover, LogStore: cfg.RaftLogStore,
		ConvertLog: cfg.ConvertLog, MaxSyncDefault: cfg.MaxSyncDefault, OpenTimeout: cfg.OpenTimeout, Disks: cfg.Disks, Fatal: n.giveUp, Logger: n.log,
	}); err != nil {
		return err
	}
	if err := checkPorts(cfg, checkHTTP); err != nil {
		return err
	}
	n.mux = cfg.newMux(n.sockets.Network(cfg.Network))
	if err := n.openPartitions(ctx, clock); err != nil {
		return err
	}
	if err := n.openServices(); err != nil {
		return err
	}
	if err := n.listenServer(); err != nil {
		return err
	}
	n.console = console.Start(console.Config{Source: n, Writes: &n.writes, Logger: n.log.Named("console")})
	n.stopMeasure = make(chan struct{})
	n.wg.Go(func() { n.measure(n.stopMeasure) })
	if cfg.FindServers {
		n.wg.Go(func() { n.find(n.stopMeasure) })
	}
	discovery.Announce(n.mux, cfg.discovery(), n.partitions[0].members.Servers)
	n.startGossip()
	n.mux.Serve()
	if err := n.SetBackup(cfg.Backup); err != nil {
		return err
	}
	var web []net.Listener
	if err := clock.Extend(startCatchUpTimeout, func() (err error) {
		n.awaitReady(ctx)
		web, err = listenHTTP(cfg, &n.sockets, n.crowd)
		return err
	}); err != nil {
		return err
	}
	n.httpAddr, n.httpsAddr = addresses(web)
	for i := range web {
		n.http = append(n.http, withFastPath(cfg, n.newHTTP(i > 0)))
	}
	passed := n.acceptPassed()
	n.http, web = append(n.http, withFastPath(cfg, n.newPassedHTTP())), append(web, passed)
	for i, s := range n.http {
		n.wg.Go(func() {
			if err := s.Serve(web[i]); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
				n.fail(fmt.Errorf("the HTTP API ended: %w", err))
			}
		})
	}
	n.names = startNames(cfg, n.namesHere())
	n.log.Info("the engine runs", "node", cfg.Node, "cluster", cfg.Cluster, "server", cfg.serverAddress(), "http", n.httpAddr, "https", n.httpsAddr, "stores", len(n.partitions))
	return nil
}

func (n *Node) newHTTP(secured bool) *http.Server {
	metrics := telemetry.Process()
	cfg := httpapi.Config{
		Backend: n, Logger: n.log.Named("http"), Metrics: metrics.JSON(), Prometheus: metrics.Prometheus(), Console: n.console, Times: n.cfg.Times,
		Services: n.services, Datacenter: n.cfg.Datacenter, Autopilot: n.autopilot(), Reload: n.cfg.Reload, Stop: n.cfg.Stop, Datacenters: elsewhere(n.cfg.Datacenters, n.cfg.RetryWindow, n.log), Stopping: n.farewell.until.Done(), Access: n.access,
	}
	cfg.Hosts = append(httpapi.LoopbackNames(), n.cfg.HTTPHosts...)
	if secured {
		cfg.Hosts = []string{"*"} // TLS proves to the client that the name is this node's
	}
	s := httpapi.NewServer(cfg)
	s.Handler = n.farewell.wrap(s.Handler)
	s.ConnState = n.crowd.state
	return s
}

func listenError(what, addr, field string, err error) error {
	return fmt.Errorf("listening for %s on %s: %w: is another engine running? Stop it, or choose another %s", what, addr, err, field)
}

// fail ends the node with the first background failure.
func (n *Node) fail(err error) {
	n.mu.Lock()
	first := n.mu.err == nil
	if first {
		n.mu.err = fmt.Errorf("%w: %w", ErrFailed, err)
	}
	n.mu.Unlock()
	if first {
		n.log.Error("the engine cannot go on and ends", "error", err)
		n.finished.Do(func() { close(n.done) })
	}
}

// Done is closed when the engine has failed, in which case the caller shuts
// it down and exits, or was shut down.
func (n *Node) Done() <-chan struct{} { return n.done }

// Wait waits for Done. It returns why the engine failed, wrapping ErrFailed,
// or nil after a Shutdown.
func (n *Node) Wait() error {
	<-n.done
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.mu.err
}

// HTTPAddr is host:port that the HTTP API listens on.
func (n *Node) HTTPAddr() string { return n.httpAddr }

// HTTPSAddr is host:port that it listens on over TLS, empty without.
func (n *Node) HTTPSAddr() string { return n.httpsAddr }

// Shutdown stops the engine: first the HTTP API (requests under way have a
// part of ctx's time to end) and the console, then each partition as
// partition.shutdown says, then the listener, the disk watcher, the sides and
// the stores' locks. It returns when all is closed or ctx ends, and may be
// called again.
func (n *Node) Shutdown(ctx context.Context) error {
	n.stop.Do(func() {
		n.stopErr = n.shutdown(ctx)
		n.finished.Do(func() { close(n.done) })
	})
	return n.stopErr
}

func (n *Node) shutdown(ctx context.Context) error {
	var errs []error
	if n.stopMeasure != nil {
		close(n.stopMeasure)
	}
	if n.http != nil {
		stopHTTP(ctx, n.http, &n.farewell, n.crowd)
	}
	n.wg.Wait()
	if n.console != nil {
		n.console.Close()
	}
	if n.names != nil {
		errs = append(errs, n.names.Close())
	}
	n.backups.Close()
	if pool := n.gossip.Load(); pool != nil {
		pool.Close()
	}
	if n.services != nil {
		errs = append(errs, n.services.Close(ctx))
	}
	var wg sync.WaitGroup
	var mu sync.Mutex
	for _, p := range n.partitions {
		wg.Go(func() {
			if err := p.Shutdown(ctx); err != nil {
				mu.Lock()
				errs = append(errs, err)
				mu.Unlock()
			}
		})
	}
	wg.Wait()
	if n.mux != nil {
		n.mux.Close()
	}
	n.sockets.Close() // those of a request that outlasts its time
	if n.stores != nil {
		errs = append(errs, n.stores.Stop(ctx))
		if errors.Join(errs...) == nil && !n.held.Load() { // else a lock must outlast what still writes
			return n.stores.Unlock(ctx)
		}
	}
	return errors.Join(errs...)
}

// giveUpTime is how long a node that ends for its disk takes to hand leadership over.
const giveUpTime = 500 * time.Millisecond

// cancelAttempt ends the node although a call hangs in the kernel, which keeps the
// process, and with it every socket, for as long as the disk hangs: so every
// socket is closed before anybody hears that the node failed, for who hears it
// ends the process, and peers and clients turn to others. Where the log is on
// its side leadership can still be handed over before, which saves the election.
//
// A node that is still starting serves nobody: its start fails with the error.
func (n *Node) giveUp(err error) {
	if !n.up.Load() {
		n.sockets.Close()
		n.fail(err)
		return
	}
	n.log.Error("the node ends: its disk takes no writes", "error", err)
	ctx, cancel := context.WithTimeout(context.Background(), giveUpTime)
	defer cancel()
	var wg sync.WaitGroup
	for _, p := range n.partitions {
		wg.Go(func() { p.Resign(ctx) })
	}
	wg.Wait()
	n.sockets.Close()
	for _, p := range n.partitions {
		p.Sever()
	}
	n.fail(err)
}

// openServices starts what clients registered with this node.
func (n *Node) openServices() (err error) {
	local := catalog.Local{Replica: n.partitions[0], Node: n.cfg.Node, Datacenter: n.cfg.datacenter()}
	n.services, err = checks.Open(checks.Config{
		Node: n.cfg.Node, Dir: filepath.Join(n.cfg.Stores[0].Path, checks.DirName), Catalog: local, Generation: local.Generation, Logger: n.log.Named("services"),
	})
	return err
}

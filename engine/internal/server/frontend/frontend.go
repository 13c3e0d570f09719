// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package frontend is the part of a node that faces the network, for servers and client nodes alike: the server port,
// the listeners of the HTTP API with their draining, DNS, gossip, and the relays to other datacenters.
// It also holds the node's first failure, because that closes its sockets.
//
// It contains no routes (package routes) and does not know whether requests are served locally or relayed.
package frontend

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/presented"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/diagnostics"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/usage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/gossip"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/peernet"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/wan"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/balancer"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/conntable"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/dnsserver"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/capacity"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// ErrFailed wraps the background failure that stopped a node.
var ErrFailed = errors.New("the engine failed")

// ErrOtherCluster stops a node that has not failed, but must start again to join another cluster.
var ErrOtherCluster = errors.New("this node restarts to join another cluster")

// A Frontend owns every listener and connection of a node.
type Frontend struct {
	opts    Options
	log     hclog.Logger
	sockets peernet.ConnSet
	mux     *peernet.Mux
	conns   *conntable.Table
	admit   *admission.Controller
	cache   *memo.Cache
	usage   *usage.Meter
	support *diagnostics.Service
	wan     *wan.Pool // nil without a WAN port
	gossip  atomic.Pointer[gossip.Pool]
	// configured is what gossip's join addresses last resolved to.
	configured atomic.Pointer[[]string]
	names      atomic.Pointer[dnsserver.Source]
	// explainer is nil until StartDNS, which may follow the first request.
	explainer atomic.Pointer[dnsserver.Explainer]

	proof      peernet.KeyProof
	storedKeys storedKeys

	unopened unopened
	// inherits is closed by Inherit.
	inherits chan struct{}

	metricNames telemetry.Names
	findings    clusterstatus.Gauges
	statusView  atomic.Pointer[func() clusterstatus.View] // nil until the API is served

	// Set during the start. The loop that retries DNS also adds to dns.
	http                []webServer
	httpAddr, httpsAddr string
	dns                 []*dnsserver.Server
	dnsFront            dnsserver.Front // may be nil
	handover            *handover       // nil without ServePending

	balancer    balancer.Tracker
	ofAgent     agenthttp.HostFindings
	revocations revocations
	clients     *presented.Watch

	drainer drainer
	wg      sync.WaitGroup // the HTTP servers, and the loops of Every

	failure  atomic.Pointer[error]
	stop     sync.Once
	stopErr  error
	done     chan struct{}
	finished sync.Once // closes done
}

// New returns a Frontend that listens nowhere yet. The caller must call Drain and Close, inside Stop.
func New(o Options) *Frontend {
	files := conntable.DivideDescriptors(capacity.OpenFiles())
	o.Limits.Descriptors = min(cmp.Or(o.Limits.Descriptors, math.MaxInt), files.Clients)
	f := &Frontend{
		opts: o, log: o.Logger, done: make(chan struct{}), inherits: make(chan struct{}), cache: newCache(telemetry.Process()),
		admit: admission.NewController(o.Limits, o.RetryWindow, o.Logger),
	}
	f.metricNames = o.metricNames()
	f.metricNames.Computed = f.readFindings
	f.clients = presented.New(o.Logger)
	f.wan = f.newWAN()
	f.usage = usage.New(f.Budget())
	f.conns = conntable.New(f.admit, o.Limits, files.Spare)
	f.mux = peernet.NewMux(f.withKey(peernet.Options{
		Node: o.Node, ClusterID: o.ClusterID, Servers: o.Servers, Network: f.sockets.Network(o.Network), Security: o.Security, Revoker: f.refuseRevoked, Logger: o.Logger,
		Ledger: f.Budget(), Gate: f.admit.Gate(), Descriptors: capacity.OpenFiles(),
		Address: o.AdvertiseAddress, OnCopy: f.Fail, TimeOfDay: o.TimeOfDay,
	}))
	metrics := func() http.Handler { return telemetry.Process().PrometheusWith(f.metricNames) }
	f.support = diagnostics.New(diagnostics.Config{Node: o.Node, Log: o.Logger, Metrics: metrics, Mux: f.mux})
	f.drainer.ctx, f.drainer.cancel = context.WithCancel(context.Background())
	return f
}

// newCache returns the cache that all listeners of a node share.
func newCache(m *telemetry.Sink) *memo.Cache {
	return memo.New(memo.Config{Metrics: memo.Metrics{
		Hits: m.Counter("read.cache.hits"), Builds: m.Counter("read.cache.builds"), Bytes: m.Gauge("read.cache.bytes"),
	}})
}

// Mux returns the multiplexer of the server port.
func (f *Frontend) Mux() *peernet.Mux { return f.mux }

// Budget returns the node's ledger.
func (f *Frontend) Budget() *budget.Ledger { return f.admit.Ledger() }

// SetDataSize gives clients the memory that the node's data leaves.
func (f *Frontend) SetDataSize(bytes int64) { f.admit.SetDataSize(bytes) }

// FollowData lets admission see the writes that a server applies.
func (f *Frontend) FollowData(data *admission.Quota) { f.admit.FollowData(data) }

// Usage returns the meter of the node's clients and key prefixes.
func (f *Frontend) Usage() *usage.Meter { return f.usage }

// SetRoundTrip adapts admission to the round trip between this server and a majority.
func (f *Frontend) SetRoundTrip(trip time.Duration) { f.admit.SetRoundTrip(trip) }

// ListenPeers opens the server port. Connections wait until Mux().Serve is called.
func (f *Frontend) ListenPeers() error {
	if err := f.mux.Listen(f.opts.ServerAddress); err != nil {
		return f.opts.serverPortError(err)
	}
	if address := f.opts.Listeners.Gossip; address != "" && address != f.opts.ServerAddress {
		f.mux.AddListener(f.listenEventually("the gossip port", "ports.serf_lan", address, f.sockets.Network(f.opts.Network).Listen))
	}
	return nil
}

// PutBeforeDNS lets front respond to the DNS queries. Call it before StartDNS.
func (f *Frontend) PutBeforeDNS(front dnsserver.Front) { f.dnsFront = front }

// StartDNS serves DNS from a source, if that is configured. A port that is in use is reported and retried.
// A further call only replaces the source.
func (f *Frontend) StartDNS(source dnsserver.Source) {
	o := &f.opts
	started := f.names.Swap(&source) != nil
	if started {
		return
	}
	cfg := dnsserver.Config{
		Options: o.DNS, Address: o.DNSAddress, Domain: o.Domain, Datacenter: o.Datacenter, Source: currentNames{f}, Logger: f.log.Named("dns"), Listen: o.ListenDNS,
		Ledger: f.Budget(), Gate: f.admit.Gate(), Descriptors: capacity.OpenFiles(), Relays: o.Relays, Metrics: telemetry.Process(), Node: o.Node,
		Front: f.dnsFront,
	}
	var closed []string
	if o.DNSAddress != "" {
		closed = append([]string{o.DNSAddress}, o.Listeners.DNS...)
	}
	closed = f.listenDNS(cfg, closed)
	f.wg.Go(func() { f.openDNSLater(cfg, closed) })
}

// Every calls fn immediately and then periodically, in a goroutine that Drain stops. Call it during the start only.
// Nodes whose clocks agree call fn at the same time, so it must not make all client nodes contact a server.
func (f *Frontend) Every(interval time.Duration, fn func(now time.Time)) {
	f.wg.Go(func() {
		tick := time.NewTimer(alignedtick.Until(interval))
		defer tick.Stop()
		for {
			fn(time.Now())
			select {
			case <-tick.C:
				tick.Reset(alignedtick.Until(interval))
			case <-f.Draining().Done():
				return
			}
		}
	})
}

// Problems returns the limits that the front end is approaching. It reads memory only.
func (f *Frontend) Problems(now time.Time) (found []api.Problem) {
	found = append(found, f.opts.ConfigProblems...)
	found = append(found, f.unopened.problems()...)
	if f.wan != nil {
		found = append(found, f.wan.Problems()...)
	}
	if f.opts.HostProblems != nil {
		found = append(found, f.opts.HostProblems()...)
	}
	found = append(found, f.ofAgent.Problems(now)...)
	found = append(found, f.admit.Problems(now)...)
	if p := f.usage.Problem(); p != nil {
		found = append(found, *p)
	}
	if pool := f.Gossip(); pool != nil {
		found = append(found, f.gossipProblems(pool)...)
	}
	if p := f.keyProblem(); p != nil {
		found = append(found, *p)
	}
	if p := f.balancer.Problem(); p != nil {
		p.Kind = string(health.Draining)
		found = append(found, *p)
	}
	if renewer, ok := f.opts.Security.(CertificateRenewer); ok {
		if p := renewer.Problem(); p != nil {
			found = append(found, *p)
		}
	}
	for _, c := range f.certificates() {
		if p := c.problem(now); p != nil {
			found = append(found, *p)
		}
	}
	return append(found, f.clients.Problems(now)...)
}

// Draining is canceled when Drain starts. Blocking queries must return then.
func (f *Frontend) Draining() context.Context { return f.drainer.ctx }

// Drain lets clients move to other nodes, and stops HTTP, DNS and gossip. The server port stays open.
func (f *Frontend) Drain(ctx context.Context) (err error) {
	f.drainer.drain(f.conns)
	f.stopHTTP(ctx)
	f.wg.Wait()
	for _, dns := range f.dns {
		err = errors.Join(err, dns.Close())
	}
	if pool := f.Gossip(); pool != nil {
		pool.Close()
	}
	return err
}

// Sever closes every listener and connection immediately. It is safe at any time, and waits for no disk.
func (f *Frontend) Sever() { f.sockets.Close() }

// Close closes the server port and all remaining connections.
func (f *Frontend) Close() {
	f.mux.Close()
	f.Sever()
	f.support.Close()
}

// Stop runs the node's shutdown once, closes Done, and returns the same result on every call.
func (f *Frontend) Stop(shutdown func() error) error {
	f.stop.Do(func() {
		f.stopErr = shutdown()
		f.finished.Do(func() { close(f.done) })
	})
	return f.stopErr
}

// Fail records the first background failure and closes Done.
func (f *Frontend) Fail(err error) {
	if f.failure.CompareAndSwap(nil, new(fmt.Errorf("%w: %w", ErrFailed, err))) {
		f.log.Error("the engine is exiting after a fatal error", "error", err)
		f.finished.Do(func() { close(f.done) })
	}
}

// RestartInOtherCluster closes Done with an ErrOtherCluster, unless the node has failed.
func (f *Frontend) RestartInOtherCluster(id, why string) {
	if f.failure.CompareAndSwap(nil, new(fmt.Errorf("%w, with the ID %s: %s", ErrOtherCluster, id, why))) {
		f.finished.Do(func() { close(f.done) })
	}
}

// Done is closed when the node has failed or was stopped.
func (f *Frontend) Done() <-chan struct{} { return f.done }

// Wait waits for Done, and returns the failure or nil.
func (f *Frontend) Wait() error {
	<-f.done
	if err := f.failure.Load(); err != nil {
		return *err
	}
	return nil
}

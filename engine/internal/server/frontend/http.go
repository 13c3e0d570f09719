// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package frontend

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/conntable"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/fastpath"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/server/httpmetrics"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// ServeAPI opens the listeners of the HTTP API and serves it. It completes cfg with what all nodes have in common.
// Call it only when requests can be served: a client whose connection is refused tries another node immediately.
// After ServePending, it only replaces the handlers.
func (f *Frontend) ServeAPI(cfg wiring.Config) error {
	f.exportFindings(cfg)
	if h := f.handover; h != nil {
		h.api = cfg
		close(h.done)
		return nil
	}
	return f.openAPI(cfg)
}

func (f *Frontend) openAPI(cfg wiring.Config) error {
	if err := f.listenAPI(cfg); err != nil {
		return err
	}
	logged := reminders{}
	f.Every(time.Second, func(now time.Time) {
		f.checkCertificates(logged, now)
		f.usage.Observe(telemetry.Process())
		f.conns.Observe(telemetry.Process())
	})
	f.wg.Go(func() {
		telemetry.Process().Push(f.Draining(), f.opts.metricReceivers(), f.metricNames, f.log.Named("telemetry"))
	})
	return f.serveBalancer(cfg)
}

// serveClients serves the API on a listener that clients connect to directly.
func (f *Frontend) serveClients(cfg wiring.Config, ln net.Listener, anyHost bool) {
	s := f.newHTTP(cfg, anyHost)
	s.Handler = f.balancer.CloseWhileDraining(s.Handler)
	f.conns.Attach(s, false)
	var server *fastpath.Server
	if cfg.Front != nil { // its proxy uses requests after the handler returns, which the fast path does not allow
		server = fastpath.New(s, nil)
	} else {
		server = withFastPath(&f.opts, s)
	}
	server.CancelsReads = cfg.Relay != nil // a relayed read may wait for a server
	server.Handshook = f.observeHandshake
	f.serve(server, ln)
}

// HTTPAddr returns the address of the first plain TCP listener, or the empty string.
func (f *Frontend) HTTPAddr() string { return f.httpAddr }

// HTTPSAddr returns the address of the first TLS listener, or the empty string.
func (f *Frontend) HTTPSAddr() string { return f.httpsAddr }

func (f *Frontend) newHTTP(cfg wiring.Config, anyHost bool) *http.Server {
	s := wiring.NewServer(f.withCommon(cfg, anyHost))
	if f.Pending() {
		build := func(next wiring.Config) http.Handler { return wiring.NewHandler(f.withCommon(next, anyHost)) }
		s.Handler = f.handover.wrap(s.Handler, build, f.Draining().Done())
	}
	s.Handler = f.drainer.wrap(httpmetrics.Timed(telemetry.Process(), httpmetrics.CountFailures(telemetry.Process(), s.Handler)))
	return s
}

// withCommon completes cfg with what all nodes have in common.
func (f *Frontend) withCommon(cfg wiring.Config, anyHost bool) wiring.Config {
	o, metrics := &f.opts, telemetry.Process()
	cfg.Logger, cfg.Metrics, cfg.Prometheus = f.log.Named("http"), metrics.JSONWith(f.metricNames), metrics.PrometheusWith(f.metricNames)
	cfg.Common, cfg.Stopping = o.Common, f.Draining().Done()
	cfg.Addresses = agenthttp.Addresses{Server: o.AdvertiseAddress, DNS: o.DNSAddress, Domain: o.Domain}
	_, cfg.GossipPort, _ = net.SplitHostPort(o.Listeners.Gossip) // empty without that listener
	cfg.Hosts = append(loopbackNames(), o.HTTPHosts...)
	if anyHost {
		cfg.Hosts = []string{"*"} // either TLS proves to the client that the name is this node's, or no browser can reach the listener
	}
	cfg.Admission, cfg.Drainer, cfg.Cache = f.admit, &f.balancer, f.cache
	cfg.Usage = f.usage
	cfg.HostFindings = &f.ofAgent
	cfg.Explainer = f
	if f.mux != nil {
		cfg.ClockProblem = f.mux.ClockProblem
	}
	cfg.Diagnostics = f.support
	return cfg
}

func (f *Frontend) serve(s webServer, ln net.Listener) {
	f.http = append(f.http, s)
	f.wg.Go(func() {
		if err := s.Serve(ln); !errors.Is(err, http.ErrServerClosed) && !errors.Is(err, net.ErrClosed) {
			f.Fail(fmt.Errorf("the HTTP API stopped: %w", err))
		}
	})
}

// webServer is a server of the HTTP API.
type webServer interface {
	Serve(ln net.Listener) error
	Shutdown(ctx context.Context) error
	Close() error
}

// withFastPath puts the fast path for short requests in front of s, unless it is disabled.
func withFastPath(cfg *Options, s *http.Server) *fastpath.Server {
	if cfg.DisableHTTPFastPath {
		return fastpath.New(s, nil) // only for the State and the Account of its connections
	}
	return fastpath.New(s, routes.Brief)
}

// drainTime is how long requests in flight have to complete.
const drainTime = 2 * time.Second

// stopHTTP stops the HTTP servers, gracefully for up to drainTime.
func (f *Frontend) stopHTTP(ctx context.Context) {
	drain, cancel := context.WithTimeout(ctx, drainTime)
	defer cancel()
	var wg sync.WaitGroup
	for _, s := range f.http {
		wg.Go(func() {
			if err := s.Shutdown(drain); err != nil {
				_ = s.Close() // cuts off the remaining requests
			}
		})
	}
	wg.Wait()
}

// drainer moves clients off a node that is stopping. A client that sends a write just as its connection closes cannot know
// the outcome, and must not retry. So for a while every response closes its connection, which makes engine/api switch to
// another node. Only then are the idle connections and the listener closed. The listener stays open until then, because
// closing it resets the connections that it has not accepted.
type drainer struct {
	draining atomic.Bool
	// ctx is canceled when draining starts, which makes blocking queries return.
	ctx    context.Context // the node's own, for all requests
	cancel context.CancelFunc
}

const (
	// drainQuiet is how long each client has for one more request, or a new client for its first. A client that is idle
	// for that long is unlikely to send a request just as its connection closes.
	drainQuiet = 300 * time.Millisecond
	// drainLimit limits draining, because some clients reconnect regardless.
	drainLimit = 2 * time.Second
)

// wrap makes every response close its connection during draining.
func (d *drainer) wrap(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if d.draining.Load() {
			w.Header().Set("Connection", "close")
		}
		next.ServeHTTP(w, req)
	})
}

// drain waits until all clients have left or are idle, at most for drainLimit.
func (d *drainer) drain(clients *conntable.Table) {
	d.draining.Store(true)
	d.cancel()
	tick := time.NewTicker(5 * time.Millisecond)
	defer tick.Stop()
	start := time.Now()
	for clients.HasClients() && time.Since(start) < drainLimit {
		if now := <-tick.C; now.Sub(start) >= drainQuiet && clients.Quiet(now.Add(-drainQuiet)) {
			return
		}
	}
}

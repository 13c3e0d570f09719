// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package wiring connects the packages that serve the HTTP API, and declares what they need from a node: a [Server] or a
// [Client]. No handler discovers a method by type assertion, so a node that lacks one does not compile.
package wiring

import (
	"cmp"
	"context"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/memo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/aclhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/agenthttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/cataloghttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/explainhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/kvhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/operatorhttp"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/budget"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/usage"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/cpus"
)

// Config configures the HTTP API. Backend and Access are required. A route whose optional part is nil responds with 501.
type Config struct {
	Common

	Backend Backend
	// Access resolves tokens. Restrictions apply in addition to it.
	Access authz.Access
	// Hosts are the names, without port, that are accepted in the Host header in addition to IP addresses and
	// localhost. "*" allows any name.
	Hosts []string
	// Admission limits clients; nil imposes no limits.
	Admission *admission.Controller
	// Cache shares responses between requests, and Usage reports who uses the node. If either is nil, the handler has its own.
	Cache  *memo.Cache
	Usage  *usage.Meter
	Logger hclog.Logger
	// Stopping is closed to terminate streaming responses.
	Stopping <-chan struct{}

	// Datacenters are the other datacenters that ?dc may select.
	Datacenters request.Datacenters
	// Addresses and GossipPort are reported in /v1/agent/self.
	Addresses  agenthttp.Addresses
	GossipPort string
	// Autopilot is the default autopilot configuration.
	Autopilot operatorhttp.Autopilot
	// ServersByNodeID identifies servers by the IDs of their nodes, as Consul does, unless a request has ?server-ids.
	ServersByNodeID bool

	// The optional parts, with the routes that they serve.
	Metrics, Prometheus http.Handler            // /v1/agent/metrics, as JSON and for ?format=prometheus
	Console             http.Handler            // /ui, which responds with 404 without it
	Surveyor            *clusterstatus.Surveyor // /_status/cluster
	Services            *localstate.Agent       // the node's own services and checks
	Drainer             agenthttp.Drainer       // /v1/agent/drain
	HostFindings        *agenthttp.HostFindings // /v1/agent/findings
	Diagnostics         agenthttp.Diagnoser     // /v1/agent/diagnostics
	Explainer           explainhttp.Explainer   // /v1/agent/explain

	// These are set on a client node. Relay serves every route that the node does not serve itself, and Views serves reads of
	// services and watched keys.
	ClientNode bool
	Relay      http.Handler
	Views      *views.Store

	// These are as in request.Node.
	ClockProblem func() *api.Problem
	WAN          bool
	// Front is nil unless a client node stands in front of a Consul agent.
	Front Front
	// Wrap, if set, puts a handler in front of admission and the routes. It receives this configuration.
	Wrap func(*Config, http.Handler) http.Handler
}

// Connection limits.
const (
	readHeaderTimeout = 10 * time.Second
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 64 << 10
)

// NewServer returns a server with all limits set, ready for Serve. The caller must close it.
func NewServer(cfg Config) *http.Server {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	bodyTimeout := admission.DefaultBodyTimeout
	if cfg.Admission != nil {
		bodyTimeout = cfg.Admission.BodyTimeout()
	}
	s := &http.Server{
		Handler:           NewHandler(cfg),
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       bodyTimeout, // covers only the request body, so it does not affect blocking queries
		WriteTimeout:      request.WriteTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
	s.MaxHeaderValueCount = s.MaxHeaderBytes // headers are limited by their size, not by their number
	if cfg.Admission == nil {                // a node's own gate would come with its connections
		g := cpugate.New(cpus.Count(), nil)
		s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
			return g.For(ctx, budget.Remote(conn.RemoteAddr().String()))
		}
	}
	return s
}

// NewHandler returns the whole API as one handler.
func NewHandler(cfg Config) http.Handler {
	cfg.Restrictions = cfg.restrictions()
	if cfg.Cache == nil {
		cfg.Cache = memo.New(memo.Config{})
	}
	backend := cfg.Backend.methods
	joiner := cfg.Backend.joiner
	node := newNode(&cfg)
	guard := authz.New(node, authz.Config{
		Backend: backend, Joiner: joiner, Access: cfg.Access, Restrictions: cfg.Restrictions,
		Services: cfg.Services, Admission: cfg.Admission, IsStatusKey: cfg.IsStatusKey,
	})
	reader := blocking.NewReader(node, guard, backend)
	others := prepared.NewOthers(node.Datacenters)
	var held cataloghttp.Views
	if cfg.Views != nil {
		held = reader.Views(cfg.Views)
	}
	var router *routes.Router
	self := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { router.ServeHTTP(w, r) })
	endpoints := routes.Endpoints{
		Explain: explainhttp.New(node, guard, cfg.Explainer, self),
		KV:      kvhttp.New(node, guard, reader, reader.Views(cfg.Views), backend, cfg.Cache),
		Catalog: cataloghttp.New(node, guard, reader, held, others, cfg.Cache),
		ACL:     aclhttp.New(node, guard, reader),
		Agent: agenthttp.New(node, guard, reader, agenthttp.Config{
			Backend: backend, Joiner: joiner, Mover: cfg.Backend.mover, Others: others, Metrics: cfg.Metrics, Prometheus: cfg.Prometheus,
			Addresses: cfg.Addresses, GossipPort: cfg.GossipPort, Drainer: cfg.Drainer, Reload: cfg.Reload, Stop: cfg.Stop, Diagnostics: cfg.Diagnostics,
			HostFindings: cfg.HostFindings, Cache: cfg.Cache,
		}),
		Operator: operatorhttp.New(node, guard, reader, operatorhttp.Config{
			Backend: backend, Surveyor: cfg.Surveyor, Autopilot: cfg.Autopilot, ServersByNodeID: cfg.ServersByNodeID, Drainer: cfg.Drainer,
		}),
	}
	router = routes.New(node, guard, reader, routes.Config{
		Endpoints: endpoints, Hosts: slices.Clone(cfg.Hosts), Console: cfg.Console,
		Relay: cfg.Relay, ClientNode: cfg.ClientNode, Views: held != nil,
	})
	var handler http.Handler = router
	if cfg.Front != nil {
		handler = cfg.Front.Handler(router, newScreen(node, &cfg))
	}
	handler = guard.Limited(handler, routes.Traits)
	if !node.Relays { // the servers count the requests for keys
		handler = node.Usage.Prefixes().Handler("/v1/kv/", handler)
	}
	if cfg.Wrap != nil {
		handler = cfg.Wrap(&cfg, handler)
	}
	return withHeaders(handler, cfg.Restrictions.ResponseHeaders)
}

// newNode returns the description of the node that all endpoints share.
func newNode(cfg *Config) *request.Node {
	node := &request.Node{
		Status:       cfg.Backend.methods,
		Pool:         cfg.Backend.methods.Gossip,
		Joins:        cfg.Backend.joiner != nil,
		Log:          cfg.Logger,
		Datacenter:   strings.ToLower(cmp.Or(cfg.Datacenter, "dc1")),
		Datacenters:  cfg.Datacenters,
		WAN:          cfg.WAN,
		ClockProblem: cfg.ClockProblem,
		Relays:       cfg.Relay != nil,
		Times:        cfg.Times.WithDefaults(),
		Stopping:     cfg.Stopping,
		Budget:       cfg.Admission.Ledger(),
		Usage:        cfg.Usage,
	}
	if node.Datacenters == nil {
		node.Datacenters = func() map[string]request.RemoteDatacenter { return nil }
	}
	if node.Log == nil {
		node.Log = hclog.NewNullLogger()
	}
	if node.Usage == nil {
		node.Usage = usage.New(node.Budget)
	}
	return node
}

// withHeaders adds headers to the responses to a node's own clients. A client node adds its own to those that it relays.
func withHeaders(next http.Handler, headers http.Header) http.Handler {
	if len(headers) == 0 {
		return next
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if request.OriginOf(r.Context()) == nil {
			for name, values := range headers {
				w.Header()[name] = slices.Clip(values) // all responses share the array
			}
		}
		next.ServeHTTP(w, r)
	})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package httpapi

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/admission"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/login"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/compress"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/revocation"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/features/clusterstatus"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/prepared"
)

// Config configures the HTTP API.
type Config struct {
	Backend Backend
	Logger  hclog.Logger
	// Metrics serves /v1/agent/metrics as JSON, and Prometheus serves it for ?format=prometheus. A nil handler results
	// in 501.
	Metrics, Prometheus http.Handler
	// Console, if not nil, serves /ui and the paths below it.
	Console http.Handler
	// Surveyor serves /_status/cluster. The type is internal, so setting it from another module is not supported.
	Surveyor *clusterstatus.Surveyor
	// Hosts are the names, without port, that are accepted in the Host header in addition to IP addresses and
	// localhost. "*" allows any name.
	Hosts []string
	// Datacenter is the name of the local datacenter, dc1 by default. As in Consul, it is converted to lower case.
	Datacenter string
	// Services holds the services that clients register with this node. If it is nil, those endpoints return 501. The
	// type is internal, so setting it from another module is not supported.
	Services *localstate.Agent
	// Autopilot is the default autopilot configuration.
	Autopilot Autopilot
	// ServersByNodeID identifies servers by the IDs of their nodes, as Consul does, unless a request has ?server-ids.
	ServersByNodeID bool
	// Addresses are reported in /v1/agent/self.
	Addresses Addresses
	// Reload applies a changed configuration. If it is nil, /v1/agent/reload returns 501.
	Reload func(context.Context) error
	// Stop shuts the process down gracefully. If it is nil, /v1/agent/leave returns 501.
	Stop func()
	// Datacenters are the other datacenters that ?dc may select, by name.
	Datacenters map[string]Elsewhere
	// Relay is set on a client node. It serves every request whose path does not start with one of the prefixes in
	// Local.
	Relay http.Handler
	Local []string
	// ClientNode also exempts from Relay the routes that a client node serves itself, such as those below /v1/agent/.
	ClientNode bool
	// Drainer serves /v1/agent/drain; 501 if it is nil.
	Drainer Drainer
	// Stopping is closed to terminate streaming responses.
	Stopping <-chan struct{}
	// Access resolves tokens. If it is nil, every request is allowed.
	Access Access
	// Restrictions apply in addition to Access.
	Restrictions Restrictions
	// Times limits the durations that clients may request.
	Times Times
	// Admission limits clients; nil imposes no limits. The type is internal, so setting it from another module is not supported.
	Admission *admission.Controller
}

// Times limits the durations that clients may request. A zero field selects Consul's default.
type Times struct {
	SessionTTLMin time.Duration // minimum session TTL; 10 s by default
	Wait, MaxWait time.Duration // default and maximum wait of a blocking query; 5 and 10 min by default
}

func (t Times) withDefaults() Times {
	t.SessionTTLMin, t.Wait, t.MaxWait = cmp.Or(t.SessionTTLMin, minSessionTTL), cmp.Or(t.Wait, defaultWaitTime), cmp.Or(t.MaxWait, maxWaitTime)
	return t
}

// Connection limits. writeTimeout covers a whole response, which bounds a slow reader of a large list.
const (
	readHeaderTimeout = 10 * time.Second
	writeTimeout      = 5 * time.Minute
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
	return &http.Server{
		Handler:           NewHandler(cfg),
		ReadHeaderTimeout: readHeaderTimeout,
		ReadTimeout:       bodyTimeout, // covers only the request body, so it does not affect blocking queries
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
}

// NewHandler returns the whole API as one handler.
func NewHandler(cfg Config) http.Handler { return newHandler(cfg).limited(cfg.Admission) }

func newHandler(cfg Config) *handler {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	access := cfg.Access
	if access == nil {
		access = allowAll{}
	}
	starting, _ := access.(startingAccess)
	cfg.Restrictions.ACL.Start()
	return &handler{
		backend: cfg.Backend, optional: optionalOf(cfg.Backend), access: access, starting: starting, data: newGuard(cfg.Backend, access),
		audit: &audit{log: cfg.Logger.Named("audit")}, lists: newGate(maxLists), archives: make(chan struct{}, maxArchives), restoring: make(chan struct{}, 1), log: cfg.Logger,
		metrics: cfg.Metrics, prometheus: cfg.Prometheus, console: cfg.Console, surveyor: cfg.Surveyor,
		times: cfg.Times.withDefaults(), hosts: slices.Clone(cfg.Hosts), anyHost: slices.Contains(cfg.Hosts, "*"),
		services: cfg.Services, datacenter: strings.ToLower(cmp.Or(cfg.Datacenter, "dc1")), autopilot: cfg.Autopilot, reload: cfg.Reload, stop: cfg.Stop, datacenters: cfg.Datacenters, relay: cfg.Relay, localPrefixes: slices.Clone(cfg.Local), clientNode: cfg.ClientNode,
		monitors: make(chan struct{}, maxMonitors), stopping: cfg.Stopping, drainer: cfg.Drainer,
		restrictions: cfg.Restrictions, authorities: authoritiesOf(cfg.Datacenters),
		others: prepared.NewOthers(cfg.Datacenters), byNodeID: cfg.ServersByNodeID, addresses: cfg.Addresses,
	}
}

// handler serves the API. It does its own routing, because http.ServeMux cleans paths and a key may contain "//" and
// "..".
type handler struct {
	optional
	backend             statusBackend
	access              Access
	starting            startingAccess // access, if it implements that
	restrictions        Restrictions
	revocations         revocation.Watcher[watchKey]
	authorities         map[string]*acl.Authority // by remote datacenter
	audit               *audit
	data                *guard // the only access to keys, sessions, services and other client data
	lists               *gate
	archives            chan struct{} // one per archive that is sent; depth maxArchives; never closed
	restoring           chan struct{} // one per restore; depth 1; never closed
	monitors            chan struct{} // one per client that reads the log; depth maxMonitors; never closed
	log                 hclog.Logger
	metrics, prometheus http.Handler
	console             http.Handler
	surveyor            *clusterstatus.Surveyor
	times               Times
	hosts               []string
	anyHost             bool
	services            *localstate.Agent
	datacenter          string
	autopilot           Autopilot
	reload              func(context.Context) error
	stop                func()
	datacenters         map[string]Elsewhere
	relay               http.Handler
	localPrefixes       []string // path prefixes that are not relayed
	clientNode          bool
	stopping            <-chan struct{}
	drainer             Drainer
	crossOrigin         http.CrossOriginProtection
	others              *prepared.Others // remote datacenters
	authMethods         login.Cache
	byNodeID            bool
	addresses           Addresses
}

// statusBackend is the part of Backend that handlers may call without an ACL check. It reports the status of the node and its
// cluster.
type statusBackend interface {
	LeaderAddress(partition string) (string, error)
	RaftConfiguration(partition string) (api.RaftConfiguration, error)
	Settings() api.Settings
	Stores() api.NodeStores
}

// optional holds the optional interfaces of a Backend. A field is nil if the backend does not implement it. The
// interfaces that read or write client data are in guard.
type optional struct {
	archiver     Archiver
	gossiper     Gossiper
	hoster       Hoster
	leaver       Leaver
	leveler      Leveler
	memberLister MemberLister
	migrator     migrator
	readiness    ReadinessReporter
	remover      Remover
	restorer     Restorer
	setup        SetupGate
	transferrer  Transferrer
	waiter       Waiter
}

func optionalOf(b Backend) (o optional) {
	o.archiver, _ = b.(Archiver)
	o.gossiper, _ = b.(Gossiper)
	o.hoster, _ = b.(Hoster)
	o.leaver, _ = b.(Leaver)
	o.leveler, _ = b.(Leveler)
	o.memberLister, _ = b.(MemberLister)
	o.migrator, _ = b.(migrator)
	o.readiness, _ = b.(ReadinessReporter)
	o.remover, _ = b.(Remover)
	o.restorer, _ = b.(Restorer)
	o.setup, _ = b.(SetupGate)
	o.transferrer, _ = b.(Transferrer)
	o.waiter, _ = b.(Waiter)
	return o
}

const (
	kvPath      = "/v1/kv/"
	consolePath = "/ui"
)

// ServeHTTP implements http.Handler.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer h.recover(w, r)
	if !h.hostAllowed(r.Host) {
		fail(w, http.StatusForbidden, fmt.Sprintf("this server does not accept the host name %q: "+
			"use its IP address or localhost, or allow the name with http_hosts in the engine's configuration or --http-host of holdfast start", hostname(r.Host)))
		return
	}
	if err := h.crossOrigin.Check(r); err != nil {
		fail(w, http.StatusForbidden, "cross-origin writes are not allowed: "+err.Error())
		return
	}
	r, err := h.restrict(r)
	if err != nil {
		h.refuse(w, r, err)
		return
	}
	if compresses(r) {
		compressed := &compress.Writer{ResponseWriter: w}
		defer compressed.Close()
		w = compressed
	}
	path := r.URL.Path
	if there := h.remoteDatacenter(r.URL.RawQuery); there != nil {
		if err := h.forward(w, r, there); err != nil {
			h.refuse(w, r, err)
		}
		return
	}
	if h.relay != nil && h.relayed(r) {
		h.relay.ServeHTTP(w, r)
		return
	}
	pending := h.setup != nil && h.setup.SetupPending() // before identify, which must see the ACL settings that open the cluster
	r = h.identify(w, r)
	if h.console != nil && (path == consolePath || strings.HasPrefix(path, consolePath+"/")) {
		h.console.ServeHTTP(w, r)
		return
	}
	route := findRoute(path)
	if route == nil {
		h.notFound(w, path)
		return
	}
	if !route.methods.allow(w, r) {
		return
	}
	if pending {
		if err := h.admitDuringSetup(r, route.traits); err != nil {
			h.failErr(w, err)
			return
		}
	}
	if err := h.admitDuringMigration(r.Context(), route.traits); err != nil {
		h.failErr(w, err)
		return
	}
	if route.path == kvPath {
		h.kv(w, r, path[len(kvPath):])
		return
	}
	p, err := h.params(r.URL.RawQuery)
	if err != nil {
		h.failErr(w, err)
		return
	}
	p.traits = route.traits
	h.bindFilter(r, &p)
	if strings.HasSuffix(route.path, "/") {
		p.rest = path[len(route.path):]
	}
	if err = h.admit(r, route, &p); err == nil {
		err = h.serveAudited(route, w, r, &p)
	}
	if err != nil {
		h.refuse(w, r, err)
	}
}

// consulPrefixes lists the prefixes of Consul's API under which an unknown path is reported as unsupported.
var consulPrefixes = []string{"/v1/catalog/", "/v1/health/", "/v1/acl/",
	"/v1/operator/", "/v1/agent/", "/v1/coordinate/"}

func (h *handler) notFound(w http.ResponseWriter, path string) {
	if path == "/" {
		w.Header()["Content-Type"] = textType
		text := "Holdfast engine\n"
		if h.console != nil {
			text = "Holdfast engine; its console is at " + consolePath + "\n"
		}
		_, _ = w.Write([]byte(text)) // fails only if the client disconnected
		return
	}
	if short := strings.TrimSuffix(path, "/"); findRoute(short) != nil {
		fail(w, http.StatusNotFound, fmt.Sprintf("no endpoint at %s: remove the trailing slash", path))
		return
	}
	for _, p := range consulPrefixes {
		if strings.HasPrefix(path, p) {
			fail(w, http.StatusNotFound, fmt.Sprintf("%s is not supported by Holdfast", path))
			return
		}
	}
	fail(w, http.StatusNotFound, fmt.Sprintf("no endpoint at %s; keys are under %s", path, kvPath))
}

// hostAllowed reports whether the Host header names this server. The check defends against DNS rebinding.
func (h *handler) hostAllowed(host string) bool {
	if h.anyHost || host == "" { // browsers always send a Host header
		return true
	}
	if _, err := netip.ParseAddrPort(host); err == nil {
		return true
	}
	name := hostname(host)
	if _, err := netip.ParseAddr(name); err == nil {
		return true
	}
	name = strings.TrimSuffix(name, ".")
	if strings.EqualFold(name, "localhost") {
		return true
	}
	return slices.ContainsFunc(h.hosts, func(s string) bool { return strings.EqualFold(s, name) })
}

// hostname strips the port and brackets from a Host header.
func hostname(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && strings.IndexByte(host[i:], ']') < 0 &&
		(strings.IndexByte(host, ':') == i || strings.HasPrefix(host, "[")) {
		host = host[:i]
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

func (h *handler) recover(w http.ResponseWriter, r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if v == http.ErrAbortHandler { //nolint:errorlint // panic value, compared as net/http does
		panic(v)
	}
	h.log.Error("a handler panicked", "method", r.Method, "path", r.URL.Path, "panic", v, "stack", string(debug.Stack()))
	fail(w, http.StatusInternalServerError, "internal error: see the engine's log for details")
}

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
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/checks"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/prepared"
)

// Config is what the handlers need.
type Config struct {
	Backend Backend
	Logger  hclog.Logger
	// Metrics answers /v1/agent/metrics as JSON, Prometheus the same with
	// ?format=prometheus. Where one is nil the answer is 501.
	Metrics, Prometheus http.Handler
	// Console answers /ui and what is below it; where it is nil nothing does.
	Console http.Handler
	// Hosts are names, without port, that clients may call this node by,
	// besides IP addresses and localhost; "*" allows any.
	Hosts []string
	// Datacenter is the name that ?dc may have; dc1 where it is empty. As in Consul it has no capital letters.
	Datacenter string
	// Services are those that clients register with this node; 501 where it is nil.
	Services *checks.Agent
	// Autopilot is what the cluster does by itself with its servers.
	Autopilot Autopilot
	// Reload takes over a changed configuration, and tells why it could not. Where it is nil the answer is 501.
	Reload func(context.Context) error
	// Stop has the process end in order. Where it is nil nobody can leave through the API.
	Stop func()
	// Datacenters are the others, by name, that ?dc may have.
	Datacenters map[string]Elsewhere
	// Relay, where it is set, answers all but the console's paths and those that begin with one of Local: the node is no server.
	Relay http.Handler
	Local []string
	// Stopping is closed when answers that have no end are to end.
	Stopping <-chan struct{}
	// Access says who may do what; everybody may everything where it is nil.
	Access Access
	// Times bound what clients may ask for.
	Times Times
}

// Times are how long clients may ask for something to last. Zero is Consul's default.
type Times struct {
	SessionTTLMin time.Duration // of a session: 10 s
	Wait, MaxWait time.Duration // for a change, where the client does not say and at most: 5 and 10 min
}

func (t Times) withDefaults() Times {
	t.SessionTTLMin, t.Wait, t.MaxWait = cmp.Or(t.SessionTTLMin, minSessionTTL), cmp.Or(t.Wait, defaultWaitTime), cmp.Or(t.MaxWait, maxWaitTime)
	return t
}

// Limits of a connection. Writing one answer may take as long as
// writeTimeout, which bounds a slow reader of a large list.
const (
	readHeaderTimeout = 10 * time.Second
	bodyTimeout       = 30 * time.Second
	writeTimeout      = 5 * time.Minute
	idleTimeout       = 2 * time.Minute
	maxHeaderBytes    = 64 << 10
)

// NewServer returns a server with every limit set, ready for Serve. Its owner
// closes it.
func NewServer(cfg Config) *http.Server {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	return &http.Server{
		Handler:           NewHandler(cfg),
		ReadHeaderTimeout: readHeaderTimeout,
		WriteTimeout:      writeTimeout,
		IdleTimeout:       idleTimeout,
		MaxHeaderBytes:    maxHeaderBytes,
		ErrorLog:          cfg.Logger.StandardLogger(&hclog.StandardLoggerOptions{ForceLevel: hclog.Debug}),
	}
}

// NewHandler returns the whole API as one handler.
func NewHandler(cfg Config) http.Handler {
	if cfg.Logger == nil {
		cfg.Logger = hclog.NewNullLogger()
	}
	lister, ok := cfg.Backend.(Lister)
	if !ok {
		lister = wholeLists{cfg.Backend}
	}
	access := cfg.Access
	if access == nil {
		access = everybody{}
	}
	return &handler{
		backend: cfg.Backend, access: access, audit: &audit{log: cfg.Logger.Named("audit")}, data: &guard{cfg.Backend, lister, access}, lists: newGate(maxLists), archives: make(chan struct{}, maxArchives), restoring: make(chan struct{}, 1), log: cfg.Logger,
		metrics: cfg.Metrics, prometheus: cfg.Prometheus, console: cfg.Console,
		times: cfg.Times.withDefaults(), hosts: slices.Clone(cfg.Hosts), anyHost: slices.Contains(cfg.Hosts, "*"),
		services: cfg.Services, datacenter: strings.ToLower(cmp.Or(cfg.Datacenter, "dc1")), autopilot: cfg.Autopilot, reload: cfg.Reload, stop: cfg.Stop, datacenters: cfg.Datacenters, relay: cfg.Relay, own: slices.Clone(cfg.Local),
		monitors: make(chan struct{}, maxMonitors), stopping: cfg.Stopping,
		others: prepared.NewOthers(cfg.Datacenters),
	}
}

// handler routes by hand: http.ServeMux would clean paths, and a key may hold
// "//" and "..".
type handler struct {
	backend             about
	access              Access
	audit               *audit
	data                *guard // the one way to keys, sessions, services and all else that clients write
	lists               *gate
	archives            chan struct{} // one per archive that is sent; depth maxArchives; never closed
	restoring           chan struct{} // one per restore; depth 1; never closed
	monitors            chan struct{} // one per client that reads the log; depth maxMonitors; never closed
	log                 hclog.Logger
	metrics, prometheus http.Handler
	console             http.Handler
	times               Times
	hosts               []string
	anyHost             bool
	services            *checks.Agent
	datacenter          string
	autopilot           Autopilot
	reload              func(context.Context) error
	stop                func()
	datacenters         map[string]Elsewhere
	relay               http.Handler
	own                 []string // beginnings of the paths that relay does not get
	stopping            <-chan struct{}
	crossOrigin         http.CrossOriginProtection
	others              *prepared.Others // datacenters
}

// about is what a handler may ask a Backend without a right: how the node and its cluster are.
type about interface {
	LeaderAddress(partition string) (string, error)
	RaftConfiguration(partition string) (api.RaftConfiguration, error)
	Settings() api.Settings
	Stores() api.NodeStores
}

const (
	kvPath      = "/v1/kv/"
	consolePath = "/ui"
)

// ServeHTTP answers one request.
func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer h.recover(w, r)
	if !h.hostAllowed(r.Host) {
		fail(w, http.StatusForbidden, fmt.Sprintf("this server does not answer to the name %q: "+
			"use its IP address or localhost, or allow the name: http_hosts in the engine's configuration, --http-host of holdfast start", hostname(r.Host)))
		return
	}
	if err := h.crossOrigin.Check(r); err != nil {
		fail(w, http.StatusForbidden, "a page of another site may not write here: "+err.Error())
		return
	}
	path := r.URL.Path
	if there := h.elsewhere(r.URL.RawQuery); there != nil {
		there.ServeHTTP(w, r)
		return
	}
	if h.relay != nil && h.relayed(r) {
		h.relay.ServeHTTP(w, r)
		return
	}
	r = h.identify(w, r)
	if strings.HasPrefix(path, kvPath) {
		h.kv(w, r, path[len(kvPath):])
		return
	}
	if h.console != nil && (path == consolePath || strings.HasPrefix(path, consolePath+"/")) {
		h.console.ServeHTTP(w, r)
		return
	}
	route := findRoute(path)
	if route == nil {
		h.notFound(w, path)
		return
	}
	if !allowed(w, r, route.allow, route.methods...) {
		return
	}
	p, err := h.params(r.URL.RawQuery)
	if err != nil {
		h.failErr(w, err)
		return
	}
	if strings.HasSuffix(route.path, "/") {
		p.rest = path[len(route.path):]
	}
	if err = h.admit(r, route, &p); err == nil {
		err = route.serve(h, w, r, &p)
	}
	if err != nil {
		h.refuse(w, r, err)
	}
}

// route is a path other than a key's. One that ends in a slash is for all below it, which is one name.
type route struct {
	path    string
	methods []string
	allow   []string // value of the Allow header
	serve   func(*handler, http.ResponseWriter, *http.Request, *params) error
}

var routes = []route{
	newRoute("/v1/status/leader", (*handler).statusLeader, http.MethodGet),
	newRoute("/v1/status/peers", (*handler).statusPeers, http.MethodGet),
	newRoute("/v1/operator/raft/configuration", (*handler).raftConfiguration, http.MethodGet),
	newRoute("/v1/operator/raft/peer", (*handler).removePeer, http.MethodDelete),
	newRoute("/v1/operator/raft/transfer-leader", (*handler).transferLeader, http.MethodPost),
	newRoute("/v1/operator/autopilot/configuration", (*handler).autopilotConfiguration, http.MethodGet, http.MethodPut),
	newRoute("/v1/operator/autopilot/health", (*handler).autopilotHealth, http.MethodGet),
	newRoute("/v1/operator/autopilot/state", (*handler).autopilotState, http.MethodGet),
	newRoute("/v1/operator/level", (*handler).level, http.MethodGet, http.MethodPut),
	newRoute("/v1/operator/settings", (*handler).settings, http.MethodGet, http.MethodPut),
	newRoute("/v1/session/create", (*handler).createSession, http.MethodPut),
	newRoute("/v1/session/destroy/", (*handler).destroySession, http.MethodPut),
	newRoute("/v1/session/renew/", (*handler).renewSession, http.MethodPut),
	newRoute("/v1/session/info/", (*handler).sessionInfo, http.MethodGet),
	newRoute("/v1/session/node/", (*handler).sessionsOfNode, http.MethodGet),
	newRoute("/v1/session/list", (*handler).allSessions, http.MethodGet),
	newRoute("/v1/txn", (*handler).txn, http.MethodPut),
	newRoute("/v1/snapshot", (*handler).snapshot, http.MethodGet, http.MethodPut),
	newRoute("/v1/agent/self", (*handler).agentSelf, http.MethodGet),
	newRoute("/v1/agent/members", (*handler).agentMembers, http.MethodGet),
	newRoute("/v1/agent/version", (*handler).agentVersion, http.MethodGet),
	newRoute("/v1/agent/host", (*handler).agentHost, http.MethodGet),
	newRoute("/v1/agent/metrics", (*handler).agentMetrics, http.MethodGet),
	newRoute("/v1/agent/monitor", (*handler).agentMonitor, http.MethodGet),
	newRoute("/v1/agent/reload", (*handler).agentReload, http.MethodPut),
	newRoute("/v1/agent/join/", (*handler).agentJoin, http.MethodPut),
	newRoute("/v1/agent/leave", (*handler).agentLeave, http.MethodPut),
	newRoute("/v1/agent/force-leave/", (*handler).agentForceLeave, http.MethodPut),
	newRoute("/v1/event/fire/", (*handler).fireEvent, http.MethodPut),
	newRoute("/v1/event/list", (*handler).listEvents, http.MethodGet),
	newRoute("/v1/agent/services", (*handler).agentServices, http.MethodGet),
	newRoute("/v1/agent/service/register", (*handler).agentRegisterService, http.MethodPut),
	newRoute("/v1/agent/service/deregister/", (*handler).agentDeregisterService, http.MethodPut),
	newRoute("/v1/agent/service/maintenance/", (*handler).agentServiceMaintenance, http.MethodPut),
	newRoute("/v1/agent/service/", (*handler).agentService, http.MethodGet),
	newRoute("/v1/agent/health/service/id/", (*handler).agentServiceHealth, http.MethodGet),
	newRoute("/v1/agent/health/service/name/", (*handler).agentServicesHealth, http.MethodGet),
	newRoute("/v1/agent/maintenance", (*handler).agentMaintenance, http.MethodPut),
	newRoute("/v1/agent/checks", (*handler).agentChecks, http.MethodGet),
	newRoute("/v1/agent/check/register", (*handler).agentRegisterCheck, http.MethodPut),
	newRoute("/v1/agent/check/deregister/", (*handler).agentDeregisterCheck, http.MethodPut),
	newRoute("/v1/agent/check/pass/", (*handler).agentCheckPass, http.MethodPut),
	newRoute("/v1/agent/check/warn/", (*handler).agentCheckWarn, http.MethodPut),
	newRoute("/v1/agent/check/fail/", (*handler).agentCheckFail, http.MethodPut),
	newRoute("/v1/agent/check/update/", (*handler).agentCheckUpdate, http.MethodPut),
	newRoute("/v1/catalog/datacenters", (*handler).catalogDatacenters, http.MethodGet),
	newRoute("/v1/catalog/register", (*handler).catalogRegister, http.MethodPut),
	newRoute("/v1/catalog/deregister", (*handler).catalogDeregister, http.MethodPut),
	newRoute("/v1/catalog/nodes", (*handler).catalogNodes, http.MethodGet),
	newRoute("/v1/catalog/node/", (*handler).catalogNode, http.MethodGet),
	newRoute("/v1/catalog/node-services/", (*handler).catalogNodeServices, http.MethodGet),
	newRoute("/v1/catalog/services", (*handler).catalogServices, http.MethodGet),
	newRoute("/v1/catalog/service/", (*handler).catalogService, http.MethodGet),
	newRoute("/v1/health/node/", (*handler).healthNode, http.MethodGet),
	newRoute("/v1/health/checks/", (*handler).healthChecks, http.MethodGet),
	newRoute("/v1/health/state/", (*handler).healthState, http.MethodGet),
	newRoute("/v1/health/service/", (*handler).healthService, http.MethodGet),
	newRoute("/v1/coordinate/datacenters", (*handler).coordinateDatacenters, http.MethodGet),
	newRoute("/v1/coordinate/nodes", (*handler).coordinateNodes, http.MethodGet),
	newRoute("/v1/coordinate/node/", (*handler).coordinateNode, http.MethodGet),
	newRoute("/v1/query", (*handler).queries, http.MethodGet, http.MethodPost),
	newRoute("/v1/query/", (*handler).query, http.MethodGet, http.MethodPut, http.MethodDelete),
	newRoute("/v1/acl/bootstrap", (*handler).aclBootstrap, http.MethodPut),
	newRoute("/v1/acl/replication", (*handler).aclReplication, http.MethodGet),
	newRoute("/v1/acl/tokens", (*handler).aclTokens, http.MethodGet),
	newRoute("/v1/acl/token/self", (*handler).aclSelf, http.MethodGet),
	newRoute("/v1/acl/token", (*handler).aclToken, http.MethodPut),
	newRoute("/v1/acl/token/", (*handler).aclToken, http.MethodGet, http.MethodPut, http.MethodDelete),
	newRoute("/v1/acl/policies", (*handler).aclPolicies, http.MethodGet),
	newRoute("/v1/acl/policy", (*handler).aclPolicy, http.MethodPut),
	newRoute("/v1/acl/policy/name/", (*handler).aclPolicyByName, http.MethodGet),
	newRoute("/v1/acl/policy/", (*handler).aclPolicy, http.MethodGet, http.MethodPut, http.MethodDelete),
	newRoute("/v1/acl/roles", (*handler).aclRoles, http.MethodGet),
	newRoute("/v1/acl/role", (*handler).aclRole, http.MethodPut),
	newRoute("/v1/acl/role/name/", (*handler).aclRoleByName, http.MethodGet),
	newRoute("/v1/acl/role/", (*handler).aclRole, http.MethodGet, http.MethodPut, http.MethodDelete),
	newRoute("/_status/ready", (*handler).ready, http.MethodGet),
	newRoute("/_status/stores", (*handler).stores, http.MethodGet),
}

// A Route is a path that is served. Below one that ends in a slash is one name, or a key.
type Route struct {
	Path    string
	Methods []string
}

// Routes are all that is served beside the console.
func Routes() []Route {
	all := []Route{{kvPath, slices.Clone(kvMethods)}}
	for _, r := range routes {
		all = append(all, Route{r.path, slices.Clone(r.methods)})
	}
	return all
}

func newRoute(path string, serve func(*handler, http.ResponseWriter, *http.Request, *params) error, methods ...string) route {
	return route{path: path, methods: methods, allow: allowValue(methods...), serve: serve}
}

// allowValue is the Allow header as Consul writes it.
func allowValue(methods ...string) []string {
	return []string{"OPTIONS," + strings.Join(methods, ",")}
}

func findRoute(path string) *route {
	for i := range routes {
		r := &routes[i]
		if r.path == path || strings.HasSuffix(r.path, "/") && strings.HasPrefix(path, r.path) {
			return r
		}
	}
	return nil
}

// notBuilt are the parts of Consul's API that Holdfast means to have.
var notBuilt = []string{"/v1/catalog/", "/v1/health/", "/v1/acl/",
	"/v1/operator/", "/v1/agent/", "/v1/coordinate/"}

func (h *handler) notFound(w http.ResponseWriter, path string) {
	if path == "/" {
		w.Header()["Content-Type"] = textType
		text := "Holdfast engine\n"
		if h.console != nil {
			text = "Holdfast engine; its console is at " + consolePath + "\n"
		}
		_, _ = w.Write([]byte(text)) // a client that left is no news
		return
	}
	if short := strings.TrimSuffix(path, "/"); findRoute(short) != nil {
		fail(w, http.StatusNotFound, fmt.Sprintf("there is nothing at %s: leave out the slash at its end", path))
		return
	}
	for _, p := range notBuilt {
		if strings.HasPrefix(path, p) {
			fail(w, http.StatusNotFound, fmt.Sprintf("%s is not built yet in Holdfast", path))
			return
		}
	}
	fail(w, http.StatusNotFound, fmt.Sprintf("there is nothing at %s; keys are under %s", path, kvPath))
}

// allowed answers OPTIONS and refuses methods that the path does not have.
func allowed(w http.ResponseWriter, r *http.Request, allow []string, methods ...string) bool {
	if slices.Contains(methods, r.Method) {
		return true
	}
	w.Header()["Allow"] = allow
	if r.Method != http.MethodOptions {
		fail(w, http.StatusMethodNotAllowed, fmt.Sprintf("method %s not allowed", r.Method))
	}
	return false
}

// hostAllowed tells whether a request was meant for this server, and not for
// a name that somebody else pointed at its address.
func (h *handler) hostAllowed(host string) bool {
	if h.anyHost || host == "" { // HTTP/1.0: no browser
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

// hostname is a Host header without port and brackets.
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
	fail(w, http.StatusInternalServerError, "the request failed inside the engine; its log has the details")
}

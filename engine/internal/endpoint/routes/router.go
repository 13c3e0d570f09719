// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package routes has the table of the HTTP API's routes, and the Router that takes each request through the checks of
// package authz to the handler of its route.
package routes

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/blocking"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/compress"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/accept"
)

// Config configures a Router. wiring.Config describes the fields of the same names.
type Config struct {
	Endpoints      Endpoints
	Hosts          []string
	Console, Relay http.Handler
	ClientNode     bool
	// Views means that the endpoints have the views of a client node.
	Views bool
}

// A Router serves the API. It does not use http.ServeMux, because that cleans paths and a key may contain "//" and "..".
type Router struct {
	node        *request.Node
	guard       *authz.Guard
	reader      *blocking.Reader
	cfg         Config
	routes      *routeIndex
	anyHost     bool
	crossOrigin http.CrossOriginProtection
}

// New returns the Router of a node. It keeps the slices of cfg.
func New(node *request.Node, guard *authz.Guard, reader *blocking.Reader, cfg Config) *Router {
	return &Router{
		node: node, guard: guard, reader: reader, cfg: cfg,
		routes: indexRoutes(cfg.Endpoints.table()), anyHost: slices.Contains(cfg.Hosts, "*"),
	}
}

// ServeHTTP implements http.Handler.
func (rt *Router) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	defer rt.recover(w, r)
	if !rt.hostAllowed(r.Host) {
		request.Fail(w, http.StatusForbidden, fmt.Sprintf("this server does not accept the host name %q: "+
			"use its IP address or localhost, or allow the name with http_hosts in the engine's configuration or --http-host of holdfast start", hostname(r.Host)))
		return
	}
	// A client node has checked the requests that it relays, against its own response headers.
	if err := rt.crossOrigin.Check(r); err != nil && request.OriginOf(r.Context()) == nil && !rt.guard.Restrictions.AllowsOrigin(r) {
		request.Fail(w, http.StatusForbidden, "cross-origin writes are not allowed: "+err.Error())
		return
	}
	r, err := rt.guard.Restrict(r, rt.relayedToDeny)
	if err != nil {
		rt.guard.Refuse(w, r, err)
		return
	}
	if rt.guard.Restrictions.DisableCache && request.OriginOf(r.Context()) == nil {
		r = withoutCached(r)
	}
	if compresses(r) {
		compressed := compress.NewWriter(w, r)
		defer compressed.Close()
		w = compressed
	}
	if err := rt.serve(w, r); err != nil {
		rt.guard.Refuse(w, r, err)
	}
}

// serve passes a request to another datacenter, to the servers, to the console or to the handler of its route.
func (rt *Router) serve(w http.ResponseWriter, r *http.Request) error {
	path := r.URL.Path
	route := rt.routes.find(path)
	if rt.node.WAN && !servedOnWAN(path) {
		return errNotOnWAN
	}
	if there := rt.remoteDatacenter(r.URL.RawQuery); there != nil {
		if route == nil {
			return rt.guard.Forward(w, r, there, authz.Right{}, "", "")
		}
		return rt.guard.Forward(w, r, there, route.right, path[len(route.path):], route.audit[r.Method])
	}
	if rt.relayed(r) {
		if rt.viewed(r) {
			return rt.serveView(w, r, route)
		}
		rt.cfg.Relay.ServeHTTP(w, r)
		return nil
	}
	pending := rt.guard.Setup.SetupPending() // before Identify, which must see the ACL settings that open the cluster
	r = rt.guard.Identify(w, r)
	switch {
	case rt.cfg.Console != nil && (path == consolePath || strings.HasPrefix(path, consolePath+"/")):
		rt.cfg.Console.ServeHTTP(w, r)
		return nil
	case route == nil:
		rt.notFound(w, r)
		return nil
	case !route.methods.Allow(w, r):
		return nil
	}
	if pending {
		if err := rt.guard.AdmitDuringSetup(r, route.traits); err != nil {
			rt.node.WriteError(w, err) // ACLs are not enabled yet, so this is not audited
			return nil
		}
	}
	admit := rt.guard.AdmitDuringMigration
	if r.Method == http.MethodGet {
		admit = rt.guard.AdmitReadDuringMigration
	}
	if err := admit(r.Context(), route.traits); err != nil {
		return err
	}
	if err := rt.guard.AdmitWhileReturning(r, route.traits); err != nil {
		return err
	}
	if route == rt.routes.keys {
		return rt.serveKeys(w, r, path[len(kvPath):])
	}
	return rt.serveRoute(w, r, route)
}

// serveKeys calls the handler of keys. The most frequent read, of one key without waiting, leaves nothing to remember.
func (rt *Router) serveKeys(w http.ResponseWriter, r *http.Request, key string) error {
	if r.Method != http.MethodGet || Brief(r) {
		return rt.cfg.Endpoints.KV.KV(w, r, key)
	}
	return rt.reader.Serve(w, r, func(w http.ResponseWriter) error { return rt.cfg.Endpoints.KV.KV(w, r, key) })
}

// serveRoute checks the right of a route and calls its handler.
func (rt *Router) serveRoute(w http.ResponseWriter, r *http.Request, route *route) error {
	p, err := rt.node.Params(r.URL.RawQuery)
	if err != nil {
		return err
	}
	p.Traits, p.Rest = route.traits, r.URL.Path[len(route.path):]
	p.BindFilter(r.Context(), rt.guard.Restrictions.FilterMaxCost)
	if err := rt.guard.Admit(r, route.right, route.await, &p); err != nil {
		return err
	}
	action := route.audit[r.Method]
	switch {
	case action == "" && r.Method == http.MethodGet:
		return rt.reader.Serve(w, r, func(w http.ResponseWriter) error { return route.serve(w, r, &p) })
	case action == "":
		return route.serve(w, r, &p)
	case action == "acl.token.update" && strings.HasSuffix(p.Rest, "/clone"):
		action = "acl.token.clone"
	}
	return rt.guard.Audited(action, route.right, route.serve, w, r, &p)
}

// remoteDatacenter returns the remote datacenter that ?dc selects, or nil if this node serves the request. A request
// from another datacenter is not forwarded again.
func (rt *Router) remoteDatacenter(query string) request.RemoteDatacenter {
	if rt.node.WAN || !strings.Contains(query, "dc=") {
		return nil
	}
	p, err := request.ParseParams(query)
	if err != nil {
		return nil // the local handler reports the error
	}
	return rt.node.Datacenters()[strings.ToLower(p.Datacenter)]
}

var errNotOnWAN = request.Error(http.StatusForbidden, "this endpoint of a node is not served to other datacenters: omit ?dc, or send the request to that node")

// servedOnWAN reports whether other datacenters may use a path. They get the cluster's data, and of the node's own routes
// only those that forwarding and the list of all servers need.
func servedOnWAN(path string) bool {
	if path == readyPath || path == membersPath {
		return true
	}
	traits := Traits(path)
	return strings.HasPrefix(path, "/v1/") && (!traits.Has(routeattr.Local) || traits.Has(routeattr.PerDatacenter))
}

// relayed reports whether a client node forwards a request to a server. Events are handled locally unless they target
// another datacenter, which only servers can reach.
func (rt *Router) relayed(r *http.Request) bool {
	if rt.cfg.Relay == nil {
		return false
	}
	traits := Traits(r.URL.Path)
	if traits.Has(routeattr.PerDatacenter) {
		if _, err := rt.node.Params(r.URL.RawQuery); errors.Is(err, request.ErrNoDatacenter) {
			return true
		}
	}
	return !rt.cfg.ClientNode || !traits.Has(routeattr.Local)
}

// relayedToDeny reports whether a client node that denies by default must confirm that the servers do so too. A view
// has the policy under which it was authorized, and must stay usable while no server responds.
func (rt *Router) relayedToDeny(r *http.Request) bool {
	return rt.relayed(r) && !Traits(r.URL.Path).Has(routeattr.AnyDefaultPolicy) && !rt.viewed(r)
}

// compresses reports whether the response to a request may be compressed. A client node does that for the requests that
// it relays.
func compresses(r *http.Request) bool {
	return r.Method == http.MethodGet && accept.Gzip(r) && request.OriginOf(r.Context()) == nil && strings.HasPrefix(r.URL.Path, "/v1/") && !Brief(r)
}

// consulPrefixes lists the prefixes of Consul's API under which an unknown path is reported as unsupported.
var consulPrefixes = []string{"/v1/catalog/", "/v1/health/", "/v1/acl/",
	"/v1/operator/", "/v1/agent/", "/v1/coordinate/"}

func (rt *Router) notFound(w http.ResponseWriter, r *http.Request) {
	path := r.URL.Path
	if clean := cleanRoute(path); clean != path && rt.routes.find(clean) != nil { // from an address with a trailing slash, for example
		request.Redirect(w, r, clean)
		return
	}
	// For GET /v1/kv?recurse, 404 would mean that there are no keys. A DELETE of that path may stem from an empty prefix.
	if r.Method == http.MethodGet && rt.routes.find(path+"/") != nil {
		request.Redirect(w, r, path+"/")
		return
	}
	if path == "/" {
		w.Header()["Content-Type"] = request.TextType
		text := "Holdfast engine\n"
		if rt.cfg.Console != nil {
			text = "Holdfast engine; its console is at " + consolePath + "\n"
		}
		_, _ = w.Write([]byte(text)) // fails only if the client disconnected
		return
	}
	if short := strings.TrimSuffix(path, "/"); rt.routes.find(short) != nil {
		request.Fail(w, http.StatusNotFound, fmt.Sprintf("no endpoint at %s: remove the trailing slash", path))
		return
	}
	for _, p := range consulPrefixes {
		if strings.HasPrefix(path, p) {
			request.Fail(w, http.StatusNotFound, fmt.Sprintf("%s is not supported by Holdfast", path))
			return
		}
	}
	request.Fail(w, http.StatusNotFound, fmt.Sprintf("no endpoint at %s; keys are under %s", path, kvPath))
}

// cleanRoute cleans a path, but not the key in it: a deletion of the prefix a// must not become one of a/.
func cleanRoute(path string) string {
	if before, key, ok := strings.Cut(path, "/kv/"); ok && request.CleanPath(before+"/kv/") == kvPath {
		return kvPath + key
	}
	return request.CleanPath(path)
}

// hostAllowed reports whether the Host header names this server. The check defends against DNS rebinding.
func (rt *Router) hostAllowed(host string) bool {
	if rt.anyHost || host == "" { // browsers always send a Host header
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
	return slices.ContainsFunc(rt.cfg.Hosts, func(s string) bool { return strings.EqualFold(s, name) })
}

// hostname strips the port and brackets from a Host header.
func hostname(host string) string {
	if i := strings.LastIndexByte(host, ':'); i >= 0 && strings.IndexByte(host[i:], ']') < 0 &&
		(strings.IndexByte(host, ':') == i || strings.HasPrefix(host, "[")) {
		host = host[:i]
	}
	return strings.TrimSuffix(strings.TrimPrefix(host, "["), "]")
}

func (rt *Router) recover(w http.ResponseWriter, r *http.Request) {
	v := recover()
	if v == nil {
		return
	}
	if v == http.ErrAbortHandler { //nolint:errorlint // panic value, compared as net/http does
		panic(v)
	}
	rt.node.Log.Error("a handler panicked", "method", r.Method, "path", r.URL.Path, "panic", v, "stack", string(debug.Stack()))
	request.Fail(w, http.StatusInternalServerError, "internal error: see the engine's log for details")
}

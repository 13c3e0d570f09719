// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package routes

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/views"
)

// viewed reports whether a client node tries to serve a request from a view before it relays it.
func (rt *Router) viewed(r *http.Request) bool {
	if r.URL.RawQuery == "" && strings.HasPrefix(r.URL.Path, kvPath) { // the most frequent read is never served from one
		return false
	}
	return rt.cfg.Views && !rt.guard.Restrictions.DisableCache && r.Method == http.MethodGet && Traits(r.URL.Path).Has(routeattr.View)
}

// serveView serves a request from a view. If that fails it relays the request, so that errors are exactly those of a server.
func (rt *Router) serveView(w http.ResponseWriter, r *http.Request, route *route) error {
	start := time.Now()
	p, err := rt.node.Params(r.URL.RawQuery)
	if err == nil {
		p.Traits, p.Rest = route.traits, r.URL.Path[len(route.path):]
		p.BindFilter(r.Context(), rt.guard.Restrictions.FilterMaxCost)
		err = rt.reader.Serve(w, r, func(w http.ResponseWriter) error { return route.serve(w, r, &p) })
	}
	if err == nil || errors.Is(err, contract.ErrNoLeader) {
		return err
	}
	r, denied := rt.guard.RequireDeny(r)
	if denied != nil {
		return denied
	}
	r = r.WithContext(views.ForRelay(r.Context(), err))
	rt.reader.Relay(w, rt.withRemainingWait(r, &p, time.Since(start)), &p, rt.cfg.Relay)
	return nil
}

// negligibleWait is the time by which a blocking query may be prolonged.
const negligibleWait = 100 * time.Millisecond

// withRemainingWait returns a blocking query that waits only for the rest of its time.
func (rt *Router) withRemainingWait(r *http.Request, p *request.Params, elapsed time.Duration) *http.Request {
	wait, err := time.ParseDuration(p.Wait)
	if p.Index == "" || p.Wait != "" && err != nil || elapsed < negligibleWait {
		return r
	}
	if wait <= 0 {
		wait = rt.node.Times.Wait
	}
	wait = max(min(wait, rt.node.Times.MaxWait)-elapsed, time.Millisecond)
	r = r.Clone(r.Context())
	r.URL.RawQuery = "wait=" + wait.String() + "&" + r.URL.RawQuery // of a repeated parameter, the first applies
	return r
}

// withoutCached returns a request without ?cached, for a node whose cache is disabled.
func withoutCached(r *http.Request) *http.Request {
	pairs := strings.Split(r.URL.RawQuery, "&")
	kept := slices.DeleteFunc(slices.Clone(pairs), func(pair string) bool {
		name, _, _ := strings.Cut(pair, "=")
		name, _ = url.QueryUnescape(name) // the handler reports an invalid one
		return name == "cached"
	})
	if len(kept) == len(pairs) {
		return r
	}
	r = r.Clone(r.Context())
	r.URL.RawQuery = strings.Join(kept, "&")
	return r
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package routes

import (
	"net/http"
	"slices"
	"strings"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/routeattr"
)

// routeIndex finds routes without scanning the table.
type routeIndex struct {
	all     []route
	byPath  map[string]*route
	keys    *route // the route of most requests
	longest int    // of the paths
}

// static has the attributes of the routes, which are the same on every node. Its handlers must not be called.
var static = sync.OnceValue(func() *routeIndex { return indexRoutes(Endpoints{}.table()) })

func indexRoutes(routes []route) *routeIndex {
	x := &routeIndex{all: routes, byPath: map[string]*route{}}
	for i, r := range routes {
		x.byPath[r.path], x.longest = &routes[i], max(x.longest, len(r.path))
	}
	x.keys = x.byPath[kvPath]
	return x
}

// find returns the route that serves a path, or nil.
func (x *routeIndex) find(path string) *route {
	if strings.HasPrefix(path, kvPath) {
		return x.keys
	}
	if r := x.byPath[path]; r != nil {
		return r
	}
	for i := min(len(path), x.longest) - 1; i >= 0; i-- {
		if path[i] != '/' {
			continue
		}
		if r := x.byPath[path[:i+1]]; r != nil {
			return r
		}
	}
	return nil
}

// Traits returns the attributes of the requests for a path.
func Traits(path string) routeattr.Set {
	r := static().find(path)
	if r == static().keys {
		return r.traits
	}
	traits := clusterData
	if r != nil {
		traits = r.traits
		if path != r.path {
			traits &^= routeattr.CreatesToken // the rest of the path names a token that exists
		}
	} else {
		for _, u := range unserved {
			if strings.HasPrefix(path, u.prefix) {
				traits = u.traits
				break
			}
		}
	}
	if rest, ok := strings.CutPrefix(path, "/v1/acl/"); ok { // these depend on the name after the route's path
		if strings.HasSuffix(rest, "/clone") {
			traits |= routeattr.CreatesToken
		}
		if strings.HasPrefix(rest, "token/self") {
			traits |= routeattr.Unlimited
		}
	}
	return traits
}

// A Route is a path that is served. A path that ends in a slash is followed by a name or a key.
type Route struct {
	Path    string
	Methods []string
}

// All returns every endpoint except the console.
func All() []Route {
	all := make([]Route, len(static().all))
	for i, r := range static().all {
		all[i] = Route{r.path, strings.Split(string(r.methods), ",")}
	}
	return all
}

// Brief reports whether a request may take the fast path: it is for one key, a session, a transaction, a check, a
// registration in the catalog or the status, and is not a blocking query.
func Brief(r *http.Request) bool {
	if route := static().find(r.URL.Path); route == nil || !route.traits.Has(routeattr.Fast) {
		return false
	}
	for query := r.URL.RawQuery; query != ""; {
		var pair string
		pair, query, _ = strings.Cut(query, "&")
		if name, _, _ := strings.Cut(pair, "="); !slices.Contains(fastParams, name) {
			return false
		}
	}
	return true
}

// fastParams are the query parameters that do not block, request a list or name another datacenter.
var fastParams = []string{
	"raw", "stale", "consistent", "cas", "new-index", "flags", "acquire", "release", "leader", "max_stale", "pretty", "partition", "token", "note",
}

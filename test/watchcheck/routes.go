// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package watchcheck

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
)

// eventRoute has an index that identifies the newest event, and does not grow. Each node has its own list.
const eventRoute = "/v1/event/list"

// watched has what is appended to each blocking route. See checker.expand for the placeholders.
var watched = map[string][]string{
	"/v1/kv/": {
		"@/a/1", "@/b/1", "@/a/1-missing", "@/?recurse", "@/a/?recurse", "@/?keys", "@/?keys&separator=/", "@/?recurse&locked",
		"@-quiet/?recurse", "@-absent/?recurse",
	},
	"/v1/session/info/": {"$session", "$absent"},
	"/v1/session/node/": {"@-a"},
	"/v1/session/list":  {""},

	"/v1/catalog/nodes":          {"", "?node-meta=rack:a"},
	"/v1/catalog/node/":          {"@-a", "$node", "@-absent"},
	"/v1/catalog/node-services/": {"@-b"},
	"/v1/catalog/services":       {"", "?node-meta=rack:a", "?filter=NodeMeta.rack==b"},
	"/v1/catalog/service/":       {"@-a", "@-b?tag=a"},
	"/v1/health/node/":           {"@-a", "$node"},
	"/v1/health/checks/":         {"@-a"},
	"/v1/health/state/":          {"any", "critical", "passing?node-meta=rack:a"},
	"/v1/health/service/":        {"@-a", "@-b?passing", "@-a?filter=Node.Meta.rack==a", "@-b?cached", "@-absent"},
	"/v1/health/summary":         {""},
	"/v1/query":                  {""},
	"/v1/query/":                 {"$query", "$absent"},
	eventRoute:                   {"?name=@-a"},

	"/v1/acl/tokens":        {""},
	"/v1/acl/token/":        {"$token", "$absent"},
	"/v1/acl/policies":      {""},
	"/v1/acl/policy/":       {"$policy"},
	"/v1/acl/policy/name/":  {"@", "@-absent"},
	"/v1/acl/roles":         {""},
	"/v1/acl/role/":         {"$role"},
	"/v1/acl/role/name/":    {"@"},
	"/v1/acl/auth-methods":  {""},
	"/v1/acl/auth-method/":  {"@"},
	"/v1/acl/binding-rules": {""},
	"/v1/acl/binding-rule/": {"$rule"},
}

// exempt has the other routes whose responses take time.
var exempt = []string{
	// These report measurements, which change continuously and have no index.
	"/v1/coordinate/datacenters", "/v1/coordinate/nodes", "/v1/coordinate/node/",
	"/v1/operator/autopilot/health", "/v1/operator/autopilot/state",
	// This waits for a revision of the move from Consul, which is not an index, and has no X-Consul-Index.
	"/v1/operator/migration/move",
	// These are streams.
	"/v1/agent/monitor", "/v1/agent/metrics/stream", "/v1/snapshot",
}

// checkCoverage fails if a route blocks, but is not watched.
func (c *checker) checkCoverage(ctx context.Context) error {
	const wait = time.Minute
	var missing []error
	for _, route := range node.Routes() {
		path := route.Path
		if !slices.Contains(route.Methods, http.MethodGet) || watched[path] != nil || slices.Contains(exempt, path) {
			continue
		}
		if strings.HasSuffix(path, "/") {
			path += c.expand("$absent")
		}
		start := time.Now()
		c.Nodes[0].send(ctx, c.Token, http.MethodGet, fmt.Sprintf("%s?index=%d&wait=%v", path, int64(math.MaxInt64), wait), "")
		if time.Since(start) >= wait {
			missing = append(missing, fmt.Errorf("%s blocks, but is not tested: add it to watched in test/watchcheck", route.Path))
		}
	}
	return errors.Join(missing...)
}

// startWatchers creates the watchers, and reads their first responses.
func (c *checker) startWatchers(ctx context.Context) error {
	for _, route := range node.Routes() {
		for _, rest := range watched[route.Path] {
			c.addWatchers(route.Path, rest)
		}
	}
	time.Sleep(c.Wait) // as after each step, stale reads get time to catch up
	for _, w := range c.watchers {
		if !strings.Contains(w.path, "cached") { // that is a mode itself
			w.mode = c.pick("", "", "&stale", "&consistent")
		}
		now := w.read(ctx, "")
		if !now.valid() {
			return fmt.Errorf("%v: %v", w, now)
		}
		w.advance(now)
	}
	return nil
}

func (c *checker) addWatchers(route, rest string) {
	path := route + c.expand(rest)
	if !strings.Contains(path, "?") {
		path += "?"
	}
	for _, node := range c.Nodes {
		c.watchers = append(c.watchers, &watcher{node: node, role: "management", token: c.Token, route: route, rest: rest, path: path})
		if !strings.HasPrefix(route, "/v1/acl/") {
			c.watchers = append(c.watchers, &watcher{node: node, role: "restricted", token: c.names["$secret"], route: route, rest: rest, path: path})
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"fmt"
	"slices"
	"strings"
)

// names are the names that requests use, by resource. Those of the fixture come first, then other spellings and new names.
var names = map[string][]string{
	"key":     {"a", "a/b", "a/b/c", "A/b", "b/c", "a/new"},
	"node":    {"x1", "Db1", "X1", "db1", "x2", "n1"},
	"session": {"x1", "Db1", "X1", "db1"},
	"service": {"web", "Bill", "Web", "bill", "app", "App"},
	"query":   {"q1", "Near", "q2", "Q2", ""},
	"event":   {"deploy", "Deploy"},
	"agent":   {"n1"},
}

// A rule has no name if its resource is not in names.
type rule struct {
	resource, name string
	prefix         bool
	access         string
}

func (r rule) String() string {
	switch {
	case names[r.resource] == nil:
		return fmt.Sprintf("%s = %q", r.resource, r.access)
	case r.prefix:
		return fmt.Sprintf("%s_prefix %q { policy = %q }", r.resource, r.name, r.access)
	}
	return fmt.Sprintf("%s %q { policy = %q }", r.resource, r.name, r.access)
}

// restrictsOtherSpelling reports whether the rule grants less than write, and matches one of names only if case is ignored.
func (r rule) restrictsOtherSpelling() bool {
	matches := func(name, ruled string) bool { return name == ruled || r.prefix && strings.HasPrefix(name, ruled) }
	return r.access != "write" && slices.ContainsFunc(names[r.resource], func(name string) bool {
		return !matches(name, r.name) && matches(strings.ToLower(name), strings.ToLower(r.name))
	})
}

// A grant is what one token has.
type grant struct {
	policies [][]rule
	manages  bool
	identity string // of a service, or empty
}

func (g grant) String() string {
	return fmt.Sprintf("%v, global-management: %t, service identity: %q", g.policies, g.manages, g.identity)
}

func (g grant) rules() []rule { return slices.Concat(g.policies...) }

func (g generator) grant() grant {
	out := grant{manages: g.IntN(4) == 0, identity: g.of("", "", "", "web", "app")}
	spellings := g.IntN(3) == 0 // only some tokens get rules that depend on case, so the others must match Consul exactly
	for range 1 + g.IntN(2) {
		var rules []rule
		for _, resource := range []string{"key", "key", "node", "session", "service", "query", "event", "agent"} {
			for range g.IntN(4) {
				r := rule{resource, g.of(names[resource]...), g.IntN(3) > 0, g.of("write", "write", "read", "read", "deny")}
				if r.prefix {
					r.name = r.name[:g.IntN(len(r.name)+1)*g.IntN(2)]
				}
				if resource == "key" && g.IntN(4) == 0 {
					r.access = "list"
				}
				if out.manages && r == (rule{"service", "", true, "deny"}) {
					continue // Consul merges it into its cached global-management, which then denies services to other tokens
				}
				if spellings || resource == "key" || resource == "event" || !r.restrictsOtherSpelling() {
					rules = append(rules, r)
				}
			}
		}
		for _, resource := range []string{"acl", "operator", "keyring"} {
			if g.IntN(3) == 0 {
				rules = append(rules, rule{resource: resource, access: g.of("write", "read", "deny")})
			}
		}
		out.policies = append(out.policies, rules)
	}
	return out
}

func secretOf(n int) string { return fmt.Sprintf("00000000-1111-4000-8000-%012d", n) }

// requests returns the requests that create the token secretOf(n). They give the same permissions to the anonymous token,
// which DNS uses.
func (g grant) requests(n int) (all []request) {
	var links []string
	for i, rules := range g.policies {
		var text strings.Builder
		for _, r := range rules {
			fmt.Fprintln(&text, r)
		}
		all = append(all, put("/v1/acl/policy", fmt.Sprintf(`{"Name": "p%d-%d", "Rules": %q}`, n, i, &text)))
		links = append(links, fmt.Sprintf(`{"Name": "p%d-%d"}`, n, i))
	}
	if g.manages {
		links = append(links, `{"Name": "global-management"}`)
	}
	fields := `"Policies": [` + strings.Join(links, ", ") + `]`
	if g.identity != "" {
		fields += `, "ServiceIdentities": [{"ServiceName": "` + g.identity + `"}]`
	}
	return append(all, put("/v1/acl/token", fmt.Sprintf(`{"SecretID": %q, %s}`, secretOf(n), fields)),
		put("/v1/acl/token/00000000-0000-0000-0000-000000000002", "{"+fields+"}"))
}

func keyFixture() []request {
	ops := []string{`{"KV": {"Verb": "delete-tree", "Key": "a"}}`}
	for _, key := range names["key"][:5] {
		ops = append(ops, fmt.Sprintf(`{"KV": {"Verb": "set", "Key": %q}}`, key))
	}
	return []request{put("/v1/txn", "["+strings.Join(ops, ", ")+"]")}
}

// catalogFixture has two nodes, each with two services and a session. Deleting a node also deletes its session.
func catalogFixture(replaced ...string) (all []request) {
	for _, node := range replaced {
		all = append(all, put("/v1/catalog/deregister", `{"Node": "`+node+`"}`))
	}
	for n, node := range names["node"][:2] {
		for s, service := range names["service"][:2] {
			all = append(all, put("/v1/catalog/register", fmt.Sprintf(
				`{"Node": %q, "Address": "192.0.2.%d", "Service": {"ID": %q, "Service": %[3]q, "Tags": ["mark-s%[2]d%[4]d"]}, "Checks": [`+
					`{"CheckID": "up-%[3]s", "Name": "mark-c%[2]d%[4]d", "ServiceID": %[3]q, "Status": "passing"}, {"CheckID": "load", "Name": "mark-n%[2]d", "Status": "passing"}]}`,
				node, n+1, service, s)))
		}
		all = append(all, request{method: "PUT", path: "/v1/session/create", binds: "<" + node + ">",
			body: fmt.Sprintf(`{"Name": "mark-l%d", "Node": %q, "NodeChecks": []}`, n, node)})
	}
	return all
}

func localFixture() []request {
	return []request{
		put("/v1/agent/service/register", `{"ID": "local", "Name": "app", "Tags": ["own-service"], "Check": {"CheckID": "ttl", "Name": "own-check", "TTL": "1h", "Status": "passing"}}`),
		put("/v1/agent/check/register", `{"ID": "disk", "Name": "own-disk", "TTL": "1h", "Status": "passing"}`),
	}
}

func queryOf(name string) string {
	return fmt.Sprintf(`{"Name": %q, "Service": {"Service": "web", "IgnoreCheckIDs": ["mark-q%s"]}}`, name, strings.ToLower(name))
}

func postQuery(variable, body string) request {
	return request{method: "POST", path: "/v1/query", body: body, binds: "<" + variable + ">"}
}

func objectFixture() []request {
	return []request{
		{method: "PUT", path: "/v1/session/create", body: `{"Node": "n1", "NodeChecks": []}`, binds: "<n1>"},
		postQuery("q1", queryOf("q1")), postQuery("Near", queryOf("Near")),
		postQuery("unnamed", `{"Session": "<n1>", "Service": {"Service": "Bill", "IgnoreCheckIDs": ["mark-unnamed"]}}`),
		put("/v1/event/fire/deploy?node=none|n1|mark-e0", ""), put("/v1/event/fire/Deploy?node=none|n1|mark-e1", ""),
	}
}

// An attempt is a request whose success depends only on the token.
type attempt struct {
	request

	about []string  // the resources with case-insensitive names that its decision involves
	undo  []request // restores the fixture; not nil for any write
	hides bool      // a denied entry may be reported as missing
}

// kind groups attempts, so that a difference is reported once.
func (a attempt) kind() string {
	route := strings.SplitN(a.path+"////", "/", 5)[1:4]
	return fmt.Sprint(a.method, route, a.body[:min(len(a.body), 24)])
}

func (g generator) attempt() attempt {
	kinds := []func() attempt{g.keyAttempt, g.keyAttempt, g.catalogReadAttempt, g.catalogWriteAttempt, g.sessionAttempt, g.queryAttempt, g.agentAttempt, g.clusterAttempt}
	return kinds[g.IntN(len(kinds))]()
}

func txn(kind, verb, fields string) request {
	return put("/v1/txn", fmt.Sprintf(`[{%q: {"Verb": %q, %s}}]`, kind, verb, fields))
}

func (g generator) keyAttempt() attempt {
	key, prefix := g.of(names["key"]...), g.of("", "a", "a/", "a/b/", "A", "b/")
	switch g.IntN(8) {
	case 0:
		return attempt{request: get("/v1/kv/" + key + g.of("", "?stale", "?index=1&wait=1ms"))}
	case 1, 2:
		return attempt{request: get("/v1/kv/" + prefix + g.of("?recurse", "?keys", "?keys&separator=/", "?recurse&index=1&wait=1ms"))}
	case 3:
		return attempt{request: request{method: g.of("PUT", "DELETE"), path: "/v1/kv/" + key}, undo: keyFixture()}
	case 4:
		return attempt{request: request{method: "DELETE", path: "/v1/kv/" + prefix + "?recurse"}, undo: keyFixture()}
	case 5:
		return attempt{request: txn("KV", g.of("get", "get-tree", "check-not-exists"), `"Key": "`+key+`"`)}
	case 6:
		return attempt{request: txn("KV", "get-tree", `"Key": "`+g.of("a", "a/", "A", "b/")+`"`)}
	}
	return attempt{request: txn("KV", g.of("set", "cas", "delete", "delete-tree"), `"Key": "`+key+`"`), undo: keyFixture()}
}

func (g generator) catalogReadAttempt() attempt {
	node, service := g.of(names["node"][:4]...), g.of(names["service"][:4]...)
	a := attempt{about: []string{"node", "service"}}
	switch g.IntN(6) {
	case 0:
		a.request = request{method: "DNS", body: "A", path: g.of(node+".node", service+".service") + ".consul."}
	case 1:
		a.request = []request{
			txn("Node", "get", `"Node": {"Node": "`+node+`"}`),
			txn("Service", "get", `"Node": "`+node+`", "Service": {"ID": "`+g.of("web", "Bill")+`"}`),
			txn("Check", "get", `"Check": {"Node": "`+node+`", "CheckID": "`+g.of("load", "up-web", "up-Bill")+`"}`),
		}[g.IntN(3)]
	default:
		a.request = get("/v1/" + g.of("catalog/nodes", "catalog/services", "catalog/node/"+node, "catalog/node-services/"+node, "catalog/service/"+service,
			"health/service/"+service, "health/node/"+node, "health/checks/"+service, "health/state/passing"))
	}
	return a
}

func (g generator) catalogWriteAttempt() attempt {
	node, service, id := g.of(names["node"][:5]...), g.of(names["service"][:4]...), g.of("web", "Bill", "new")
	address := map[string]string{"x1": "192.0.2.1", "db1": "192.0.2.2"}[strings.ToLower(node)]
	if address == "" || g.IntN(4) == 0 {
		address = "192.0.2.9"
	}
	entry, owner := fmt.Sprintf(`"Service": {"ID": %q, "Service": %q}`, id, service), g.of("web", "Bill")
	at, registered := fmt.Sprintf(`"Node": %q, "Address": %q`, node, address), g.of(names["node"][:4]...)
	check := g.of(`"CheckID": "load"`, fmt.Sprintf(`"CheckID": "up-%s", "ServiceID": %[1]q, "ServiceName": %[1]q`, owner), `"CheckID": "up-web"`)
	requests := []request{
		put("/v1/catalog/register", "{"+at+g.of("", ", "+entry, ", "+entry, `, "Check": {`+check+`}`)+"}"),
		put("/v1/catalog/deregister", `{"Node": "`+node+`"`+g.of("", `, "ServiceID": "`+id+`"`, `, "CheckID": "`+g.of("load", "up-"+id)+`"`)+"}"),
		txn("Node", g.of("set", "delete"), `"Node": {`+at+`}`),
		txn("Service", g.of("set", "delete"), `"Node": "`+registered+`", `+entry),
		txn("Check", g.of("set", "delete"), `"Check": {"Node": "`+registered+`", `+check+`}`),
	}
	return attempt{request: requests[g.IntN(len(requests))], about: []string{"node", "service"}, undo: catalogFixture("x1", "Db1", "x2")}
}

func (g generator) sessionAttempt() attempt {
	node, session := g.of(names["session"]...), g.of("<x1>", "<Db1>")
	a := attempt{about: []string{"session"}}
	switch g.IntN(4) {
	case 0:
		a.request, a.undo = put("/v1/session/create", `{"NodeChecks": [], "Node": "`+node+`"}`), []request{}
	case 1:
		a.request, a.undo = put("/v1/session/"+g.of("renew/", "destroy/")+session, ""), catalogFixture("x1", "Db1")
	default:
		a.request = get("/v1/session/" + g.of("list", "node/"+node, "info/"+session))
	}
	return a
}

func (g generator) queryAttempt() attempt {
	name := g.of("q1", "Near")
	a := attempt{about: []string{"query"}}
	remove := request{method: "DELETE", path: "/v1/query/<new>"}
	switch g.IntN(8) {
	case 0:
		template := `{"Template": {"Type": "name_prefix_match"}, "Service": {"Service": "web"}}`
		a.request, a.undo = postQuery("new", g.of(queryOf("q2"), queryOf("Q2"), template)), []request{remove}
	case 1:
		a.request, a.undo = put("/v1/query/<"+name+">", queryOf(g.of(name, "q2", "Q2"))), []request{put("/v1/query/<"+name+">", queryOf(name))}
	case 2:
		a.request, a.undo = request{method: "DELETE", path: "/v1/query/<" + name + ">"}, []request{postQuery(name, queryOf(name))}
	case 3:
		a.request, a.about = get("/v1/query/"+g.of("q1", "near", "<unnamed>")+"/execute"), []string{"node", "service"}
	case 4:
		a.request, a.about = request{method: "DNS", body: "A", path: name + ".query.consul."}, []string{"node", "service"}
	default:
		a.request, a.hides = get("/v1/query"+g.of("", "", "/<"+name+">", "/<unnamed>", "/"+name+"/explain", "/<unnamed>/explain")), true
	}
	return a
}

func (g generator) agentAttempt() attempt {
	a := attempt{about: []string{"agent", "node", "service"}, undo: localFixture()}
	switch g.IntN(6) {
	case 0:
		a.request = put("/v1/agent/service/register", `{"ID": "local", "Name": "`+g.of("app", "App")+`"}`)
	case 1:
		a.request = put("/v1/agent/"+g.of("service/deregister/local", "service/maintenance/local?enable=false", "maintenance?enable=false"), "")
	case 2:
		a.request = put("/v1/agent/check/"+g.of("pass/", "deregister/")+g.of("ttl", "disk"), "")
	case 3:
		a.request = put("/v1/agent/check/register", `{"ID": "`+g.of("ttl", "disk")+`", "Name": "c", "TTL": "1h"`+g.of("", `, "ServiceID": "local"`)+"}")
	default:
		a.request = get("/v1/agent/" + g.of("services", "checks", "members", "metrics", "service/local", "health/service/id/local", "health/service/name/app"))
		a.undo, a.hides = nil, true
	}
	return a
}

func (g generator) clusterAttempt() attempt {
	switch g.IntN(4) {
	case 0:
		return attempt{request: put("/v1/"+g.of("acl/token", "event/fire/deploy", "event/fire/Deploy"), "{}"), undo: []request{}}
	case 1:
		return attempt{request: put("/v1/agent/token/replication", `{"Token": ""}`), about: []string{"agent"}, undo: []request{}}
	}
	return attempt{request: get("/v1/" + g.of("acl/policies", "acl/roles", "acl/token/self", "operator/raft/configuration", "operator/autopilot/configuration", "snapshot", "event/list"))}
}

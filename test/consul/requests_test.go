// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux && programs

package consul

import (
	"encoding/base64"
	"fmt"
	"math/rand/v2"
	"strings"
)

// A request is an HTTP request, or with the method "DNS" a query whose body is the record type.
//
// Its path and body may contain variables, which differ between the servers: <index:KEY> is the ModifyIndex of a key, and
// any other <name> is the ID that the last request with that name in "binds" returned.
type request struct {
	method, path, body string
	token, binds       string
}

func (r request) String() string {
	return strings.TrimSpace(fmt.Sprintf("%s %s %s %s", r.method, r.path, r.body, r.token))
}

// A generator produces requests over few names, so that they often concern the same entries.
type generator struct{ *rand.Rand }

func (g generator) of(choices ...string) string { return choices[g.IntN(len(choices))] }

// some joins a random subset of the choices.
func (g generator) some(separator string, choices ...string) string {
	var chosen []string
	for _, c := range choices {
		if g.IntN(3) == 0 {
			chosen = append(chosen, c)
		}
	}
	return strings.Join(chosen, separator)
}

// object returns a JSON object with the required fields and some of the optional ones.
func (g generator) object(required string, optional ...string) string {
	return "{" + strings.Trim(required+", "+g.some(", ", optional...), ", ") + "}"
}

func (g generator) key() string {
	return g.of("a", "a/", "a/b", "a/b/c", "a/c", "ab", "b/x y", "b/ü", "B", "lock")
}
func (g generator) prefix() string  { return g.of("", "a", "a/", "a/b", "b/", "none") }
func (g generator) node() string    { return g.of("x1", "x2", "x3.example") }
func (g generator) service() string { return g.of("web", "db", "cache") }
func (g generator) session() string { return g.of("<s1>", "<s2>", "<s3>") }
func (g generator) status() string  { return g.of("passing", "passing", "warning", "critical") }
func (g generator) tags() string    { return `"Tags": [` + g.some(", ", `"v1"`, `"v2"`, `"Blue"`) + `]` }

func escape(key string) string { return strings.NewReplacer(" ", "%20", "ü", "%C3%BC").Replace(key) }
func get(path string) request  { return request{method: "GET", path: path} }
func put(path, body string) request {
	return request{method: "PUT", path: path, body: body}
}

func (g generator) next() request {
	kinds := []func() request{g.keys, g.keys, g.transaction, g.sessions, g.catalogWrite, g.catalogRead, g.agent, g.queries, g.dns, g.dns}
	return kinds[g.IntN(len(kinds))]()
}

func (g generator) index(key string) string {
	return g.of("0", "1", "<index:"+key+">", "<index:"+key+">")
}

func (g generator) keys() request {
	key := g.key()
	path := "/v1/kv/" + escape(key)
	switch g.IntN(8) {
	case 0:
		return get(path + g.of("", "?raw", "?consistent", "?stale"))
	case 1:
		return get("/v1/kv/" + g.prefix() + g.of("?recurse", "?keys", "?keys&separator=/"))
	case 2:
		return request{method: "DELETE", path: path + g.of("", "", "?recurse", "?cas="+g.index(key))}
	case 3, 4:
		return put(path+g.of("?acquire=", "?acquire=", "?release=")+g.session(), g.of("", "holder"))
	}
	return put(path+"?"+g.some("&", "flags="+g.of("7", "18446744073709551615"), "cas="+g.index(key)), g.of("", "v", `{"a": 1}`, "\x00\xff"))
}

func (g generator) transaction() request {
	var ops []string
	// Consul's plain write resets LockIndex, and so changes a key that was once locked even if its value stays the same.
	// Holdfast's does not, so a later operation must not depend on whether the index has moved.
	written := map[string]bool{}
	for range 1 + g.IntN(3) {
		key, verb := g.key(), g.of("set", "set", "cas", "get", "get-tree", "delete", "delete-tree", "delete-cas", "check-index", "check-not-exists", "lock", "unlock", "check-session")
		fields := fmt.Sprintf(`"Verb": %q, "Key": %q, "Value": %q`, verb, key, base64.StdEncoding.EncodeToString([]byte(g.of("", "t"))))
		switch verb {
		case "cas", "delete-cas", "check-index":
			index := g.index(key)
			if written[key] {
				index = "0"
			}
			fields += `, "Index": ` + index
		case "lock", "unlock", "check-session":
			fields += `, "Session": "` + g.session() + `"`
		}
		written[key] = written[key] || verb == "set" || verb == "cas"
		ops = append(ops, `{"KV": {`+fields+`}}`)
	}
	return put("/v1/txn", "["+strings.Join(ops, ", ")+"]")
}

func (g generator) sessions() request {
	switch g.IntN(5) {
	case 0, 1:
		r := put("/v1/session/create", g.object(`"LockDelay": "0s", `+g.of(`"Node": "n1"`, `"NodeChecks": [], "Node": "`+g.node()+`"`, `"NodeChecks": ["load"], "Node": "`+g.node()+`"`),
			`"Name": "job"`, `"TTL": "`+g.of("1h", "1h", "1s")+`"`, `"Behavior": "`+g.of("delete", "release", "keep")+`"`))
		r.binds = g.session()
		return r
	case 2:
		return put("/v1/session/"+g.of("destroy/", "renew/")+g.session(), "")
	}
	return get("/v1/session/" + g.of("info/"+g.session(), "list", "node/"+g.node()))
}

// definition returns the optional fields of a service. The port is not among them, because ports must be unique: if two
// instances have the same address and port, DNS may return either one.
func (g generator) definition() []string {
	return []string{
		g.tags(), `"Address": "` + g.of("192.0.2.7", "192.0.2.8", "2001:db8::7") + `"`,
		`"Meta": {"version": "` + g.of("1", "2") + `"}`, `"Weights": {"Passing": 5, "Warning": ` + g.of("0", "2") + `}`, `"EnableTagOverride": true`,
	}
}

func (g generator) catalogWrite() request {
	node, service := g.node(), g.service()
	id := service + g.of("", "-2")
	if g.IntN(5) == 0 {
		return put("/v1/catalog/deregister", `{"Node": "`+node+`"`+g.of("", `, "ServiceID": "`+id+`"`, `, "CheckID": "load"`, `, "CheckID": "`+id+`-up"`)+"}")
	}
	entry := `"Service": ` + g.object(fmt.Sprintf(`"ID": %q, "Service": %q, "Port": 8%s%d`, id, service, node[1:2], len(id)), g.definition()...)
	check := g.object(fmt.Sprintf(`"CheckID": "%s-up", "Name": "up", "ServiceID": %q, "Status": %q`, id, id, g.status()), `"Output": "o"`, `"Notes": "n"`)
	return put("/v1/catalog/register", g.object(
		fmt.Sprintf(`"Node": %q, "Address": "192.0.2.%s", `, node, node[1:2])+
			g.of(entry, entry, entry+`, "Check": `+check, `"Check": `+check, `"Checks": [{"Name": "load", "Status": "`+g.status()+`"}]`),
		`"NodeMeta": {"rack": "`+g.of("r1", "r2")+`"}`, `"TaggedAddresses": {"wan": "198.51.100.1"}`, `"SkipNodeUpdate": true`))
}

func (g generator) catalogRead() request {
	const meta = "node-meta=rack:r1"
	return get(g.of(
		"/v1/catalog/nodes?"+g.some("&", meta, "filter=Node+!%3D+n1"),
		"/v1/catalog/services?"+g.some("&", meta),
		"/v1/catalog/node/"+g.node(),
		"/v1/catalog/node-services/"+g.node(),
		"/v1/catalog/service/"+g.service()+"?"+g.some("&", meta, "tag=v1", "tag=blue", "filter="+g.of("ServicePort+%3D%3D+80", "ServiceConnect.Native+%3D%3D+false")),
		"/v1/health/service/"+g.service()+"?"+g.some("&", meta, "tag=v2", "passing", "filter="+g.of("v1+in+Service.Tags", "Service.TaggedAddresses.wan.Port+%3D%3D+81", "Service.Proxy.DestinationServiceName+!%3D+db")),
		"/v1/health/node/"+g.node(),
		"/v1/health/checks/"+g.service(),
		"/v1/health/state/"+g.of("warning", "critical"),
	))
}

func (g generator) agent() request {
	service := g.service()
	id := service + "-local"
	switch g.IntN(8) {
	case 0, 1:
		return put("/v1/agent/service/register", g.object(fmt.Sprintf(`"ID": %q, "Name": %q, "Port": %s`, id, service, g.of("80", "443")),
			append(g.definition()[:4], `"Check": {"TTL": "1h", "Status": "`+g.status()+`"}`)...))
	case 2:
		return put("/v1/agent/service/deregister/"+id, "")
	case 3:
		return put("/v1/agent/check/"+g.of("pass", "warn", "fail")+"/service:"+id+g.of("", "?note=text"), "")
	case 4:
		return put("/v1/agent/service/maintenance/"+id+g.of("?enable=true&reason=deploy", "?enable=false", "?enable=false"), "")
	}
	return get("/v1/agent/" + g.of("services", "checks", "service/"+id, "health/service/id/"+id, "health/service/name/"+service))
}

func (g generator) queries() request {
	name := g.of("q1", "q2")
	switch g.IntN(6) {
	case 0:
		service := g.object(`"Service": "`+g.service()+`"`, `"OnlyPassing": true`, `"Tags": ["`+g.of("v1", "!v1")+`"]`, `"NodeMeta": {"rack": "r1"}`)
		return request{method: "POST", path: "/v1/query", body: g.object(`"Name": "`+name+`", "Service": `+service, `"DNS": {"TTL": "9s"}`), binds: "<" + name + ">"}
	case 1:
		return request{method: "DELETE", path: "/v1/query/<" + name + ">"}
	}
	return get("/v1/query" + g.of("", "/<"+name+">", "/"+name+"/execute", "/"+name+"/explain"))
}

func (g generator) dns() request {
	datacenter, qtype, kind := g.of("", "", "dc1."), g.of("A", "A", "AAAA", "SRV", "SRV", "TXT"), ".service."
	if qtype == "SRV" {
		kind = g.of(kind, ".")
	}
	return request{method: "DNS", body: qtype, path: g.of(
		g.of("", "", "v1.", "BLUE.")+g.service()+".service."+datacenter+"consul.",
		"_"+g.service()+g.of("._tcp", "._udp", "._v2")+kind+datacenter+"consul.",
		g.node()+".node."+datacenter+"consul.",
		g.of("q1", "q2")+".query."+datacenter+"consul.",
	)}
}

// policy returns random ACL rules, as a JSON string.
func (g generator) policy() string {
	var rules []string
	for _, subject := range []string{
		`key_prefix ""`, `key_prefix "a/"`, `key "a/b"`, `key "lock"`, `node_prefix ""`, `node "x1"`, `service_prefix ""`, `service "web"`,
		`session_prefix ""`, `session "x2"`, `query_prefix ""`, `query "q1"`,
	} {
		if g.IntN(4) > 0 {
			rules = append(rules, subject+` { policy = "`+g.of("write", "write", "read", "deny")+`" }`)
		}
	}
	return fmt.Sprintf("%q", strings.Join(rules, "\n"))
}

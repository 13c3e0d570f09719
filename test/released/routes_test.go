// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func gets(paths ...string) (requests []request) {
	for _, path := range paths {
		requests = append(requests, request{"GET", path, ""})
	}
	return requests
}

// nodeRequests are the routes that concern the node that receives them, server or client.
var nodeRequests = slices.Concat(
	[]request{
		{"PUT", "/v1/agent/service/register", `{"Name": "new", "Port": 80, "Tags": ["v1"]}`},
		{"PUT", "/v1/agent/check/register", `{"Name": "new", "ServiceID": "new", "TTL": "1h"}`},
		{"PUT", "/v1/agent/check/fail/new", ""},
		{"PUT", "/v1/agent/check/warn/new", ""},
		{"PUT", "/v1/agent/check/update/new", `{"Status": "critical", "Output": "down"}`},
		{"PUT", "/v1/agent/check/pass/new", ""},
		{"PUT", "/v1/event/fire/deploy", "v2"},
	},
	gets("/v1/agent/self", "/v1/agent/members", "/v1/agent/version", "/v1/agent/services", "/v1/agent/checks", "/v1/agent/service/new",
		"/v1/agent/health/service/id/new", "/v1/agent/health/service/name/new", "/v1/event/list?name=other", "/v1/agent/monitor?loglevel=nonsense",
		"/v1/kv/log/lock", "/v1/kv/log/lock?index=1&wait=1s", "/v1/status/leader"),
	[]request{
		{"PUT", "/v1/agent/service/maintenance/new?enable=true", ""},
		{"PUT", "/v1/agent/maintenance?enable=false", ""},
		{"PUT", "/v1/agent/check/deregister/new", ""},
		{"PUT", "/v1/agent/service/deregister/new", ""},
		{"PUT", "/v1/agent/reload", ""},
		{"PUT", "/v1/agent/force-leave/missing", ""},
		{"OPTIONS", "/v1/agent/join/missing", ""},
		{"OPTIONS", "/v1/agent/leave", ""},
	},
)

// clusterRequests are the other routes that engineRequests lacks. Words in capitals stand for IDs.
var clusterRequests = slices.Concat(
	gets("/v1/session/list", "/v1/session/info/SESSION", "/v1/session/node/log-db", "/v1/snapshot", "/v1/agent/host",
		"/v1/catalog/datacenters", "/v1/catalog/nodes", "/v1/catalog/node/log-db", "/v1/catalog/node-services/log-db", "/v1/catalog/services",
		"/v1/catalog/service/log-orders", "/v1/health/node/log-db", "/v1/health/checks/log-orders", "/v1/health/state/passing",
		"/v1/health/service/log-orders?passing&tag=v2&near=_agent", "/v1/coordinate/datacenters", "/v1/coordinate/nodes", "/v1/coordinate/node/a",
		"/v1/query", "/v1/query/QUERY", "/v1/query/log/execute", "/v1/query/log-all-orders/explain",
		"/v1/acl/replication", "/v1/acl/tokens", "/v1/acl/token/self", "/v1/acl/token/TOKEN", "/v1/acl/policies", "/v1/acl/policy/POLICY",
		"/v1/acl/policy/name/log", "/v1/acl/roles", "/v1/acl/role/ROLE", "/v1/acl/role/name/log",
		"/v1/operator/autopilot/configuration", "/v1/operator/autopilot/health", "/v1/operator/autopilot/state", "/v1/operator/level",
		"/_status/ready", "/v1/operator/usage", "/v1/operator/keyring", "/v1/operator/setup"),
	[]request{
		{"PUT", "/v1/session/create", `{"Node": "log-db", "NodeChecks": []}`},
		{"PUT", "/v1/session/renew/SESSION", ""},
		{"PUT", "/v1/kv/new?acquire=SESSION", ""},
		{"PUT", "/v1/kv/new?release=SESSION", ""},
		{"PUT", "/v1/session/destroy/SESSION", ""},
		{"PUT", "/v1/txn", `[{"KV": {"Verb": "get", "Key": "log/lock"}}, {"Node": {"Verb": "get", "Node": {"Node": "log-db"}}}]`},
		{"PUT", "/v1/txn", `[{"KV": {"Verb": "check-not-exists", "Key": "log/lock"}}]`},
		{"PUT", "/v1/catalog/register", `{"Node": "new", "Address": "192.0.2.3"}`},
		{"PUT", "/v1/catalog/deregister", `{"Node": "new"}`},
		{"POST", "/v1/query", `{"Name": "new", "Service": {"Service": "new"}}`},
		{"PUT", "/v1/query/QUERY", `{"Name": "renamed", "Service": {"Service": "new"}}`},
		{"DELETE", "/v1/query/QUERY", ""},
		{"PUT", "/v1/acl/token", `{"Policies": [{"Name": "log"}], "ExpirationTTL": "1h"}`},
		{"PUT", "/v1/acl/token/TOKEN", `{"Description": "renamed"}`},
		{"PUT", "/v1/acl/token/TOKEN/clone", "{}"},
		{"DELETE", "/v1/acl/token/TOKEN", ""},
		{"PUT", "/v1/acl/policy", `{"Name": "new"}`},
		{"PUT", "/v1/acl/policy/POLICY", `{"Name": "renamed"}`},
		{"DELETE", "/v1/acl/policy/POLICY", ""},
		{"PUT", "/v1/acl/role", `{"Name": "new"}`},
		{"PUT", "/v1/acl/role/ROLE", `{"Name": "renamed"}`},
		{"DELETE", "/v1/acl/role/ROLE", ""},
		{"PUT", "/v1/snapshot", "not an archive"},
		{"PUT", "/v1/operator/autopilot/configuration", `{"MaxTrailingLogs": 1}`},
		{"DELETE", "/v1/operator/raft/peer?id=missing", ""},
		{"POST", "/v1/operator/raft/transfer-leader", ""},
		{"PUT", "/v1/operator/level", ""},
		{"PUT", "/v1/agent/token/default", `{"Token": ""}`},
		{"OPTIONS", "/_status/cluster", ""},
		{"OPTIONS", "/v1/agent/drain", ""},
		{"OPTIONS", "/v1/coordinate/update", ""},
		{"GET", "/v1/kv/log/?recurse&limit=1&after=log/lock", ""},
		{"GET", "/v1/kv/log/?recurse&since=0", ""},
		{"GET", "/v1/acl/templated-policies", ""},
		{"GET", "/v1/acl/templated-policy/name/builtin/service", ""},
		{"POST", "/v1/acl/templated-policy/preview/builtin/service", `{"Name": "web"}`},
		{"GET", "/v1/agent/usage", ""},
		{"GET", "/v1/operator/usage/servers", ""},
		{"OPTIONS", "/v1/agent/metrics/stream", ""},
		{"OPTIONS", "/v1/operator/setup/restore", ""},
		{"GET", "/v1/kv-history/log-undo/restored", ""},
		{"GET", "/v1/kv-history/log/?recurse&deletions&limit=1", ""},
		{"GET", "/v1/kv-restore/log-undo/restored?at=0s", ""},
		{"PUT", "/v1/kv-restore/log-undo/restored?at=2000-01-01T00:00:00Z&cas=1", ""},
		{"DELETE", "/v1/kv-history/missing", ""},
		{"GET", "/v1/operator/events?node=missing", ""},
		{"GET", "/v1/health/summary", ""},
		{"GET", "/v1/agent/explain?service=log-orders", ""},
		{"GET", "/v1/session/explain?key=log/lock", ""},
		{"OPTIONS", "/v1/agent/diagnostics", ""},
		{"OPTIONS", "/v1/operator/diagnostics/a", ""},
		{"GET", "/v1/kv-history/log-revert/undone?latest-deletion", ""},
		{"GET", "/v1/kv-history/log-revert/undone?at=0s", ""},
		{"DELETE", "/v1/kv-history/missing?outcome", ""},
		{"GET", "/v1/kv-undo/log-revert/?recurse&forecast", ""},
		{"GET", "/v1/kv-undo/?change=999999", ""},
		{"OPTIONS", "/v1/kv-edit/log-revert/undone", ""},
		{"GET", "/v1/kv-history/log-revert/?recurse&runs=1", ""},
		{"GET", "/v1/operator/migration/move", ""},
	},
)

// deploymentCalls are command lines for a cluster that has the stored datasets.
var deploymentCalls = []string{
	"acl bootstrap", "acl token list", "acl policy read -name log", "acl policy read -name missing", "acl role list",
	"catalog nodes", "catalog services", "members", "info", "maint", "session list", "query execute log", "query execute missing",
	"kv export log/", "lock job /bin/true", "lock job /bin/false", "operator level", "snapshot save saved.snap",
	"snapshot verify backup.snap", "snapshot inspect backup.snap", "snapshot verify missing.snap", "snapshot restore -only-empty backup.snap",
	"acl auth-method list", "acl auth-method read -name log", "acl auth-method read -name missing", "acl binding-rule list -method log",
	"login -method log -bearer-token-file " + identityFile, "logout",
	"snapshot verify " + encryptedFile, "snapshot verify -identity-file " + identityFile + " " + encryptedFile,
	"snapshot restore -dry-run -identity-file " + identityFile + " " + encryptedFile,
	"acl templated-policy list", "acl templated-policy read -name builtin/dns", "acl templated-policy read -name missing",
	"acl templated-policy preview -name builtin/service -var name:web",
	"kv history log-undo/restored", "kv history -recurse -deletions log/", "kv history missing",
	"kv restore -dry-run -from-snapshot backup.snap log-undo/", "events", "explain log/lock", "explain log-orders",
	"kv get -at 0s log-revert/undone", "kv undo -dry-run 999999", "snapshot salvage missing salvaged.snap",
	"tls authority list", "acl policy restore {",
}

// loginRequests are the routes of auth methods, binding rules and logins.
func loginRequests(t *testing.T) []request {
	t.Helper()
	const s = dataset("routes")
	return slices.Concat(
		gets("/v1/acl/auth-methods", "/v1/acl/auth-method/log", "/v1/acl/binding-rules", "/v1/acl/binding-rule/RULE"),
		[]request{
			{"PUT", "/v1/acl/auth-method", s.authMethod(t, "new")},
			{"PUT", "/v1/acl/auth-method/new", s.authMethod(t, "new")},
			{"PUT", "/v1/acl/binding-rule", `{"AuthMethod": "new", "BindType": "node", "BindName": "new"}`},
			{"PUT", "/v1/acl/binding-rule/RULE", `{"AuthMethod": "routes", "BindType": "service", "BindName": "renamed"}`},
			{"POST", "/v1/acl/login", s.loginRequest("routes", "writers")},
			{"POST", "/v1/acl/logout", ""},
			{"DELETE", "/v1/acl/binding-rule/RULE", ""},
			{"DELETE", "/v1/acl/auth-method/new", ""},
		},
	)
}

// checkRoutes compares responses and exit codes with those of the previous release.
func checkRoutes(t *testing.T, d *deployment, binary string) {
	t.Helper()
	p := d.servers[0]
	p.must(t, "PUT", "/v1/acl/auth-method", dataset("routes").authMethod(t, "routes"))
	ids := []string{
		"SESSION", p.create(t, "PUT", "/v1/session/create", `{"Node": "log-db", "TTL": "1h", "NodeChecks": []}`),
		"QUERY", p.create(t, "POST", "/v1/query", `{"Name": "routes", "Service": {"Service": "new"}}`),
		"POLICY", p.create(t, "PUT", "/v1/acl/policy", `{"Name": "routes"}`),
		"ROLE", p.create(t, "PUT", "/v1/acl/role", `{"Name": "routes"}`),
		"TOKEN", decode[struct{ AccessorID string }](t, p.must(t, "PUT", "/v1/acl/token", "{}")).AccessorID,
		"RULE", p.create(t, "PUT", "/v1/acl/binding-rule", `{"AuthMethod": "routes", "BindType": "service", "BindName": "routes"}`),
	}
	requests := slices.Concat(nodeRequests, clusterRequests, loginRequests(t))
	client := &http.Client{Transport: authorized{p.http.Transport, strings.NewReplacer(ids...)}}
	sameResponses(t, "server.txt", "Responses of a server with TLS and ACLs: status, headers and JSON fields.", client, p.url, requests)
	sameResponses(t, "client.txt", "Responses of a client node: status, headers and JSON fields.", client, d.client.url, nodeRequests)

	for _, file := range []string{backupFile, encryptedFile, identityFile} {
		if err := os.Symlink(previous.path(t, file), filepath.Join(d.dir, file)); err != nil {
			t.Fatal(err)
		}
	}
	d.cli(binary).sameExits(t, "exits-server.txt", "Exit codes of holdfast with these arguments, against a server with TLS and ACLs.", deploymentCalls)
}

// cli returns the command line, with the management token and the address of the first server.
func (d *deployment) cli(binary string) program {
	return program{path: binary, dir: d.dir, addr: d.servers[0].url, env: []string{
		"HOLDFAST_CACERT=certs/ca.crt", "HOLDFAST_CLIENT_CERT=certs/client.test.crt", "HOLDFAST_CLIENT_KEY=certs/client.test.key", "HOLDFAST_HTTP_TOKEN=" + managementToken,
	}}
}

// authorized adds the management token to requests and fills in the IDs in their URLs.
type authorized struct {
	next http.RoundTripper
	ids  *strings.Replacer
}

func (a authorized) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	r.Header.Set("X-Consul-Token", managementToken)
	r.URL.Path, r.URL.RawQuery = a.ids.Replace(r.URL.Path), a.ids.Replace(r.URL.RawQuery)
	return a.next.RoundTrip(r)
}

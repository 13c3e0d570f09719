// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/revocation"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/servicedef"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// with returns another node of the same cluster.
func (g *guarded) with(cfg wiring.Config) *guarded {
	cfg.Access = g.access
	other := *g
	other.Handler = endpointtest.Handler(g.access.Memory, cfg)
	return &other
}

func (g *guarded) expect(request, token, body string, status int, text string) {
	g.Helper()
	if got, answer := g.call(request, token, body); got != status || !strings.Contains(answer, text) {
		g.Errorf("%s %s: %d %s, want %d with %q", request, body, got, answer, status, text)
	}
}

func TestRegistrationNeedsPermissionOnWhatItReplaces(t *testing.T) {
	const (
		service = "PUT /v1/agent/service/register"
		check   = "PUT /v1/agent/check/register"
		catalog = "PUT /v1/catalog/register"
	)
	g := startGuarded(t, "deny")
	b := g.token("b", `service_prefix "b-" { policy = "write" } node_prefix "b-" { policy = "write" }`)
	g.do(service, `{"Name": "a-web", "ID": "web", "Checks": [{"CheckID": "health", "TTL": "1h"}, {"TTL": "1h"}]}`)
	g.do(catalog, `{"ID": "id-a", "Node": "a-host", "Address": "10.0.0.1", "Service": {"ID": "é", "Service": "a-queue"}}`)
	g.do(catalog, `{"ID": "b-id", "Node": "a-other", "Address": "10.0.0.2"}`)
	for _, tc := range []struct{ request, body, lacks string }{
		{service, `{"Name": "b-web", "Check": {"CheckID": "mine", "TTL": "1h"}}`, ""},
		{service, `{"Name": "b-web", "Check": {"CheckID": "mine", "TTL": "2h"}}`, ""},
		{service, `{"Name": "b-web", "Check": {"CheckID": "health", "TTL": "1h"}}`, "a-web"},
		{service, `{"Name": "b-web", "ID": "web:2", "Check": {"TTL": "1h"}}`, "a-web"},
		{service, `{"Name": "b-web", "ID": "WEB"}`, "a-web"},
		{service, `{"Name": "b-web", "ID": "Consul"}`, "consul"},
		{service, `{"Name": "b-web", "Check": {"CheckID": "serfhealth", "TTL": "1h"}}`, "n1"},
		{check, `{"Name": "HEALTH", "ServiceID": "b-web", "TTL": "1h"}`, "a-web"},
		{check, `{"Name": "_node_maintenance", "ServiceID": "b-web"}`, "n1"},
		{check, `{"Name": "_service_maintenance:web", "ServiceID": "b-web"}`, "a-web"},
		{catalog, `{"ID": "id-b", "Node": "b-host", "Address": "10.0.0.3"}`, ""},
		{catalog, `{"ID": "id-b", "Node": "b-renamed", "Address": "10.0.0.3"}`, ""},
		{catalog, `{"ID": "ID-A", "Node": "b-host", "Address": "10.0.0.3"}`, "a-host"},
		{catalog, `{"ID": "id-a", "Node": "id-a", "SkipNodeUpdate": true}`, "a-host"},
		{catalog, `{"Node": "b-id", "Address": "10.0.0.3"}`, ""},
		{catalog, `{"ID": "b-id", "Node": "b-host", "Address": "10.0.0.3"}`, "a-other"},
		{catalog, `{"Node": "a-host", "SkipNodeUpdate": true, "Service": {"ID": "É", "Service": "b-queue"}}`, ""},
		{catalog, `{"Node": "a-host", "SkipNodeUpdate": true, "Service": {"ID": "é", "Service": "b-queue"}}`, "a-queue"},
		{catalog, `{"Node": "a-host", "SkipNodeUpdate": true, "Check": {"CheckID": "serfHealth", "ServiceID": "É"}}`, "a-host"},
	} {
		if tc.lacks == "" {
			g.expect(tc.request, b, tc.body, http.StatusOK, "")
		} else {
			g.expect(tc.request, b, tc.body, http.StatusForbidden, `write' on "`+tc.lacks+`"`)
		}
	}
}

func TestServicePermissions(t *testing.T) {
	const script = `{"Name": "web", "Check": {"Args": ["true"], "Interval": "1000h"}}`
	scripted := func(policy string) *guarded {
		services, err := localstate.Open(localstate.Config{Node: "n1", Catalog: noCatalog{}, Logger: hclog.NewNullLogger(), Scripts: servicedef.ScriptsAll})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = services.Close(context.Background()) })
		return startGuarded(t, policy).with(wiring.Config{Services: services})
	}
	g := scripted("deny")
	web, ext := g.token("web", `service "web" { policy = "write" }`), g.token("ext", `node "ext" { policy = "write" }`)
	g.do("PUT /v1/catalog/register", `{"Node": "ext", "Address": "10.0.0.1", "Service": {"Service": "old"}, "Check": {"Name": "old", "ServiceID": "old"}}`)
	g.do("PUT /v1/agent/service/register", `{"Name": "db"}`)
	for _, tc := range []struct {
		request, token, body string
		status               int
	}{
		{"PUT /v1/catalog/register", web, `{"Node": "ext", "SkipNodeUpdate": true, "Service": {"ID": "Web", "Service": "web"}, "Check": {"Name": "up", "ServiceID": "Web"}}`, 200},
		{"PUT /v1/catalog/register", web, `{"Node": "ext", "SkipNodeUpdate": true, "Service": {"Service": "web"}, "Check": {"Name": "node"}}`, 403},
		{"PUT /v1/catalog/register", web, `{"Node": "ext", "SkipNodeUpdate": true, "Service": {"Service": "web"}, "Check": {"Name": "new", "ServiceID": "old"}}`, 403},
		{"PUT /v1/catalog/deregister", web, `{"Node": "ext", "ServiceID": "old"}`, 403},
		{"PUT /v1/catalog/deregister", ext, `{"Node": "ext", "CheckID": "old"}`, 200},
		{"PUT /v1/catalog/deregister", ext, `{"Node": "ext", "ServiceID": "old"}`, 200},
		{"PUT /v1/agent/check/pass/service:web", web, "", 404},
		{"PUT /v1/agent/check/deregister/service:web", web, "", 404},
		{"PUT /v1/agent/service/deregister/web", web, "", 404},
		{"PUT /v1/agent/service/register", web, `{"Name": "web", "Check": {"AliasService": "db"}}`, 403},
		{"PUT /v1/agent/service/register", web, `{"Name": "web", "Check": {"AliasNode": "ext"}}`, 403},
		{"PUT /v1/agent/service/register", web, script, 403},
		{"PUT /v1/agent/service/register", g.first, script, 200},
	} {
		g.expect(tc.request, tc.token, tc.body, tc.status, "")
	}
	allowing := scripted("allow")
	allowing.expect("PUT /v1/agent/service/register", allowing.first, script, 403, "deny by default")
}

// overtaken runs a function between the authorization of the next write and its execution.
type overtaken struct {
	*endpointtest.Memory
	first func()
}

func (b *overtaken) overtake() {
	first := b.first
	b.first = func() {}
	first()
}

func (b *overtaken) Apply(ctx context.Context, partition string, cmd kv.Command) (kv.Result, error) {
	b.overtake()
	return b.Memory.Apply(ctx, partition, cmd)
}

// Read executes the writes that change nothing.
func (b *overtaken) Read(ctx context.Context, partition string, q kv.Query, c contract.Consistency) (kv.Answer, contract.Meta, error) {
	b.overtake()
	return b.Memory.Read(ctx, partition, q, c)
}

func TestRegistrationIsAuthorizedAtomically(t *testing.T) {
	const register = "PUT /v1/catalog/register"
	entry := func(name string) string {
		return `{"Node": "host", "Address": "10.0.0.1", "Service": {"ID": "db", "Service": "` + name + `"}}`
	}
	for _, tc := range []struct {
		request, body, concurrent string
		status                    int
		remains                   string
	}{
		{register, entry("b-db"), "a-db", http.StatusForbidden, "a-db"},
		{"PUT /v1/catalog/deregister", `{"Node": "host", "ServiceID": "db"}`, "a-db", http.StatusForbidden, "a-db"},
		{register, entry("b-db"), "b-other", http.StatusOK, "b-db"},
	} {
		g := startGuarded(t, "deny")
		b := g.token("b", `service_prefix "b-" { policy = "write" }`)
		g.do(register, `{"Node": "host", "Address": "10.0.0.1"}`)
		if tc.request != register { // the deletion of an unknown service is refused
			g.do(register, entry("b-db"))
		}
		slow := *g
		slow.Handler = endpointtest.Handler(&overtaken{g.access.Memory, func() { g.do(register, entry(tc.concurrent)) }}, wiring.Config{Access: g.access})
		slow.expect(tc.request, b, tc.body, tc.status, "")
		g.expect("GET /v1/catalog/node/host", g.first, "", http.StatusOK, tc.remains)
	}
}

// datacenter is another cluster in the same process.
type datacenter struct{ http.Handler }

func (d *datacenter) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	d.ServeHTTP(w, r)
	return w.Result(), nil
}

// echoWest responds to every request, as a cluster without ACLs does.
var echoWest = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
	if strings.HasPrefix(r.URL.Path, "/v1/health/service/") {
		_, _ = io.WriteString(w, `[{"Node": {"Node": "west-1"}, "Service": {"Service": "web"}}, {"Node": {"Node": "hidden"}, "Service": {"Service": "web"}},
			{"Node": {"Node": "west-1"}, "Service": {"ID": "hidden", "Service": "Web"}}]`)
		return
	}
	if r.URL.Query().Has("index") {
		select {
		case <-r.Context().Done():
		case <-time.After(time.Minute):
		}
	}
	_, _ = io.WriteString(w, "west")
	_, _ = io.Copy(w, r.Body)
})

func TestForwardingIsAuthorized(t *testing.T) {
	g := startGuarded(t, "deny").with(wiring.Config{Datacenters: fixed(map[string]request.RemoteDatacenter{"west": &datacenter{echoWest}})})
	for _, route := range routes.All() {
		for _, method := range route.Methods {
			request, body := method+" "+route.Path+"?dc=west", `[{"KV": {"Verb": "get", "Key": "k"}}]`
			g.expect(request, g.first, body, http.StatusOK, "west")
			if status, _ := g.call(request, "", body); status == http.StatusForbidden {
				continue
			}
			if !strings.Contains(route.Path, "status/") && !strings.HasSuffix(route.Path, "/datacenters") && route.Path != "/v1/acl/token/self" {
				t.Errorf("%s is forwarded without a token", request)
			}
		}
	}

	app := g.token("app", `key_prefix "app/" { policy = "write" } key "app/secret" { policy = "deny" }
		service "web" { policy = "read" } node_prefix "" { policy = "read" } operator = "write"`)
	txn := func(verb, key string) string { return `[{"KV": {"Verb": "` + verb + `", "Key": "` + key + `"}}]` }
	for _, tc := range []struct {
		request, body string
		allowed       bool
	}{
		{"PUT /v1/kv/app/k?", "v", true},
		{"PUT /v1/kv/other?", "v", false},
		{"GET /v1/kv/app/sub/?recurse&", "", true},
		{"GET /v1/kv/app/?keys&", "", false},
		{"DELETE /v1/kv/app/?recurse&", "", false},
		{"PUT /v1/txn?", txn("set", "app/k"), true},
		{"PUT /v1/txn?", txn("get", "app/secret"), false},
		{"PUT /v1/txn?", txn("get-tree", "app/"), false},
		{"PUT /v1/txn?", `[{"Node": {"Verb": "delete", "Node": {"Node": "n"}}}]`, false},
		{"GET /v1/catalog/service/web?", "", true},
		{"GET /v1/catalog/service/db?", "", false},
		{"GET /v1/catalog/services?", "", false},
		{"PUT /v1/operator/level?", "", true},
		{"PUT /v1/operator/settings?", "", false},
		{"GET /v1/snapshot?", "", false},
	} {
		if tc.allowed {
			g.expect(tc.request+"dc=west", app, tc.body, http.StatusOK, "west"+tc.body)
		} else {
			g.expect(tc.request+"dc=west", app, tc.body, http.StatusForbidden, "Permission denied")
		}
	}

	for datacenter, status := range map[string]int{"dc1": http.StatusForbidden, "west": http.StatusOK} {
		g.do("PUT /v1/acl/policy", `{"Name": "`+datacenter+`", "Datacenters": ["`+datacenter+`"], "Rules": "key \"k\" { policy = \"read\" }"}`)
		token := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "`+datacenter+`"}]}`)
		g.expect("GET /v1/kv/k?dc=west", token.SecretID, "", status, "")
	}

	g.do("POST /v1/query", `{"Name": "q", "Service": {"Service": "web", "Failover": {"Datacenters": ["west"]}}}`)
	g.expect("GET /v1/query/q/execute", "", "", http.StatusOK, `"Failovers":0`)
	_, found := g.call("GET /v1/query/q/execute", g.token("west-1", `service "web" { policy = "read" } node "west-1" { policy = "read" }`), "")
	if !strings.Contains(found, "west-1") || strings.Contains(found, "hidden") {
		t.Errorf("failover found %s", found)
	}
}

func TestForwardingCannotLoop(t *testing.T) {
	self := &datacenter{}
	g := startGuarded(t, "allow").with(wiring.Config{Datacenters: fixed(map[string]request.RemoteDatacenter{"west": self})})
	self.Handler = g
	g.expect("GET /v1/kv/k?dc=west", "", "", http.StatusLoopDetected, "other_datacenters")
}

func TestRevocationEndsRequests(t *testing.T) {
	for _, tc := range []struct {
		request string
		status  int
	}{
		{"GET /v1/kv/k?index=1000", http.StatusForbidden},
		{"GET /v1/health/service/web?index=1000", http.StatusForbidden},
		{"GET /v1/agent/service/web?hash=HASH", http.StatusForbidden},
		{"GET /v1/kv/k?index=1000&dc=west", http.StatusForbidden},
		{"GET /v1/agent/monitor", http.StatusOK}, // the status was sent when the stream started
		{"GET /v1/agent/metrics/stream", http.StatusOK},
	} {
		for _, changes := range []bool{false, true} {
			synctest.Test(t, func(t *testing.T) {
				log := hclog.NewInterceptLogger(&hclog.LoggerOptions{Output: io.Discard})
				services, err := localstate.Open(localstate.Config{Node: "n1", Catalog: noCatalog{}, Logger: log})
				if err != nil {
					t.Fatal(err)
				}
				defer func() { _ = services.Close(context.Background()) }()
				g := startGuarded(t, "deny").with(wiring.Config{Services: services, Logger: log, Metrics: says("{}"), Datacenters: fixed(map[string]request.RemoteDatacenter{"west": &datacenter{echoWest}})})
				g.do("PUT /v1/agent/service/register", `{"Name": "web"}`)
				_, hash, _ := strings.Cut(g.do("GET /v1/agent/service/web", ""), `"ContentHash":"`)
				token := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "global-management"}]}`)

				done := make(chan struct{})
				go func() {
					defer close(done)
					status, answer := g.call(strings.Replace(tc.request, "HASH", hash[:16], 1), token.SecretID, "")
					if status != tc.status || strings.Contains(answer, "LATER") || strings.Contains(answer, "west") {
						t.Errorf("%s: %d %s", tc.request, status, answer)
					}
				}()
				expectDone := func(want bool) {
					synctest.Sleep(revocation.Interval)
					select {
					case <-done:
						if !want {
							t.Errorf("%s completed with a valid token", tc.request)
						}
					default:
						if want {
							t.Errorf("%s continues with a deleted token", tc.request)
						}
					}
				}
				expectDone(false)
				g.do("DELETE /v1/acl/token/"+token.AccessorID, "")
				if changes {
					g.do("PUT /v1/agent/service/register", `{"Name": "web", "Tags": ["LATER"]}`)
					log.Info("LATER")
				}
				expectDone(true)
			})
		}
	}
}

func TestRestrictions(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/kv/k", "v")

	blocking := g.with(wiring.Config{Restrictions: authz.Restrictions{BlockedPaths: []string{"/v1/kv/k"}}})
	blocking.expect("GET /v1/kv/k", g.first, "", http.StatusForbidden, "block_endpoints")
	blocking.expect("GET /v1/kv/%6b", g.first, "", http.StatusForbidden, "block_endpoints")
	blocking.expect("PUT /v1/kv/other", g.first, "", http.StatusOK, "")

	for network, status := range map[string]int{"192.0.2.0/24": http.StatusOK, "10.0.0.0/8": http.StatusForbidden} { // httptest reports 192.0.2.1
		limited := g.with(wiring.Config{Restrictions: authz.Restrictions{WritesFrom: []netip.Prefix{netip.MustParsePrefix(network)}}})
		limited.expect("PUT /v1/kv/k", g.first, "v", status, "")
		limited.expect("GET /v1/kv/k", g.first, "", http.StatusOK, "")
	}
}

func TestExpressionsAreBounded(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/agent/service/register", `{"Name": "web", "Tags": ["a", "b", "c", "d", "e", "f", "g", "h"]}`)
	costly := url.QueryEscape(strings.Repeat("any Tags as t { ", 8) + "t == x" + strings.Repeat(" }", 8))
	g.expect("GET /v1/agent/services?filter="+costly, g.first, "", http.StatusBadRequest, "steps per element")
	strict := g.with(wiring.Config{Restrictions: authz.Restrictions{FilterMaxCost: 1}})
	strict.expect("GET /v1/acl/policies?filter="+strings.Repeat("Name==x+or+", 20)+"Name==x", g.first, "", http.StatusBadRequest, "limits.filter_max_cost")
	g.expect("GET /v1/agent/services?filter=a+in+Tags", g.first, "", http.StatusOK, `"web"`)
	g.expect("GET /v1/agent/services?filter=x+in+Tags", g.first, "", http.StatusOK, "{}")
	g.expect("GET /v1/catalog/nodes?index=1000&filter="+strings.Repeat("(", 30_000), "", "", http.StatusBadRequest, "remove parentheses")
	g.expect("PUT /v1/acl/policy", g.first, `{"Name": "p", "Rules": "`+strings.Repeat("a {", 30_000)+`"}`, http.StatusBadRequest, "levels deep")
}

// fixed returns other datacenters that never change.
func fixed(all map[string]request.RemoteDatacenter) request.Datacenters {
	return func() map[string]request.RemoteDatacenter { return all }
}

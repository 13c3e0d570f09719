// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/peer/relay"
)

// accepting is a datacenter that accepts every request.
type accepting struct{ request.RemoteDatacenter }

func (accepting) ServeHTTP(http.ResponseWriter, *http.Request) {}

// audited returns a guarded API, and a function that returns the audit lines since its last call.
func audited(t *testing.T) (g *guarded, lines func() []map[string]string) {
	g = startGuarded(t, "deny")
	var out strings.Builder
	g.Handler = endpointtest.Handler(g.access.Memory, wiring.Config{Access: g.access, Datacenters: fixed(map[string]request.RemoteDatacenter{"west": accepting{}}),
		Logger: hclog.New(&hclog.LoggerOptions{Output: &out, JSONFormat: true})})
	return g, func() (all []map[string]string) {
		t.Helper()
		for text := range strings.Lines(out.String()) {
			var line map[string]string
			if err := json.Unmarshal([]byte(text), &line); err != nil || strings.Contains(text, g.first) {
				t.Fatalf("%s: %v", text, err)
			}
			if line["@module"] == "audit" {
				all = append(all, line)
			}
		}
		out.Reset()
		return all
	}
}

// dataRoutes are the prefixes of the routes that write the data of applications, or nothing. Every other write is
// administrative.
var dataRoutes = []string{
	"/v1/kv/", "/v1/txn", "/v1/session/", "/v1/event/fire/", "/v1/query", "/v1/catalog/register", "/v1/catalog/deregister",
	"/v1/agent/service/register", "/v1/agent/service/deregister/", "/v1/agent/check/", "/v1/coordinate/update", "/v1/acl/templated-policy/preview/",
	"/v1/agent/findings", // it changes only the status, twice a minute
}

func TestEveryAdministrativeRouteIsAudited(t *testing.T) {
	g, lines := audited(t)
	self := g.made("GET /v1/acl/token/self", g.first, "").AccessorID
	actions := map[string]bool{}
	for _, route := range routes.All() {
		for _, method := range route.Methods {
			if method == http.MethodGet && route.Path != "/v1/snapshot" && route.Path != "/v1/snapshot/backups/" || slices.ContainsFunc(dataRoutes, func(p string) bool { return strings.HasPrefix(route.Path, p) }) {
				continue
			}
			path := route.Path
			if path == "/v1/acl/login" || path == "/v1/acl/logout" { // refused here; see TestLoginIsAudited
				continue
			}
			if strings.HasSuffix(path, "/") {
				path += "x"
			}
			if path == "/v1/acl/bootstrap" {
				_, refusal := g.call("PUT "+path, "", "")
				if _, err := fmt.Sscanf(refusal[strings.LastIndexByte(refusal, ' '):], "%d", &g.access.again); err != nil {
					t.Fatal(err)
				}
				lines()
			}
			status, _ := g.call(method+" "+path+"?token="+g.first, "", "{}")
			got := lines()
			if len(got) != 1 {
				t.Errorf("%s %s has %d audit lines: name an action in its row of routes, or add it to dataRoutes", method, path, len(got))
				continue
			}
			l := got[0]
			if l["action"] == "" || actions[l["action"]] || l["by"] != self || l["from"] != "192.0.2.1:1234" || l["path"] != path || (l["result"] == "success") != (status == http.StatusOK) {
				t.Errorf("%s %s responded with %d, and logged %v", method, path, status, l)
			}
			actions[l["action"]] = true
		}
	}
}

func TestAuditDetails(t *testing.T) {
	g, lines := audited(t)
	lines()
	logged := func(want ...string) {
		t.Helper()
		got := lines()
		if len(got) != 1 {
			t.Fatalf("got %v, want one line with %q", got, want)
		}
		for pair := range slices.Chunk(want, 2) {
			if got[0][pair[0]] != pair[1] {
				t.Errorf("%s is not %q in %v", pair[0], pair[1], got[0])
			}
		}
	}
	create := func() api.ACLToken {
		token := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "global-management"}]}`)
		logged("action", "acl.token.create", "accessor", token.AccessorID, "policies", "global-management", "result", "success")
		return token
	}
	token := create()
	g.do("PUT /v1/acl/token/"+token.AccessorID+"/clone", "{}")
	logged("action", "acl.token.clone")
	other := create()
	g.call("DELETE /v1/acl/token/"+other.AccessorID, token.SecretID, "")
	logged("action", "acl.token.delete", "by", token.AccessorID, "result", "success")

	g.do("PUT /v1/operator/level?dc=west", "")
	logged("action", "level.raise", "datacenter", "west", "result", "forwarded")

	g.call("GET /v1/kv/"+strings.Repeat("k", 60_000), "", "")
	if got := lines(); len(got) != 1 || len(fmt.Sprint(got)) > 2000 || !strings.HasSuffix(got[0]["path"], "k... (60007 bytes)") {
		t.Errorf("a long key: %.3000s", fmt.Sprint(got))
	}

	token = create()
	g.call("PUT /v1/operator/settings", token.SecretID, `{"settings": {"a by=b": null}}`)
	logged("setting.a_by_b", "(default)", "result", "failure")
	var resets strings.Builder // of quotas that were never set, which must not hide the change after them
	for i := range 600 {
		fmt.Fprintf(&resets, `"quota.prefix.%d": null, `, i)
	}
	g.call("PUT /v1/operator/settings", token.SecretID, `{"settings": {`+resets.String()+`"storage.max_sync_duration": "30s"}}`)
	logged("setting.storage.max_sync_duration", "30s")
	g.call("PUT /v1/operator/settings", token.SecretID, `{"settings": {"acl.enabled": "false"}}`)
	logged("action", "settings.update", "by", token.AccessorID, "setting.acl.enabled", "false", "result", "success")

	r := httptest.NewRequestWithContext(t.Context(), "PUT", "http://localhost/v1/snapshot?keep-acls&partition=p2", nil)
	r.TLS = &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{{Subject: pkix.Name{CommonName: "ops"}}}}}
	g.ServeHTTP(httptest.NewRecorder(), r)
	logged("action", "snapshot.restore", "by", "unauthenticated", "certificate", "ops", "keep-acls", "true", "partition", "p2")
	g.ServeHTTP(httptest.NewRecorder(), request.From(r, &request.Origin{Node: "app1"}))
	logged("node", "app1", "certificate", "", "from", r.RemoteAddr)

	server := &datacenter{http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		r.RemoteAddr, r.TLS = "10.0.0.9:8300", nil
		g.ServeHTTP(w, request.From(relay.Accept(w, r), &request.Origin{Node: "app1"}))
	})}
	clientNode := &relay.Relay{Context: t.Context(), Servers: func() []string { return []string{"localhost"} }, Transport: server, Logger: hclog.NewNullLogger()}
	r.Header.Set("Holdfast-Caller", "address=forged")
	clientNode.ServeHTTP(httptest.NewRecorder(), r)
	logged("from", r.RemoteAddr, "certificate", "ops", "node", "app1", "node_address", "10.0.0.9:8300")
}

func TestAuditLimitsAnonymousFailures(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		g := &guarded{TB: t, Handler: endpointtest.Handler(newBackend(), wiring.Config{Logger: hclog.New(&hclog.LoggerOptions{Output: &out})})}
		for range 100 {
			g.call("PUT /v1/acl/bootstrap", "", "")
		}
		g.call("PUT /v1/operator/settings", "", `{"settings": {"acl.enabled": "false"}}`)
		if text := out.String(); strings.Count(text, "acl.bootstrap") != 50 || !strings.Contains(text, "settings.update") {
			t.Errorf("the log is:\n%s", text)
		}
	})
}

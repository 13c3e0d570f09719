// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"compress/gzip"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/build"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

func (g *guarded) get(path string, header ...string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(g.Context(), http.MethodGet, "http://localhost"+path, http.NoBody)
	for i := 0; i < len(header); i += 2 {
		r.Header.Set(header[i], header[i+1])
	}
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	return w
}

func TestACLWireFormat(t *testing.T) {
	g := startGuarded(t, "deny")
	for _, path := range []string{"policies", "roles", "tokens", "token/self", "policy/" + acl.ReadOnlyID, "auth-methods", "binding-rules"} {
		w := g.get("/v1/acl/"+path, "Authorization", "bearer "+g.first)
		if w.Code != http.StatusOK || w.Header().Get("X-Consul-Index") == "" || w.Header().Get("X-Consul-KnownLeader") != "true" {
			t.Errorf("%s: %d %v", path, w.Code, w.Header())
		}
	}
	var policies []struct{ Hash []byte }
	if err := json.Unmarshal([]byte(g.do("GET /v1/acl/policies", "")), &policies); err != nil || len(policies) != 2 {
		t.Errorf("%d policies: %v", len(policies), err)
	}
	g.wants("GET /v1/kv/k", "anonymous", "", http.StatusForbidden, "anonymous token lacks permission")
	g.wants("GET /v1/acl/token/self", "anonymous", "", http.StatusOK, acl.AnonymousID)

	reader := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "builtin/global-read-only"}]}`).SecretID
	g.wants("GET /v1/kv/k", reader, "", http.StatusNotFound, "")
	g.wants("PUT /v1/kv/k", reader, "", http.StatusForbidden, "")
	repeated := g.token("repeated", `key "k" { policy = "deny" } key "k" { policy = "write" }`)
	g.wants("GET /v1/kv/k", repeated, "", http.StatusForbidden, "Permission denied")
	g.wants("GET /v1/operator/keyring", g.token("operator", `operator = "write"`), "", http.StatusForbidden, "keyring:read")
}

// TestKnownDatacenters has been seen to fail with a constant count of 1.
func TestKnownDatacenters(t *testing.T) {
	for want, others := range map[string]map[string]request.RemoteDatacenter{
		"1": nil,
		"3": {"west": accepting{}, "north": accepting{}},
	} {
		g := startGuarded(t, "allow").with(wiring.Config{Datacenters: fixed(others)})
		g.wants("GET /v1/agent/self", "", "", http.StatusOK, `"known_datacenters":"`+want+`"`)
	}
}

func TestReportedVersions(t *testing.T) {
	g := startGuarded(t, "deny")
	g.access.Node.Version = "0.2.0"
	for _, want := range []string{`"Version":"` + build.ConsulVersion + `","HoldfastVersion":"0.2.0"`, `"build":"` + build.ConsulVersion + `:holdfast-0.2.0"`, `"version":"0.2.0"`} {
		g.wants("GET /v1/agent/self", g.first, "", http.StatusOK, want)
	}
	for _, path := range []string{"/_status/stores", "/v1/agent/version", "/v1/agent/members", "/v1/operator/autopilot/state"} {
		g.wants("GET "+path, g.first, "", http.StatusOK, `:"0.2.0"`)
	}
}

func TestUsage(t *testing.T) {
	g := startGuarded(t, "deny")
	for _, service := range []string{`{"ID": "a", "Service": "web"}`, `{"ID": "b", "Service": "web"}`, `{"Service": "db"}`} {
		g.do("PUT /v1/catalog/register", `{"Node": "db1", "Address": "127.0.0.9", "Service": `+service+`}`)
	}
	g.wants("GET /v1/operator/usage", g.token("operator", `operator = "read"`), "", http.StatusOK, `"Nodes":3,"Services":3,"ServiceInstances":5,"BillableServiceInstances":3`)
}

func TestGzip(t *testing.T) {
	g := startGuarded(t, "allow")
	g.do("PUT /v1/kv/large/k", strings.Repeat("x", 200_000))
	g.do("PUT /v1/kv/small/k", "x")
	for _, tc := range []struct {
		path, accept string
		compressed   bool
	}{
		{"large?recurse", "br, GZIP;q=0.5", true}, {"large?recurse", "gzip;q=0", false}, {"large?recurse", "", false}, {"small?recurse", "gzip", false}, {"none?recurse", "gzip", false},
	} {
		w := g.get("/v1/kv/"+tc.path, "Accept-Encoding", tc.accept)
		var body io.Reader = w.Body
		if (w.Header().Get("Content-Encoding") == "gzip") != tc.compressed {
			t.Fatalf("%+v: %v", tc, w.Header())
		} else if tc.compressed {
			var err error
			if body, err = gzip.NewReader(body); err != nil || w.Header().Get("Content-Length") != "" {
				t.Fatal(err, w.Header())
			}
		}
		if got, err := io.ReadAll(body); err != nil || string(got) != g.get("/v1/kv/"+tc.path).Body.String() {
			t.Errorf("%+v: the body differs: %v", tc, err)
		}
	}
}

func TestLoginIsAudited(t *testing.T) {
	g, lines := audited(t)
	issuer := testca.NewIssuer(t)
	g.do("PUT /v1/acl/auth-method", `{"Name": "ci", "Type": "jwt", "Config": `+string(issuer.Config(nil))+`}`)
	g.do("PUT /v1/acl/binding-rule", `{"AuthMethod": "ci", "BindType": "node", "BindName": "n1"}`)
	g.do("PUT /v1/acl/binding-rule", `{"AuthMethod": "ci", "BindType": "service", "BindName": "web"}`)
	lines()
	token := g.made("POST /v1/acl/login", "", `{"AuthMethod": "ci", "BearerToken": "`+issuer.Sign(map[string]any{"sub": "job-7"})+`"}`)
	g.wants("POST /v1/acl/logout", token.SecretID, "", http.StatusOK, "true")
	got := lines()
	if len(got) != 2 || got[0]["action"] != "acl.login" || got[0]["auth_method"] != "ci" || got[0]["accessor"] != token.AccessorID || got[1]["by"] != token.AccessorID {
		t.Fatalf("logged %v", got)
	}
	if line := got[0]; line["subject"] != "job-7" || line["service_identities"] != "web" || line["node_identities"] != "n1" {
		t.Errorf("the login was logged as %v", line)
	}
}

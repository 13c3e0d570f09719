// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/routes"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/service/localstate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// access implements authz.Access on top of an in-memory backend.
type access struct {
	*endpointtest.Memory
	endpointtest.NoACLs // for the methods that concern client nodes and cached tokens
	authority           acl.Authority
	again               uint64
}

func (a *access) On() (on, allows bool) {
	s := a.Settings().Settings
	return s[settings.ACL] == "true", s[settings.ACLDefault] == "allow"
}
func (a *access) Settled(context.Context) error { return nil }
func (a *access) Again() (uint64, func())       { return a.again, func() { a.again = 0 } }
func (a *access) Holder(ctx context.Context, hash string) (*acl.Identity, error) {
	c, _, err := a.Catalog(ctx, "default", contract.Default)
	if err != nil {
		return nil, err
	}
	return a.authority.ResolveHash(c, hash, false)
}
func (a *access) Who(ctx context.Context, secret string) (*acl.Identity, error) {
	c, _, err := a.Catalog(ctx, "default", contract.Default)
	if err != nil {
		return nil, err
	}
	_, allows := a.On()
	return a.authority.Resolve(c, secret, allows)
}

// guarded is a node with ACLs enabled. first is the secret of its bootstrap token.
type guarded struct {
	testing.TB
	http.Handler
	access *access
	first  string
}

func startGuarded(t testing.TB, policy string) *guarded {
	t.Helper()
	return startGuardedAt(t, policy, kv.LatestLevel())
}

func startGuardedAt(t testing.TB, policy string, level uint64) *guarded {
	t.Helper()
	b := newBackend()
	for _, cmd := range []kv.Command{
		{Op: kv.OpLevel, Index: level},
		{Op: kv.OpSettings, Settings: map[string]*string{settings.ACL: new("true"), settings.ACLDefault: &policy}},
	} {
		if res, err := b.Apply(t.Context(), "default", cmd); err != nil || !res.OK {
			t.Fatal(res, err)
		}
	}
	services, err := localstate.Open(localstate.Config{Node: "n1", Dir: t.TempDir() + "/services", Catalog: noCatalog{}, Logger: hclog.NewNullLogger()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = services.Close(context.Background()) })
	g := &guarded{TB: t, access: &access{Memory: b, authority: acl.Authority{Datacenter: "dc1"}}}
	g.Handler = endpointtest.Handler(b, wiring.Config{Services: services, Metrics: says("inmem"), Datacenter: "dc1", Access: g.access,
		Reload: func(context.Context) error { return nil }, Stop: func() {}})
	g.first = g.made("PUT /v1/acl/bootstrap", "", "").SecretID
	return g
}

// expired creates a token that has just expired.
func (g *guarded) expired() api.ACLToken {
	g.Helper()
	t := g.made("PUT /v1/acl/token", g.first, `{"ExpirationTTL":"1m"}`)
	past := time.Now().Add(-time.Second)
	t.ExpirationTime = &past
	text, _ := json.Marshal(t)
	cmd, err := kv.ChangeObjects(kv.ACL.Set(&kv.Object{Name: acl.TokenPrefix + t.AccessorID, Alias: acl.HashSecret(t.SecretID), JSON: text}))
	if err == nil {
		_, err = g.access.Apply(g.Context(), "default", cmd)
	}
	if err != nil {
		g.Fatal(err)
	}
	return t
}

// call sends METHOD PATH with a token.
func (g *guarded) call(request, token, body string) (status int, answer string) {
	g.Helper()
	method, target, _ := strings.Cut(request, " ")
	r := httptest.NewRequestWithContext(g.Context(), method, "http://localhost"+target, strings.NewReader(body))
	if token != "" {
		r.Header.Set("X-Consul-Token", token)
	}
	w := httptest.NewRecorder()
	g.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// made sends a request and returns the token that it created.
func (g *guarded) made(request, token, body string) (t api.ACLToken) {
	g.Helper()
	status, answer := g.call(request, token, body)
	if err := json.Unmarshal([]byte(answer), &t); status != http.StatusOK || err != nil {
		g.Fatalf("%s: %d %s", request, status, answer)
	}
	return t
}

// do sends a request with the management token and requires it to succeed.
func (g *guarded) do(request, body string) string {
	g.Helper()
	status, answer := g.call(request, g.first, body)
	if status != http.StatusOK {
		g.Fatalf("%s: %d %s", request, status, answer)
	}
	return answer
}

// token creates a policy and a token with that policy, and returns the secret.
func (g *guarded) token(name, rules string) string {
	g.Helper()
	body, err := json.Marshal(api.ACLPolicy{Name: name, Rules: rules})
	if err != nil {
		g.Fatal(err)
	}
	g.do("PUT /v1/acl/policy", string(body))
	return g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "`+name+`"}]}`).SecretID
}

func everything(access, acl string) string {
	var b strings.Builder
	for _, r := range []string{"key", "node", "service", "session", "event", "query", "agent"} {
		b.WriteString(r + `_prefix "" { policy = "` + access + "\" }\n")
	}
	return b.String() + `operator = "` + access + `"` + "\nkeyring = \"" + access + "\"\nacl = \"" + acl + `"`
}

// TestRights calls every route and method with each kind of token: none (n), read everything (r), write everything
// except ACLs (w), and management (m). Unknown and expired tokens (?) must be rejected except on public routes.
//
// The field "may" lists the tokens that are allowed. If the field "sees" is set, "may" instead lists the tokens whose
// response contains that text.
func TestRights(t *testing.T) {
	const (
		register = `{"Node":"db1","Address":"1.2.3.4","Service":{"Service":"web","ID":"web1"},"Check":{"CheckID":"c1","ServiceID":"web1","Status":"passing"}}`
		session  = `{"Node":"n1","LockDelay":"0s","NodeChecks":[]}`
		policyID = "/v1/acl/policy/$POLICY"
	)
	rows := []struct{ request, body, may, sees string }{
		{"GET /v1/kv/app/k", "", "rwm", ""}, {"GET /v1/kv/?recurse", "", "rwm", "app/k"}, {"GET /v1/kv/?keys&separator=/", "", "rwm", "app/"}, {"PUT /v1/kv/app/k", "x", "wm", ""},
		{"PUT /v1/kv/app/k?cas=0", "x", "wm", ""}, {"DELETE /v1/kv/app/k", "", "wm", ""}, {"DELETE /v1/kv/?recurse", "", "wm", ""},
		{"GET /v1/kv-history/app/k", "", "wm", ""}, {"DELETE /v1/kv-history/app/k", "", "wm", ""},
		{"GET /v1/kv-restore/app/?recurse&at=0s", "", "wm", ""}, {"PUT /v1/kv-restore/app/?recurse&at=2000-01-01T00:00:00Z&cas=1", "", "wm", ""},
		{"GET /v1/kv-undo/?change=99999", "", "rwm", ""}, {"PUT /v1/kv-undo/?change=99999", "", "rwm", ""}, {"GET /v1/kv-undo/app/?forecast", "", "wm", ""},
		{"PUT /v1/kv-edit/app/k?at=2000-01-01T00:00:00Z", `{"Edits": [{"Key": "app/k"}]}`, "wm", ""},
		{"PUT /v1/txn", `[{"KV":{"Verb":"get","Key":"app/k"}}]`, "rwm", `"Results":[`}, {"PUT /v1/txn", `[{"KV":{"Verb":"get-tree","Key":""}}]`, "rwm", "app/k"},
		{"PUT /v1/txn", `[{"KV":{"Verb":"set","Key":"new","Value":"eA=="}}]`, "wm", `"Results":[`}, {"PUT /v1/txn", `[{"Node":{"Verb":"delete","Node":{"Node":"db1"}}}]`, "wm", `"Results":[`},

		{"GET /v1/status/leader", "", "nrwm?", ""}, {"GET /v1/status/peers", "", "nrwm?", ""}, {"GET /_status/stores", "", "nrwm?", ""}, {"GET /_status/cluster", "", "nrwm?", ""}, {"GET /_status/ready", "", "nrwm?", ""}, {"GET /v1/catalog/datacenters", "", "nrwm?", ""},

		{"GET /v1/operator/raft/configuration", "", "rwm", ""}, {"DELETE /v1/operator/raft/peer?id=x", "", "wm", ""}, {"POST /v1/operator/raft/transfer-leader", "", "wm", ""},
		{"GET /v1/operator/autopilot/configuration", "", "rwm", ""}, {"PUT /v1/operator/autopilot/configuration", "{}", "wm", ""}, {"GET /v1/operator/autopilot/health", "", "rwm", ""},
		{"GET /v1/operator/autopilot/state", "", "rwm", ""}, {"GET /v1/operator/level", "", "rwm", ""}, {"PUT /v1/operator/level", "", "wm", ""}, {"GET /v1/operator/settings", "", "rwm", ""},
		{"PUT /v1/operator/settings", `{"settings":{"storage.max_sync_duration":"30s"}}`, "wm", ""}, {"PUT /v1/operator/settings", `{"settings":{"acl.enabled":"false"}}`, "m", ""},
		{"GET /v1/operator/keyring", "", "rwm", ""}, {"POST /v1/operator/keyring", "{}", "wm", ""}, {"PUT /v1/operator/keyring", "{}", "wm", ""}, {"DELETE /v1/operator/keyring", "{}", "wm", ""},
		{"GET /v1/operator/usage", "", "rwm", ""}, {"PUT /v1/agent/token/dns", "{}", "wm", ""}, {"PUT /v1/coordinate/update", `{"Node":"db1"}`, "wm", ""},
		{"GET /v1/agent/diagnostics", "", "rwm", ""}, {"GET /v1/operator/diagnostics/db1", "", "rwm", ""},
		{"GET /v1/agent/usage", "", "rwm", ""}, {"GET /v1/operator/usage/servers", "", "rwm", ""},
		{"GET /v1/operator/events", "", "nrwm?", ""}, // this backend has no timeline; see cluster.TestTimelinePermissions
		{"GET /v1/operator/setup", "", "nrwm", ""}, {"PUT /v1/operator/setup", "{}", "m", ""}, {"PUT /v1/operator/setup/restore", "{}", "m", ""},
		{"GET /v1/operator/migration", "", "m", ""}, {"PUT /v1/operator/migration", "{}", "m", ""}, {"GET /v1/operator/migration/keys", "", "m", ""},
		{"GET /v1/operator/migration/tables", "", "m", ""}, {"GET /v1/operator/migration/checksum", "", "m", ""}, {"PUT /v1/operator/migration/check", "[]", "m", ""},
		{"PUT /v1/operator/migration/changes", "{}", "m", ""}, {"PUT /v1/operator/migration/complete", "{}", "m", ""},
		{"GET /v1/operator/migration/move", "", "m", ""}, {"PUT /v1/operator/migration/move", "{}", "m", ""},
		{"GET /v1/snapshot", "", "m", ""}, {"PUT /v1/snapshot", "x", "m", ""}, {"POST /v1/snapshot?dry-run", "x", "m", ""},
		{"GET /v1/snapshot/backups", "", "rwm", ""}, {"PUT /v1/snapshot/backups", "", "wm", ""}, {"GET /v1/snapshot/backups/x", "", "m", ""},

		{"PUT /v1/session/create", session, "wm", ""}, {"PUT /v1/session/destroy/$SESSION", "", "wm", ""}, {"PUT /v1/session/renew/$SESSION", "", "wm", ""},
		{"GET /v1/session/info/$SESSION", "", "rwm", "$SESSION"}, {"GET /v1/session/node/n1", "", "rwm", "$SESSION"}, {"GET /v1/session/list", "", "rwm", "$SESSION"},

		{"GET /debug/pprof/", "", "rwm", ""},
		{"GET /v1/agent/self", "", "rwm", ""}, {"GET /v1/agent/members", "", "rwm", "n1"}, {"GET /v1/agent/version", "", "rwm", ""}, {"GET /v1/agent/host", "", "rwm", ""}, {"GET /v1/agent/metrics", "", "rwm", ""},
		{"GET /v1/agent/metrics/stream?format=x", "", "rwm", ""},
		{"GET /v1/agent/monitor?loglevel=x", "", "rwm", ""}, {"PUT /v1/agent/reload", "", "wm", ""}, {"PUT /v1/agent/join/x", "", "wm", ""}, {"PUT /v1/agent/leave", "", "wm", ""},
		{"PUT /v1/agent/force-leave/x", "", "wm", ""}, {"PUT /v1/agent/drain", "", "wm", ""}, {"DELETE /v1/agent/drain", "", "wm", ""}, {"PUT /v1/agent/maintenance?enable=true", "", "wm", ""},
		{"PUT /v1/agent/findings", "[]", "", ""},
		{"GET /v1/agent/services", "", "rwm", "own1"}, {"PUT /v1/agent/service/register", `{"Name":"own"}`, "wm", ""}, {"PUT /v1/agent/service/deregister/own1", "", "wm", ""},
		{"PUT /v1/agent/service/maintenance/own1?enable=true", "", "wm", ""}, {"GET /v1/agent/service/own1", "", "rwm", "own1\""}, {"GET /v1/agent/health/service/id/own1", "", "rwm", "own1\""},
		{"GET /v1/agent/health/service/name/own", "", "rwm", "own1\""}, {"GET /v1/agent/checks", "", "rwm", "own-check"}, {"PUT /v1/agent/check/register", `{"Name":"c","TTL":"1h"}`, "wm", ""},
		{"PUT /v1/agent/check/deregister/own-check", "", "wm", ""}, {"PUT /v1/agent/check/pass/own-check", "", "wm", ""}, {"PUT /v1/agent/check/warn/own-check", "", "wm", ""},
		{"PUT /v1/agent/check/fail/own-check", "", "wm", ""}, {"PUT /v1/agent/check/update/own-check", `{"Status":"passing"}`, "wm", ""},
		{"PUT /v1/event/fire/x", "", "wm", ""}, {"GET /v1/event/list", "", "nrwm", ""},

		{"PUT /v1/catalog/register", strings.Replace(register, "1.2.3.4", "1.2.3.5", 1), "wm", ""}, {"PUT /v1/catalog/deregister", `{"Node":"db1","ServiceID":"web1"}`, "wm", ""},
		{"PUT /v1/catalog/deregister", `{"Node":"db1","CheckID":"c1"}`, "wm", ""}, {"GET /v1/catalog/nodes", "", "rwm", "db1"}, {"GET /v1/catalog/node/db1", "", "rwm", "web1"},
		{"GET /v1/catalog/node-services/db1", "", "rwm", "web1"}, {"GET /v1/catalog/services", "", "rwm", "web"}, {"GET /v1/catalog/service/web", "", "rwm", "web1"},
		{"GET /v1/health/node/db1", "", "rwm", "c1"}, {"GET /v1/health/checks/web", "", "rwm", "c1"}, {"GET /v1/health/state/any", "", "rwm", "c1"}, {"GET /v1/health/service/web", "", "rwm", "web1"},

		{"GET /v1/health/summary", "", "rwm", "web"}, {"GET /v1/agent/explain?name=web", "", "nrwm", ""}, {"GET /v1/session/explain?key=app/k", "", "rwm", ""},

		{"POST /v1/query", `{"Name":"new","Service":{"Service":"web"}}`, "wm", ""}, {"GET /v1/query", "", "rwm", "q1"}, {"GET /v1/query/$QUERY", "", "rwm", "q1"}, {"GET /v1/query/q1/execute", "", "rwm", "web1"},
		{"GET /v1/query/q1/explain", "", "rwm", "q1"}, {"PUT /v1/query/$QUERY", `{"Name":"q2","Service":{"Service":"web"}}`, "wm", ""}, {"DELETE /v1/query/$QUERY", "", "wm", ""},
		{"GET /v1/coordinate/datacenters", "", "nrwm?", ""}, {"GET /v1/coordinate/nodes", "", "nrwm", ""}, {"GET /v1/coordinate/node/n1", "", "nrwm", ""},

		{"PUT /v1/acl/bootstrap", "", "", ""}, {"GET /v1/acl/token/self", "", "nrwm", ""}, {"GET /v1/acl/replication", "", "nrwm?", ""}, {"GET /v1/acl/tokens", "", "rm", ""}, {"PUT /v1/acl/token", "{}", "m", ""},
		{"GET /v1/acl/revocations", "", "rm", ""}, {"DELETE /v1/acl/revocation/x", "", "m", ""},
		{"GET /v1/acl/token/" + acl.AnonymousID, "", "rm", ""}, {"PUT /v1/acl/token/" + acl.AnonymousID, "{}", "m", ""}, {"DELETE /v1/acl/token/x", "", "m", ""},
		{"GET /v1/acl/policies", "", "rm", ""}, {"PUT /v1/acl/policy", `{"Name":"new"}`, "m", ""}, {"GET " + policyID, "", "rm", ""}, {"PUT " + policyID, `{"Name":"read"}`, "m", ""}, {"DELETE /v1/acl/policy/x", "", "m", ""},
		{"GET /v1/acl/policy/name/read", "", "rm", ""}, {"GET /v1/acl/roles", "", "rm", ""}, {"PUT /v1/acl/role", `{"Name":"new"}`, "m", ""}, {"GET /v1/acl/role/$ROLE", "", "rm", ""},
		{"PUT /v1/acl/role/$ROLE", `{"Name":"r2"}`, "m", ""}, {"DELETE /v1/acl/role/x", "", "m", ""}, {"GET /v1/acl/role/name/r1", "", "rm", ""},
		{"GET /v1/acl/templated-policies", "", "rm", ""}, {"GET /v1/acl/templated-policy/name/builtin/dns", "", "rm", ""}, {"POST /v1/acl/templated-policy/preview/builtin/dns", "", "rm", ""},
		{"GET /v1/acl/auth-methods", "", "rm", ""}, {"PUT /v1/acl/auth-method", "{}", "m", ""}, {"GET /v1/acl/auth-method/x", "", "rm", ""}, {"PUT /v1/acl/auth-method/x", "{}", "m", ""},
		{"DELETE /v1/acl/auth-method/x", "", "m", ""}, {"GET /v1/acl/binding-rules", "", "rm", ""}, {"PUT /v1/acl/binding-rule", "{}", "m", ""}, {"GET /v1/acl/binding-rule/x", "", "rm", ""},
		{"PUT /v1/acl/binding-rule/x", "{}", "m", ""}, {"DELETE /v1/acl/binding-rule/x", "", "m", ""}, {"POST /v1/acl/login", "", "nrwm?", ""}, {"POST /v1/acl/logout", "", "", ""},
	}
	var asked []string
	for _, row := range rows {
		method, target, _ := strings.Cut(row.request, " ")
		target, _, _ = strings.Cut(target, "?")
		for _, r := range routes.All() {
			if r.Path == target || strings.HasSuffix(r.Path, "/") && strings.HasPrefix(target, r.Path) {
				asked = append(asked, method+" "+r.Path)
				break
			}
		}
	}
	for _, r := range routes.All() {
		for _, method := range r.Methods {
			if !slices.Contains(asked, method+" "+r.Path) {
				t.Errorf("the table has no row for %s %s", method, r.Path)
			}
		}
	}
	for _, row := range rows {
		t.Run(row.request, func(t *testing.T) {
			t.Parallel()
			g := startGuarded(t, "deny")
			g.do("PUT /v1/kv/app/k", "MARK")
			g.do("PUT /v1/catalog/register", register)
			g.do("PUT /v1/agent/service/register", `{"Name":"own","ID":"own1","Check":{"CheckID":"own-check","Name":"own-check","TTL":"1h"}}`)
			idOf := func(answer string) string {
				var a struct{ ID string }
				if err := json.Unmarshal([]byte(answer), &a); err != nil {
					t.Fatal(err)
				}
				return a.ID
			}
			ids := strings.NewReplacer("$SESSION", idOf(g.do("PUT /v1/session/create", session)), "$ROLE", idOf(g.do("PUT /v1/acl/role", `{"Name":"r1"}`)), "$POLICY",
				idOf(g.do("PUT /v1/acl/policy", `{"Name":"p"}`)), "$QUERY", idOf(g.do("POST /v1/query", `{"Name":"q1","Service":{"Service":"web"}}`)))
			expired := g.expired()
			for _, who := range []struct{ letter, token string }{
				{"?", "7d0b5bb4-0000-4000-8000-000000000000"}, {"?", expired.SecretID}, {"n", ""}, {"r", g.token("read", everything("read", "read"))},
				{"w", g.token("write", everything("write", "deny"))}, {"m", g.first},
			} {
				status, answer := g.call(ids.Replace(row.request), who.token, row.body)
				passed := status != http.StatusForbidden
				if row.sees != "" && who.letter != "?" {
					passed = strings.Contains(answer, ids.Replace(row.sees))
				}
				if want := strings.Contains(row.may, who.letter); passed != want {
					t.Errorf("token %s allowed: got %t, want %t: %d %.200s", who.letter, passed, want, status, answer)
				}
				takesNoToken := strings.HasSuffix(row.request, "bootstrap") || strings.HasSuffix(row.request, "findings")
				if who.letter == "?" && !strings.Contains(row.may, "?") && !strings.Contains(answer, "ACL not found") && !takesNoToken {
					t.Errorf("invalid token: got %d %.200s, want ACL not found", status, answer)
				}
			}
		})
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// wants sends a request and checks that the response has the status and contains the text.
func (g *guarded) wants(request, token, body string, status int, text string) string {
	g.Helper()
	is, answer := g.call(request, token, body)
	if is != status || !strings.Contains(answer, text) {
		g.Errorf("%s\n got %d %s\nwant %d %s", request, is, answer, status, text)
	}
	return answer
}

func TestACLsOff(t *testing.T) {
	g := &guarded{TB: t, Handler: endpointtest.Handler(newBackend(), wiring.Config{})}
	for _, request := range []string{"PUT /v1/acl/bootstrap", "GET /v1/acl/tokens", "GET /v1/acl/token/self", "PUT /v1/acl/policy", "GET /v1/acl/replication"} {
		g.wants(request, "", "{}", http.StatusUnauthorized, "ACL support disabled")
	}
	g.wants("GET /v1/kv/?recurse", "whatever a client sends", "", http.StatusNotFound, "")
}

// The placeholder of a secret is explained when it is used as a token, and never replaces a node's token.
func TestHiddenSecretIsNoToken(t *testing.T) {
	g := startGuarded(t, "allow")
	g.wants("GET /v1/kv/k", "<hidden>", "", http.StatusForbidden, "ACL not found: <hidden> is a placeholder")
	g.wants("PUT /v1/agent/token/default", g.first, `{"Token": "<hidden>"}`, http.StatusBadRequest, "<hidden> is a placeholder")
}

func TestBootstrap(t *testing.T) {
	g := startGuarded(t, "deny")
	refused := g.wants("PUT /v1/acl/bootstrap", "", "", http.StatusForbidden, "Permission denied: ACL bootstrap no longer allowed (reset index: ")
	number, err := strconv.ParseUint(strings.TrimSuffix(refused[strings.LastIndexByte(refused, ' ')+1:], ")"), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	g.access.again = number - 1
	g.wants("PUT /v1/acl/bootstrap", "", "", http.StatusForbidden, "no longer allowed")
	g.access.again = number
	g.wants("PUT /v1/acl/bootstrap", "", `{"BootstrapSecret":"x"}`, http.StatusBadRequest, "not a UUID")
	const secret = "5a3e61c2-0c4f-4f6e-9a53-0e4b6e2f7d11"
	g.wants("PUT /v1/acl/bootstrap", "", `{"BootstrapSecret":"`+secret+`"}`, http.StatusOK, `"ID":"`+secret+`"`)
	g.wants("GET /v1/acl/token/self", secret, "", http.StatusOK, "global-management")
	g.wants("PUT /v1/acl/bootstrap", "", "", http.StatusForbidden, "no longer allowed")
	if g.access.again != 0 {
		t.Error("the reset index can be used again")
	}
}

// TestDefaultAllow checks that the default policy allow permits everything except ACL management and what a rule
// denies.
func TestDefaultAllow(t *testing.T) {
	g := startGuarded(t, "allow")
	g.wants("PUT /v1/kv/a", "", "x", http.StatusOK, "true")
	g.wants("GET /v1/acl/tokens", "", "", http.StatusForbidden, "Permission denied: anonymous token lacks permission 'acl:read'. The anonymous token is used implicitly")
	g.do("PUT /v1/acl/policy", `{"Name":"no-secrets","Rules":"key_prefix \"secret/\" { policy = \"deny\" }"}`)
	g.do("PUT /v1/acl/token/"+acl.AnonymousID, `{"Policies":[{"Name":"no-secrets"}]}`)
	g.wants("PUT /v1/kv/secret/a", "", "x", http.StatusForbidden, `Permission denied: anonymous token lacks permission 'key:write' on "secret/a"`)
	g.wants("DELETE /v1/kv/?recurse", "", "", http.StatusForbidden, `'key:write' on ""`)
	g.wants("PUT /v1/kv/a", "", "x", http.StatusOK, "true")
}

// TestPolicies checks that a policy change takes effect as soon as it is acknowledged.
func TestPolicies(t *testing.T) {
	g := startGuarded(t, "deny")
	var p api.ACLPolicy
	if err := json.Unmarshal([]byte(g.do("PUT /v1/acl/policy", `{"Name":"app","Rules":"key_prefix \"app/\" { policy = \"read\" }"}`)), &p); err != nil {
		t.Fatal(err)
	}
	token := g.made("PUT /v1/acl/token", g.first, `{"Description":"d","Policies":[{"ID":"`+p.ID+`"},{"Name":"app"}]}`)
	if len(token.Policies) != 1 || token.ModifyIndex == 0 || token.Hash == "" {
		t.Errorf("%+v", token)
	}
	g.do("PUT /v1/kv/app/k", "x")
	g.wants("GET /v1/kv/app/k?raw", token.SecretID, "", http.StatusOK, "x")
	denied := fmt.Sprintf("Permission denied: token with AccessorID '%s' lacks permission 'key:write' on \"app/k\"", token.AccessorID)
	g.wants("PUT /v1/kv/app/k", token.SecretID, "y", http.StatusForbidden, denied)
	g.wants("PUT /v1/txn", token.SecretID, `[{"KV":{"Verb":"set","Key":"app/k"}}]`, http.StatusConflict, `{"OpIndex":0,"What":"Permission denied: token`)
	g.do("PUT /v1/acl/policy/"+p.ID, `{"Name":"app","Rules":"key_prefix \"app/\" { policy = \"write\" }"}`)
	g.wants("PUT /v1/kv/app/k", token.SecretID, "y", http.StatusOK, "true")
	g.do("PUT /v1/acl/role", `{"Name":"ops","Policies":[{"Name":"app"}]}`)
	byRole := g.made("PUT /v1/acl/token", g.first, `{"Roles":[{"Name":"ops"}]}`).SecretID
	g.wants("PUT /v1/kv/app/k", byRole, "y", http.StatusOK, "true")
	clone := g.made("PUT /v1/acl/token/"+token.AccessorID+"/clone", g.first, `{"Description":"copy"}`)
	g.wants("PUT /v1/kv/app/k", clone.SecretID, "y", http.StatusOK, "true")
	if answer := g.do("GET /v1/acl/tokens?policy="+p.ID, ""); strings.Count(answer, `"SecretID":"\u003chidden\u003e"`)+strings.Count(answer, `"SecretID":"<hidden>"`) != 2 || strings.Contains(answer, clone.SecretID) {
		t.Errorf("tokens of the policy: %s", answer)
	}
	g.do("DELETE /v1/acl/policy/"+p.ID, "")
	for _, secret := range []string{token.SecretID, byRole, clone.SecretID} {
		g.wants("GET /v1/kv/app/k", secret, "", http.StatusForbidden, "Permission denied")
	}
	g.do("DELETE /v1/acl/token/"+token.AccessorID, "")
	g.wants("GET /v1/kv/app/k", token.SecretID, "", http.StatusForbidden, "ACL not found")
	service := g.made("PUT /v1/acl/token", g.first, `{"ServiceIdentities":[{"ServiceName":"web"}]}`).SecretID
	g.wants("PUT /v1/agent/service/register", service, `{"Name":"web"}`, http.StatusOK, "")
	g.wants("PUT /v1/agent/service/register", service, `{"Name":"db"}`, http.StatusForbidden, `'service:write' on "db"`)
}

// TestRightsElsewhere checks that permissions for other datacenters do not apply to the local one.
func TestRightsElsewhere(t *testing.T) {
	g := startGuarded(t, "deny")
	for _, name := range []string{"DC1", "west"} {
		g.do("PUT /v1/acl/policy", `{"Name":"`+name+`","Rules":"key_prefix \"\" { policy = \"write\" }","Datacenters":["`+name+`"]}`)
		token := g.made("PUT /v1/acl/token", g.first, `{"Policies":[{"Name":"`+name+`"}],"ServiceIdentities":[{"ServiceName":"web","Datacenters":["`+name+`"]}],
			"NodeIdentities":[{"NodeName":"db1","Datacenter":"`+name+`"}]}`).SecretID
		status := map[string]int{"DC1": http.StatusOK, "west": http.StatusForbidden}[name]
		g.wants("PUT /v1/kv/a", token, "x", status, "")
		g.wants("PUT /v1/agent/service/register", token, `{"Name":"web"}`, status, "")
		g.wants("PUT /v1/catalog/register", token, `{"Node":"db1","Address":"`+name+`.example"}`, status, "")
		if self := g.wants("GET /v1/acl/token/self?expanded", token, "", http.StatusOK, ""); strings.Contains(self, "node identity") != (status == http.StatusOK) {
			t.Errorf("its policies here: %s", self)
		}
	}
}

func TestWrongACLs(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/acl/policy", `{"Name":"p"}`)
	for _, row := range []struct{ request, body, want string }{
		{"PUT /v1/acl/policy", `{"Name":"p"}`, `500 Invalid Policy: A Policy with Name "p" already exists`},
		{"PUT /v1/acl/policy", `{"Name":"global-management"}`, "500 Invalid Policy: A Policy with Name"},
		{"PUT /v1/acl/policy", `{"Name":"a b"}`, "400 Invalid Policy: invalid Name"},
		{"PUT /v1/acl/policy", `{}`, "400 Invalid Policy: no Name"},
		{"PUT /v1/acl/policy", `{"Name":"q","Rules":"keys \"a\" {}"}`, `400 Failed to parse ACL rules: unknown rule type "keys"`},
		{"PUT /v1/acl/policy/" + acl.ManagementID, `{"Name":"x"}`, "500 Delete or change operation not permitted"},
		{"DELETE /v1/acl/policy/" + acl.ManagementID, ``, "500 Delete or change operation not permitted"},
		{"GET /v1/acl/policy/none", ``, "404 Requested policy does not exist: ACL not found"},
		{"GET /v1/acl/role/name/none", ``, "404 Requested role does not exist"},
		{"GET /v1/acl/token/none", ``, "404 Requested token does not exist"},
		{"DELETE /v1/acl/token/" + acl.AnonymousID, ``, "500 Delete operation not permitted"},
		{"PUT /v1/acl/token", `{"Policies":[{"Name":"none"}]}`, `400 No such ACL policy: "none"`},
		{"PUT /v1/acl/token", `{"SecretID":"short"}`, "400 Invalid SecretID: not a UUID"},
		{"PUT /v1/acl/token", `{"AccessorID":"` + acl.AnonymousID + `"}`, "400 Invalid AccessorID"},
		{"PUT /v1/acl/token", `{"ExpirationTTL":"10s"}`, "400 ExpirationTime is 10s from now"},
		{"PUT /v1/acl/token", `{"ExpirationTTL":"soon"}`, "400 Invalid ExpirationTTL"},
		{"PUT /v1/acl/token", `{"SecretID":"` + g.first + `"}`, "500 Invalid SecretID: it is in use by another token"},
		{"PUT /v1/acl/token", `{"Policies":`, "400 Request decode failed"},
		{"PUT /v1/acl/token", `{"TemplatedPolicies":[{"TemplateName":"builtin/service"}]}`, "400 validation error for templated policy"},
		{"PUT /v1/acl/role", `{"Name":"r","TemplatedPolicies":[{"TemplateName":"none"}]}`, "400 no such ACL templated policy"},
	} {
		if status, answer := g.call(row.request, g.first, row.body); !strings.HasPrefix(fmt.Sprint(status, " ", answer), row.want) {
			t.Errorf("%s %s\n got %d %s\nwant %s", row.request, row.body, status, answer, row.want)
		}
	}
}

// TestFiltered checks that lists omit unreadable keys, and that a header reports the filtering.
func TestFiltered(t *testing.T) {
	g := startGuarded(t, "deny")
	for _, key := range []string{"a/1", "a/2", "b/1", "b/x/1", "b/x/2"} {
		g.do("PUT /v1/kv/"+key, "")
	}
	token := g.token("some", `key "a/2" { policy = "read" } key_prefix "b/x" { policy = "read" }`)
	for target, want := range map[string]string{
		"/v1/kv/?keys": `["a/2","b/x/1","b/x/2"]`, "/v1/kv/?keys&separator=/": `["a/","b/"]`, "/v1/kv/b?keys&separator=/": `["b/"]`, "/v1/kv/b/?keys&separator=/": `["b/x/"]`,
		"/v1/kv/b/x?keys": `["b/x/1","b/x/2"]`, "/v1/kv/c?keys": "",
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://localhost"+target, http.NoBody)
		r.Header.Set("Authorization", "Bearer "+token)
		w := httptest.NewRecorder()
		g.ServeHTTP(w, r)
		if w.Body.String() != want {
			t.Errorf("%s: %d %s, want %s", target, w.Code, w.Body, want)
		}
		hidden := !strings.HasPrefix(target, "/v1/kv/b/x") && target != "/v1/kv/c?keys"
		if got := w.Header().Get("X-Consul-Results-Filtered-By-ACLs"); (got == "true") != hidden {
			t.Errorf("%s: filtered %q", target, got)
		}
	}
}

// TestFilteredTransactions checks that keys are also filtered in a transaction that includes catalog operations.
func TestFilteredTransactions(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/kv/a", "secret")
	g.do("PUT /v1/kv/b", "open")
	token := g.token("some", `key "b" { policy = "read" } node "n" { policy = "write" }`)
	tree := `{"KV":{"Verb":"get-tree","Key":""}}`
	for _, ops := range []string{tree, tree + `,{"Node":{"Verb":"set","Node":{"Node":"n","Address":"1.2.3.4"}}}`, tree + `,{"Node":{"Verb":"get","Node":{"Node":"n"}}}`} {
		if answer := g.wants("PUT /v1/txn", token, "["+ops+"]", http.StatusOK, `"Key":"b"`); strings.Contains(answer, `"Key":"a"`) {
			t.Errorf("%s\n%s", ops, answer)
		}
	}
	g.wants("PUT /v1/txn", token, `[{"KV":{"Verb":"get","Key":"a"}}]`, http.StatusConflict, "Permission denied")
}

// TestDeletedWhileWaiting checks that a blocking query fails if its token is deleted during the wait.
func TestDeletedWhileWaiting(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/kv/k", "1")
	g.do("PUT /v1/acl/policy", `{"Name":"k","Rules":"key \"k\" { policy = \"read\" }"}`)
	token := g.made("PUT /v1/acl/token", g.first, `{"Policies":[{"Name":"k"}]}`)
	answer := make(chan string, 1)
	go func() {
		status, text := g.call("GET /v1/kv/k?raw&wait=1m&index="+strconv.FormatUint(1<<40, 10), token.SecretID, "")
		answer <- fmt.Sprint(status, " ", text)
	}()
	for g.access.Waiting() == 0 {
		time.Sleep(time.Millisecond)
	}
	g.do("DELETE /v1/acl/token/"+token.AccessorID, "")
	g.do("PUT /v1/kv/k", "2")
	if got := <-answer; got != "403 ACL not found" {
		t.Errorf("got %s", got)
	}
}

// TestSecretInCapitals checks that an upper-case secret works as it was given. uuidgen prints upper case on some
// systems.
func TestSecretInCapitals(t *testing.T) {
	g := startGuarded(t, "deny")
	const secret = "5A3E61C2-0C4F-4F6E-9A53-0E4B6E2F7D11"
	g.do("PUT /v1/acl/token", `{"SecretID":"`+secret+`","Policies":[{"Name":"global-management"}]}`)
	for _, sent := range []string{secret, strings.ToLower(secret)} {
		g.wants("GET /v1/acl/token/self", sent, "", http.StatusOK, "global-management")
	}
}

// TestReuseExpiredToken checks that a new token can reuse the accessor ID and secret of an expired token that has not
// been deleted yet.
func TestReuseExpiredToken(t *testing.T) {
	for name, body := range map[string]func(was api.ACLToken) string{
		"accessor": func(was api.ACLToken) string { return `{"AccessorID":"` + was.AccessorID + `"}` },
		"secret":   func(was api.ACLToken) string { return `{"SecretID":"` + was.SecretID + `"}` },
		"both": func(was api.ACLToken) string {
			return `{"AccessorID":"` + was.AccessorID + `","SecretID":"` + was.SecretID + `"}`
		},
	} {
		t.Run(name, func(t *testing.T) {
			g := startGuarded(t, "deny")
			again := g.made("PUT /v1/acl/token", g.first, body(g.expired()))
			g.wants("GET /v1/acl/token/self", again.SecretID, "", http.StatusOK, again.AccessorID)
			g.wants("PUT /v1/acl/token", g.first, `{"SecretID":"`+again.SecretID+`"}`, http.StatusInternalServerError, "in use by another token")
		})
	}
}

// TestTokenOfQuery checks that a query with a stored token runs with that token's permissions and never reveals it.
func TestTokenOfQuery(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/catalog/register", `{"Node":"db1","Address":"1.2.3.4","Service":{"Service":"web","ID":"web1"}}`)
	token := g.token("web", `service "web" { policy = "read" } node_prefix "" { policy = "read" }`)
	g.do("POST /v1/query", `{"Name":"mine","Service":{"Service":"web"}}`)
	g.do("POST /v1/query", `{"Name":"given","Token":"`+token+`","Service":{"Service":"web"}}`)
	if answer := g.wants("GET /v1/query/mine/execute", "", "", http.StatusOK, `"Nodes":[]`); strings.Contains(answer, "web1") {
		t.Errorf("without permission: %s", answer)
	}
	g.wants("GET /v1/query/mine/execute", token, "", http.StatusOK, "web1")
	g.wants("GET /v1/query/given/execute", "", "", http.StatusOK, "web1")
	if answer := g.do("GET /v1/query", ""); strings.Contains(answer, token) || strings.Contains(answer, acl.HashSecret(token)) {
		t.Errorf("the response reveals the token: %s", answer)
	}
}

// decided is an Access with a fixed state, so that reading the state costs nothing.
type decided struct {
	*access
	state kv.Catalog
}

func (decided) On() (on, allows bool) { return true, false }
func (d decided) Who(_ context.Context, secret string) (*acl.Identity, error) {
	return d.authority.Resolve(d.state, secret, false)
}

// TestAudit checks that denials are logged at a limited rate, and that secrets are never logged.
func TestAudit(t *testing.T) {
	g := startGuarded(t, "deny")
	var out strings.Builder
	g.Handler = endpointtest.Handler(g.access.Memory, wiring.Config{Access: g.access, Logger: hclog.New(&hclog.LoggerOptions{Output: &out})})
	token := g.token("none", "")
	for range 1000 {
		g.wants("GET /v1/kv/a?token="+token, "", "", http.StatusForbidden, "Permission denied")
	}
	text := out.String()
	if n := strings.Count(text, "a request was refused"); n < 50 || n > 500 || !strings.Contains(text, "lacks permission 'key:read'") || !strings.Contains(text, "path=/v1/kv/a") || !strings.Contains(text, "action=acl.token.create by=") {
		t.Errorf("%d lines: %.2000s", n, text)
	}
	for _, secret := range []string{token, g.first} {
		if strings.Contains(text, secret) {
			t.Errorf("the log has a secret: %.2000s", text)
		}
	}
}

// late is a node that was down when ACLs were enabled and learns of it from the leader.
type late struct {
	*access
	told *atomic.Bool
}

func (l late) On() (on, allows bool)         { return l.told.Load(), false }
func (l late) Settled(context.Context) error { l.told.Store(true); return nil }

func TestLateNode(t *testing.T) {
	g := startGuarded(t, "deny")
	for _, request := range []string{"GET /v1/snapshot", "PUT /v1/snapshot", "DELETE /v1/operator/raft/peer?id=x", "PUT /v1/operator/level", "PUT /v1/kv/a", "GET /v1/kv/a", "GET /v1/acl/tokens"} {
		for token, denied := range map[string]bool{"": true, g.first: false} {
			g.Handler = endpointtest.Handler(g.access.Memory, wiring.Config{Access: late{g.access, new(atomic.Bool)}})
			if status, answer := g.call(request, token, "{}"); (status == http.StatusForbidden) != denied {
				t.Errorf("%s, without a token %t: %d %s", request, denied, status, answer)
			}
		}
	}
}

// BenchmarkRights alternates between reading a key without ACLs, with a token of one policy, and with a token of a
// thousand policies.
func BenchmarkRights(b *testing.B) {
	g := startGuarded(b, "deny")
	g.do("PUT /v1/kv/team777/app/k", "x")
	one := g.token("one", `key_prefix "team777/" { policy = "read" }`)
	var links []string
	for i := range 1000 {
		g.do("PUT /v1/acl/policy", fmt.Sprintf(`{"Name":"p%d","Rules":"key_prefix \"team%d/app/\" { policy = \"write\" }"}`, i, i))
		links = append(links, fmt.Sprintf(`{"Name":"p%d"}`, i))
	}
	thousand := g.made("PUT /v1/acl/token", g.first, `{"Policies":[`+strings.Join(links, ",")+`]}`).SecretID
	state, _, err := g.access.Catalog(b.Context(), "default", contract.Stale)
	if err != nil {
		b.Fatal(err)
	}
	free := &guarded{TB: b, Handler: endpointtest.Handler(g.access.Memory, wiring.Config{})}
	g.Handler = endpointtest.Handler(g.access.Memory, wiring.Config{Access: decided{g.access, state}})
	took := [3]time.Duration{}
	for b.Loop() {
		for i, of := range []struct {
			*guarded
			token string
		}{{free, ""}, {g, one}, {g, thousand}} {
			from := time.Now()
			for range 100 {
				if status, _ := of.call("GET /v1/kv/team777/app/k?raw", of.token, ""); status != http.StatusOK {
					b.Fatal(status)
				}
			}
			took[i] += time.Since(from)
		}
	}
	b.ReportMetric(float64((took[1]-took[0]).Nanoseconds())/float64(b.N)/100, "ns/check")
	b.ReportMetric(float64(took[2])/float64(took[1]), "thousand÷one")
}

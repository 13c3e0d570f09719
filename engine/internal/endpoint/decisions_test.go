// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/revocation"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

// set changes a boolean cluster setting.
func (g *guarded) set(name string, value bool) {
	g.Helper()
	g.do("PUT /v1/operator/settings", fmt.Sprintf(`{"settings": {%q: "%t"}}`, name, value))
}

// manager returns a token with global-management and a policy with the rules.
func (g *guarded) manager(rules string) string {
	g.Helper()
	g.token("beside", rules)
	return g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "global-management"}, {"Name": "beside"}]}`).SecretID
}

// create returns the ID of the object that a request creates.
func (g *guarded) create(request, body string) string {
	g.Helper()
	var created struct{ ID string }
	if err := json.Unmarshal([]byte(g.do(request, body)), &created); err != nil {
		g.Fatal(err)
	}
	return created.ID
}

// rules expands "TYPE NAME ACCESS, TYPE ACCESS", where - is the empty name.
func rules(short string) string {
	var b strings.Builder
	for rule := range strings.SplitSeq(short, ",") {
		if f := strings.Fields(rule); len(f) == 2 {
			fmt.Fprintf(&b, "%s = %q\n", f[0], f[1])
		} else {
			fmt.Fprintf(&b, "%s %q { policy = %q }\n", f[0], strings.TrimPrefix(f[1], "-"), f[2])
		}
	}
	return b.String()
}

// TestDecisions has the decisions that are easy to get wrong, with and without the key list policy. test/consul compares them with Consul's.
func TestDecisions(t *testing.T) {
	const (
		register, deregister = "PUT /v1/catalog/register", "PUT /v1/catalog/deregister"
		txn, results         = "PUT /v1/txn", `"Results":[{`
		lost                 = "lost" // the permission is lost when the key list policy is enabled
		always, never        = "always", "never"
	)
	for _, tc := range []struct {
		policy        string
		manages       bool
		rules         string
		request, body string
		shows, want   string
	}{
		{"deny", true, "key_prefix secret/ deny", "GET /v1/kv/secret/s", "", "", never},
		{"allow", true, "key_prefix secret/ deny", "GET /v1/kv/?keys", "", "secret/s", never},
		{"deny", true, "key_prefix secret/ deny", "DELETE /v1/kv/?recurse", "", "", never},
		{"deny", true, "key_prefix secret/ read", txn, `[{"KV": {"Verb": "delete", "Key": "secret/s"}}]`, "", never},
		{"deny", true, "key_prefix - read", "PUT /v1/kv/k", "", "", always},
		{"deny", true, "acl deny", "PUT /v1/acl/token", "{}", "", never},
		{"deny", true, "acl deny", "GET /v1/acl/tokens", "", "", never},
		{"deny", true, "acl read", "PUT /v1/acl/token", "{}", "", always},

		{"deny", false, "service_prefix B write", "PUT /v1/agent/service/register", `{"Name": "billing"}`, "", never},
		{"deny", false, "service_prefix B write", "PUT /v1/agent/service/register", `{"Name": "Billing"}`, "", always},
		{"allow", false, "service Vault write", "PUT /v1/agent/service/register", `{"Name": "vault"}`, "", always},
		{"allow", false, "service vault deny", "PUT /v1/agent/service/register", `{"Name": "Vault"}`, "", never},
		{"deny", false, "service_prefix - write, service vault read", "PUT /v1/agent/service/register", `{"Name": "Vault"}`, "", never},
		{"allow", false, "service_prefix v deny, service Vault write", "PUT /v1/agent/service/register", `{"Name": "vault"}`, "", never},
		{"deny", false, "service web read, node DB read", "GET /v1/health/service/web", "", "web1", never},
		{"deny", false, "service Web read, node DB read", "GET /v1/health/service/web", "", "web1", always},
		{"deny", false, "service Web read, node db read", "GET /v1/catalog/node/db", "", "web1", never},
		{"deny", false, "service Web read, node DB read", "GET /v1/catalog/node/db", "", "web1", always},
		{"deny", false, "node db read", txn, `[{"Node": {"Verb": "get", "Node": {"Node": "db"}}}]`, results, never},
		{"deny", false, "node DB read", txn, `[{"Node": {"Verb": "get", "Node": {"Node": "db"}}}]`, results, always},
		{"deny", false, "node New write", register, `{"Node": "New", "Address": "10.0.0.2", "Check": {"Name": "c"}}`, "", always},
		{"deny", false, "node new write", register, `{"Node": "New", "Address": "10.0.0.2"}`, "", never},
		{"deny", false, "node DB write", deregister, `{"Node": "DB"}`, "", always},
		{"deny", false, "node DB write", deregister, `{"Node": "db"}`, "", never},
		{"deny", false, "node db write", deregister, `{"Node": "db"}`, "", never},
		{"deny", false, "node Gone write", deregister, `{"Node": "Gone"}`, "", always},
		{"deny", false, "query Near write", "DELETE /v1/query/$NAMED", "", "", always},
		{"deny", false, "query near write", "DELETE /v1/query/$NAMED", "", "", never},
		{"deny", false, "query new write", "POST /v1/query", `{"Name": "New", "Service": {"Service": "a"}}`, "", never},
		{"deny", false, "query Near read", "GET /v1/query", "", "$NAMED", always},

		{"deny", false, "service_prefix - read", "GET /v1/catalog/services", "", "Web", never},
		{"deny", false, "service_prefix - read, node DB read", "GET /v1/catalog/services", "", "Web", always},
		{"allow", false, "query_prefix - write", "GET /v1/query", "", "$UNNAMED", never},
		{"allow", false, "query_prefix - write", "GET /v1/query/$UNNAMED/explain", "", "$UNNAMED", never},
		{"deny", false, "operator read", "GET /v1/query/$UNNAMED", "", "$UNNAMED", always},
		{"deny", false, "acl write", "GET /v1/query", "", "$UNNAMED", always},

		{"deny", false, "key_prefix - read", txn, `[{"KV": {"Verb": "check-not-exists", "Key": "k"}}]`, "", never},
		{"deny", false, "node DB write", txn, `[{"Service": {"Verb": "delete", "Node": "DB", "Service": {"ID": "web1", "Service": "Web"}}}]`, "", never},
		{"deny", false, "node DB write", deregister, `{"Node": "DB", "ServiceID": "web1"}`, "", always},
		{"deny", false, "service Web write", deregister, `{"Node": "DB", "ServiceID": "web1"}`, "", always},
		{"deny", false, "service Web write", deregister, `{"Node": "DB", "ServiceID": "Web"}`, "", never},

		{"deny", false, "key_prefix secret/ read", "GET /v1/kv/secret/?recurse", "", "secret/s", lost},
		{"allow", false, "key_prefix secret/ read", "GET /v1/kv/secret/?keys&stale", "", "secret/s", lost},
		{"deny", false, "key_prefix secret/ read", "GET /v1/kv/secret/s", "", "", always},
		{"deny", false, "key_prefix secret/ list", "GET /v1/kv/secret/?recurse", "", "secret/s", always},
		{"deny", false, "key_prefix secret/ write", "GET /v1/kv/?keys", "", "secret/s", lost},
		{"deny", false, "key_prefix - list, key secret/s read", "GET /v1/kv/?keys", "", "secret/s", always},
		{"deny", false, "key_prefix - list, key secret/s deny", "GET /v1/kv/?keys", "", "secret/s", never},
		{"deny", true, "key_prefix secret/ read", "GET /v1/kv/secret/?keys", "", "secret/s", lost},
		{"deny", false, "key_prefix secret/ read", txn, `[{"KV": {"Verb": "get-tree", "Key": "secret/"}}]`, "secret/s", always},
	} {
		for _, enabled := range []bool{false, true} {
			g := startGuarded(t, tc.policy)
			g.do("PUT /v1/kv/secret/s", "x")
			g.do(register, `{"Node": "DB", "Address": "10.0.0.1", "Service": {"ID": "web1", "Service": "Web"}}`)
			session := g.create("PUT /v1/session/create", `{"Node": "DB", "NodeChecks": []}`)
			ids := strings.NewReplacer("$NAMED", g.create("POST /v1/query", `{"Name": "Near", "Service": {"Service": "Web"}}`),
				"$UNNAMED", g.create("POST /v1/query", `{"Session": "`+session+`", "Service": {"Service": "Web"}}`))
			token := g.token("p", rules(tc.rules))
			if tc.manages {
				token = g.manager(rules(tc.rules))
			}
			g.set(settings.KeyListPolicy, !enabled)
			g.call("GET /v1/kv/k", token, "") // caches the identity
			g.set(settings.KeyListPolicy, enabled)

			status, body := g.call(ids.Replace(tc.request), token, tc.body)
			got := status == http.StatusOK && strings.Contains(body, ids.Replace(tc.shows))
			if want := tc.want == always || tc.want == lost && !enabled; got != want {
				t.Errorf("%s = %t, default %s, %s: %s %s: allowed %t, want %t: %d %.200s",
					settings.KeyListPolicy, enabled, tc.policy, tc.rules, tc.request, tc.body, got, want, status, body)
			}
		}
	}
}

func TestSettingEndsBlockingQueries(t *testing.T) {
	const request = "GET /v1/kv/app/?keys&index=1000"
	for _, anonymous := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := startGuarded(t, "deny")
			g.set(settings.KeyListPolicy, false)
			g.do("PUT /v1/kv/app/hidden", "x")
			token := g.token("p", rules("key_prefix app/ read"))
			if anonymous {
				token = ""
				g.do("PUT /v1/acl/token/"+acl.AnonymousID, `{"Policies": [{"Name": "p"}]}`)
			}
			time.AfterFunc(time.Minute, func() { g.set(settings.KeyListPolicy, true) })
			start := time.Now()
			status, body := g.call(request, token, "")
			if late := time.Since(start) - time.Minute; status != http.StatusForbidden || strings.Contains(body, "hidden") || late < 0 || late > revocation.Interval {
				t.Errorf("%d %s, %v after the key list policy was enabled", status, body, late)
			}
		})
	}
}

// A client node decides from the expanded token.
func TestExpandedTokenCarriesExactRules(t *testing.T) {
	g := startGuarded(t, "deny")
	token := g.manager(rules("service vault deny"))
	_, body := g.call("GET /v1/acl/token/self?expanded", token, "")
	var expanded acl.ExpandedToken
	if err := json.Unmarshal([]byte(body), &expanded); err != nil {
		t.Fatal(err)
	}
	if id, ok := new(acl.Library).Identity(&expanded); !ok || id.May(aclrules.Service, "vault", aclrules.Write) || !id.May(aclrules.Service, "web", aclrules.Write) {
		t.Errorf("wrong decision from %s", body)
	}
	if !strings.Contains(body, `"ExactRules":true`) {
		t.Errorf("a client node of the previous release would evaluate the rules leniently: %s", body)
	}
}

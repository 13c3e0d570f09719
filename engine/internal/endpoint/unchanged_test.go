// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"bytes"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/access/acl"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/endpointtest"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/wiring"
)

// TestNoSuccessWithoutChange sends requests that ask for something that would not happen.
func TestNoSuccessWithoutChange(t *testing.T) {
	const unknown = "7d0b5bb4-0000-4000-8000-000000000000"
	soon := time.Now().Add(time.Hour).Format(time.RFC3339)
	g := startGuarded(t, "deny")
	g.do("PUT /v1/catalog/register", `{"Node": "db", "Address": "10.0.0.1", "Service": {"Service": "web"}}`)
	g.do("PUT /v1/acl/policy", `{"Name": "p"}`)
	g.do("PUT /v1/acl/role", `{"Name": "r"}`)
	token, local := g.made("PUT /v1/acl/token", g.first, "{}"), g.made("PUT /v1/acl/token", g.first, `{"Local": true}`)
	path, self := "/v1/acl/token/"+token.AccessorID, g.made("GET /v1/acl/token/self", g.first, "")
	for _, tc := range []struct {
		request, body string
		status        int
	}{
		{"PUT /v1/acl/token", `{"ExpirationTL": "1h"}`, 400},
		{"PUT /v1/acl/token", `{"Policies": [{"Name": "p", "Datacenters": ["dc2"]}]}`, 400},
		{"PUT /v1/acl/token", `{"Rules": "acl = \"deny\""}`, 400},
		{"PUT /v1/acl/token", `{"Partition": "team"}`, 400},
		{"PUT /v1/acl/token", `{} {"ExpirationTTL": "1h"}`, 400},
		{"PUT " + path, `{"ExpirationTime": "` + soon + `"}`, 400},
		{"PUT " + path, `{"ExpirationTTL": "1h"}`, 400},
		{"PUT " + path, `{"Local": true}`, 400},
		{"PUT /v1/acl/token/" + local.AccessorID, `{"Local": false}`, 400},
		{"PUT /v1/acl/token/" + acl.AnonymousID, `{"SecretID": "` + unknown + `"}`, 400},
		{"PUT " + path + "/clone", `{"ExpirationTime": "` + soon + `"}`, 400},
		{"PUT " + path + "/clone", `{"Policies": [{"Name": "p"}]}`, 400},
		{"DELETE " + path + "/clone", "", 404},
		{"DELETE /v1/acl/token/" + token.SecretID, "", 400},
		{"DELETE /v1/acl/token/" + self.AccessorID, "", 403},
		{"DELETE /v1/acl/token/" + strings.ToUpper(self.AccessorID), "", 403},
		{"DELETE /v1/acl/token/" + unknown, "", 404},
		{"DELETE /v1/acl/policy/" + unknown, "", 404},
		{"DELETE /v1/acl/role/" + unknown, "", 404},
		{"DELETE /v1/acl/binding-rule/" + unknown, "", 404},
		{"DELETE /v1/acl/auth-method/m", "", 404},
		{"DELETE /v1/acl/policy/p", "", 404},
		{"DELETE /v1/acl/role/r", "", 404},
		{"PUT /v1/acl/policy", `{"Name": "new", "Rule": "acl = \"deny\""}`, 400},
		{"PUT /v1/acl/policy", `{"Name": "new", "Namespace": "team"}`, 400},
		{"PUT /v1/acl/role", `{"Name": "new", "Policy": [{"Name": "p"}]}`, 400},
		{"PUT /v1/acl/bootstrap", `{"Secret": "` + unknown + `"}`, 400},
		{"POST /v1/acl/login", `{"AuthMethod": "m", "Metadata": {}}`, 400},
		{"PUT /v1/agent/token/default", `{"Secret": "x"}`, 400},
		{"PUT /v1/agent/check/update/c", `{"State": "passing"}`, 400},
		{"PUT /v1/session/create", `{"Node": "db", "NodeChecks": [], "Namespace": "team"}`, 501},
		{"PUT /v1/session/create", `{"Node": "db", "NodeChecks": [], "Checks": ["missing"]}`, 500},
		{"PUT /v1/catalog/deregister", `{"Node": "db", "Service": "web"}`, 400},
		{"PUT /v1/catalog/deregister", `{"Node": "db", "PeerName": "other"}`, 501},
		{"PUT /v1/txn", `[{"KV": {"Verb": "set", "Key": "k", "Val": "eA=="}}]`, 400},
		{"PUT /v1/txn", `[{"KV": {"Verb": "set", "Key": "k", "Namespace": "team"}}]`, 501},
		{"PUT /v1/txn", `[{"KV": {"Verb": "set", "Key": "k"}, "Node": {"Verb": "delete", "Node": {"Node": "db"}}}]`, 400},
		{"POST /v1/query", `{"Name": "q", "Service": {"Service": "web", "Passing": true}}`, 400},
		{"DELETE /v1/operator/raft/peer?id=" + unknown, "", 500},
	} {
		g.expect(tc.request, g.first, tc.body, tc.status, "")
	}
	g.expect("GET /v1/catalog/node/db", g.first, "", http.StatusOK, "web")

	// A token may be written back as it was read, and IDs have no case.
	expiring := g.made("PUT /v1/acl/token", g.first, `{"ExpirationTTL": "1h", "Local": true, "Policies": [{"Name": "p"}]}`)
	path = "/v1/acl/token/" + expiring.AccessorID
	g.do("PUT "+path, g.do("GET "+path, ""))
	g.do("PUT "+path+"/clone", g.do("GET "+path, ""))
	g.expect("PUT "+path, g.first, "{}", http.StatusOK, `"Local":true`)
	policy := g.create("PUT /v1/acl/policy", `{"Name": "upper"}`)
	g.do("DELETE /v1/acl/policy/"+strings.ToUpper(policy), "")
	g.expect("GET /v1/acl/policy/"+policy, g.first, "", http.StatusNotFound, "")

	second := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "global-management"}]}`)
	g.expect("DELETE /v1/acl/token/"+second.AccessorID, second.SecretID, "", 403, "")
}

// A refusal of these requests would cost an application its lock or its health.
func TestUnknownFieldsOfSessionsAndHeartbeats(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/catalog/register", `{"Node": "db", "Address": "10.0.0.1"}`)
	session := g.create("PUT /v1/session/create", `{"node": "db", "nodechecks": [], "ttl": "30s", "dc": "dc1"}`)
	g.expect("GET /v1/session/info/"+session, g.first, "", http.StatusOK, `"TTL":"30s"`)
	g.do("PUT /v1/agent/check/register", `{"Name": "c", "TTL": "1h"}`)
	g.do("PUT /v1/agent/check/update/c", `{"CheckID": "c", "Status": "passing"}`)
	g.expect("GET /v1/agent/checks", g.first, "", http.StatusOK, `"Status":"passing"`)
}

// TestClientDeletions covers the deletions of a Terraform destroy: deleting an object that is already gone, and deleting
// the token that the request itself carries until Authorize adds the owner token.
func TestClientDeletions(t *testing.T) {
	g := startGuarded(t, "deny")
	server := httptest.NewServer(g.Handler)
	defer server.Close()
	own := g.made("PUT /v1/acl/token", g.first, `{"Policies": [{"Name": "global-management"}]}`)
	c, err := api.New(api.Config{
		Addresses: []string{server.Listener.Addr().String()},
		Header:    http.Header{"X-Consul-Token": {own.SecretID}},
		Authorize: func(r *http.Request) { r.Header.Set("X-Consul-Token", g.first) },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	policy, role := g.create("PUT /v1/acl/policy", `{"Name": "p"}`), g.create("PUT /v1/acl/role", `{"Name": "r"}`)
	for attempt := range 2 {
		ctx := t.Context()
		if err := errors.Join(c.DeleteACLToken(ctx, own.AccessorID), c.DeleteACLPolicy(ctx, policy), c.DeleteACLRole(ctx, role),
			c.DeleteACLAuthMethod(ctx, "gone"), c.DeleteACLBindingRule(ctx, policy)); err != nil {
			t.Errorf("attempt %d: %v", attempt, err)
		}
		g.expect("GET /v1/acl/token/"+own.AccessorID, g.first, "", http.StatusNotFound, "")
	}
	// A name is not an ID, and the object that has it remains.
	g.do("PUT /v1/acl/policy", `{"Name": "kept"}`)
	if err := c.DeleteACLPolicy(t.Context(), "kept"); err == nil {
		t.Error("a deletion by name succeeded")
	}
}

func TestLogOfACLMistakes(t *testing.T) {
	g := startGuarded(t, "deny")
	var log bytes.Buffer
	g.Handler = endpointtest.Handler(g.access.Memory, wiring.Config{Access: g.access, Logger: hclog.New(&hclog.LoggerOptions{Output: &log})})
	secret := g.token("wildcard", rules("key secret/* deny"))
	if !strings.Contains(log.String(), "[WARN]") {
		t.Errorf("no warning about the asterisk:\n%s", &log)
	}
	g.expect("DELETE /v1/acl/token/"+secret, g.first, "", http.StatusBadRequest, "")
	if text := log.String(); strings.Contains(text, secret) || !strings.Contains(text, "acl.token.delete") {
		t.Errorf("the deletion by a secret is not logged, or the secret is:\n%s", text)
	}
}

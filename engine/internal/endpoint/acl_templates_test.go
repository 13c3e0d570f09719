// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package endpoint_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
	"github.com/holdfastdb/terraform-provider-holdfast/test/testca"
)

func TestTemplatedPolicies(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/acl/role", `{"Name": "db", "TemplatedPolicies": [{"TemplateName": "builtin/node", "TemplateVariables": {"Name": "db1"}}]}`)
	token := g.made("PUT /v1/acl/token", g.first, `{"Roles": [{"Name": "db"}], "ExpirationTTL": "87600h", "TemplatedPolicies": [
		{"TemplateName": "builtin/service", "TemplateVariables": {"name": "web"}}, {"TemplateName": "builtin/nomad-server", "Datacenters": ["west"]}]}`)
	clone := g.made("PUT /v1/acl/token/"+token.AccessorID+"/clone", g.first, "")
	for _, secret := range []string{token.SecretID, clone.SecretID} {
		g.wants("PUT /v1/agent/service/register", secret, `{"Name": "web"}`, http.StatusOK, "")
		g.wants("PUT /v1/agent/service/register", secret, `{"Name": "db"}`, http.StatusForbidden, "")
		g.wants("PUT /v1/catalog/register", secret, `{"Node": "db1", "Address": "192.0.2.1"}`, http.StatusOK, "")
		g.wants("GET /v1/acl/tokens", secret, "", http.StatusForbidden, "")
	}
	g.wants("PUT /v1/acl/token/"+token.AccessorID+"/clone", g.first, `{"TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}`, http.StatusBadRequest, "")
	g.wants("GET /v1/acl/tokens?servicename=web", g.first, "", http.StatusOK, token.AccessorID)
	g.wants("GET /v1/acl/templated-policy/name/builtin/none", g.first, "", http.StatusBadRequest, "")
	g.wants("POST /v1/acl/templated-policy/preview/builtin/node", g.first, `{"Name": "db1"}`, http.StatusOK, `node \"db1\"`)
	g.wants("POST /v1/acl/templated-policy/preview/builtin/node", g.first, "", http.StatusBadRequest, "")
}

func TestLoginWithTemplatedPolicy(t *testing.T) {
	g, issuer := startGuarded(t, "deny"), testca.NewIssuer(t)
	g.do("PUT /v1/acl/auth-method", fmt.Sprintf(`{"Name": "ci", "Type": "jwt", "MaxTokenTTL": "168h", "Config": %s}`, issuer.Config(map[string]any{"ClaimMappings": map[string]string{"app": "app"}})))
	rule := func(name, variable string) string {
		return fmt.Sprintf(`{"AuthMethod": "ci", "BindType": "templated-policy", "BindName": %q, "BindVars": {"Name": %q}}`, name, variable)
	}
	for _, invalid := range []string{rule("builtin/service", ""), rule("builtin/service", "${value.other}"), rule("builtin/${value.app}", "web")} {
		g.wants("PUT /v1/acl/binding-rule", g.first, invalid, http.StatusBadRequest, "")
	}
	g.do("PUT /v1/acl/binding-rule", rule("builtin/service", "${value.app}"))
	login := func(app string) string {
		return fmt.Sprintf(`{"AuthMethod": "ci", "BearerToken": %q}`, issuer.Sign(map[string]any{"app": app}))
	}
	token := g.made("POST /v1/acl/login", "", login("Web"))
	if hours := token.ExpirationTime.Sub(token.CreateTime).Hours(); hours != 168 {
		t.Errorf("the token lasts %v hours", hours)
	}
	g.wants("PUT /v1/agent/service/register", token.SecretID, `{"Name": "web"}`, http.StatusOK, "")
	g.wants("PUT /v1/agent/service/register", token.SecretID, `{"Name": "db"}`, http.StatusForbidden, "")
	g.wants("POST /v1/acl/login", "", login("not a name"), http.StatusForbidden, "")
}

func TestExpandedRead(t *testing.T) {
	g := startGuarded(t, "deny")
	g.do("PUT /v1/acl/policy", `{"Name": "team/west", "Rules": "acl = \"read\"", "Datacenters": ["west"]}`)
	g.do("PUT /v1/acl/role", `{"Name": "r", "Policies": [{"Name": "team/west"}, {"Name": "builtin/global-read-only"}]}`)
	token := g.made("PUT /v1/acl/token", g.first, `{"Roles": [{"Name": "r"}], "ServiceIdentities": [{"ServiceName": "web"}], "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}`)
	for path, policies := range map[string]int{token.AccessorID + "?expanded=true": 4, "self?expanded": 3, token.AccessorID + "?expanded=false": 0} {
		var got struct {
			ExpandedPolicies []struct{ Hash []byte } // as Consul's client decodes it
			ExpandedRoles    []struct{ Name string }
		}
		text := g.wants("GET /v1/acl/token/"+path, token.SecretID, "", http.StatusOK, "")
		if err := json.Unmarshal([]byte(text), &got); err != nil || len(got.ExpandedPolicies) != policies || len(got.ExpandedRoles) != min(policies, 1) {
			t.Errorf("%s: %v: %s", path, err, text)
		}
	}
	g.wants("GET /v1/acl/policy/name/team/west", g.first, "", http.StatusOK, "west")
	g.wants("GET /v1/acl/policy/name/team%252Fwest", g.first, "", http.StatusOK, "west")
}

// TestReadableSecrets checks every response that can contain a secret. It fails without the permission checks in reveals
// and queryForResponse.
func TestReadableSecrets(t *testing.T) {
	g := startGuarded(t, "deny")
	set := func(value *string) {
		t.Helper()
		if res, err := g.access.Apply(t.Context(), "default", kv.Command{Op: kv.OpSettings, Settings: map[string]*string{settings.SecretStorage: value}}); err != nil || !res.OK {
			t.Fatal(res, err)
		}
	}
	earlier := g.made("PUT /v1/acl/token", g.first, "")
	set(new(settings.SecretsReadable))
	token, reader := g.made("PUT /v1/acl/token", g.first, ""), g.token("reader", everything("write", "read"))
	var query struct{ ID string }
	if err := json.Unmarshal([]byte(g.do("POST /v1/query", `{"Name": "db", "Token": "`+token.SecretID+`", "Service": {"Service": "db"}}`)), &query); err != nil {
		t.Fatal(err)
	}
	path := "/v1/acl/token/" + token.AccessorID
	expect := func(caller string, readable bool) {
		t.Helper()
		for _, path := range []string{path, path + "?expanded", "/v1/acl/tokens", "/v1/acl/tokens?filter=SecretID+matches+%22" + token.SecretID + "%22", "/v1/query", "/v1/query/" + query.ID, "/v1/query/db/explain"} {
			if text := g.wants("GET "+path, caller, "", http.StatusOK, ""); strings.Contains(text, token.SecretID) != readable || !readable && strings.Contains(path, "filter") && strings.Contains(text, token.AccessorID) {
				t.Errorf("%s: %s", path, text)
			}
		}
	}
	g.wants("PUT "+path, g.first, `{"Description": "updated"}`, http.StatusOK, token.SecretID)
	expect(g.first, true)
	expect(reader, false)

	// The secret of an earlier token is stored once an update supplies it.
	path, token = "/v1/acl/token/"+earlier.AccessorID, earlier
	g.wants("GET "+path, g.first, "", http.StatusOK, "hidden")
	g.do("PUT "+path, `{"SecretID": "`+earlier.SecretID+`"}`)
	g.do("PUT /v1/query/"+query.ID, `{"Name": "db", "Token": "`+earlier.SecretID+`", "Service": {"Service": "db"}}`)
	expect(g.first, true)

	set(nil)
	g.wants("PUT "+path, g.first, `{"Description": "updated"}`, http.StatusOK, "hidden")
	expect(g.first, false)
	set(new(settings.SecretsReadable))
	expect(g.first, true)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// largeValue exceeds 512 KiB, the limit below level 11.
var largeValue = strings.Repeat("0123456789abcdef", 33<<10)

// level11Settings are settings of the levels 8 to 11, with values other than their defaults.
const level11Settings = `{"settings": {
	"storage.auto_repair": "false", "storage.scrub_interval": "2h", "storage.max_sync_exit": "always",
	"acl.enable_key_list_policy": "true", "acl.secret_storage": "readable", "catalog.strict_registration": "true",
	"autopilot.last_contact_threshold": "5s", "autopilot.max_trailing_logs": "500",
	"quota.prefix.@/": "100MiB", "acl.revoked.node.@-stolen": "true"}}`

// writeLevel11 stores what the levels 8 to 11 added.
func (s dataset) writeLevel11(t *testing.T, p *process) {
	t.Helper()
	put := func(path, body string) {
		t.Helper()
		p.must(t, "PUT", s.expand(path), s.expand(body))
	}
	put("/v1/operator/settings", level11Settings)
	put("/v1/kv/@-large", largeValue)
	put("/v1/acl/policy", `{"Name": "@-identity", "Rules": "identity \"web\" { policy = \"read\" }\nkey_prefix \"@/Exact/\" { policy = \"read\" }"}`)
	put("/v1/acl/role", `{"Name": "@-templated", "TemplatedPolicies": [{"TemplateName": "builtin/dns"}]}`)
	put("/v1/acl/token", fmt.Sprintf(`{"AccessorID": %q, "SecretID": %q, "Policies": [{"Name": "@-identity"}],
		"TemplatedPolicies": [{"TemplateName": "builtin/node", "TemplateVariables": {"Name": "@-gone"}}]}`, s.uuid("templated accessor"), s.uuid("templated")))
	put("/v1/acl/auth-method", strings.Replace(s.authMethod(t, "@-long"), "{", `{"MaxTokenTTL": "48h", `, 1))
	put("/v1/acl/binding-rule", `{"AuthMethod": "@-long", "BindType": "templated-policy", "BindName": "builtin/service", "BindVars": {"Name": "${value.job}"}}`)
}

// level11Paths return the ACL objects that writeLevel11 stored.
func (s dataset) level11Paths() []string {
	return []string{
		"/v1/acl/policy/name/@-identity", "/v1/acl/role/name/@-templated", "/v1/acl/token/" + s.uuid("templated accessor"),
		"/v1/acl/auth-method/@-long", "/v1/acl/binding-rules?authmethod=@-long",
	}
}

// readSettings returns the settings that were set explicitly, one per line.
func readSettings(t *testing.T, p *process) (lines []string) {
	t.Helper()
	const path = "/v1/operator/settings"
	current := decode[api.Settings](t, p.must(t, "GET", path, ""))
	for _, name := range current.Set {
		lines = append(lines, fmt.Sprintf("%s: %s = %q", path, name, current.Settings[name]))
	}
	return lines
}

// checkLevel11 checks the large value, and that the templated policy and the case-sensitive rule are in effect.
func (s dataset) checkLevel11(t *testing.T, p *process) {
	t.Helper()
	if got := p.must(t, "GET", s.expand("/v1/kv/@-large?raw"), ""); got != largeValue {
		t.Errorf("%s, dataset %s: the large value has changed, and has %d of %d bytes", p.name, s, len(got), len(largeValue))
	}
	token := s.uuid("templated")
	s.checkStatuses(t, p, []access{
		{"key in the letter case of its rule", token, "GET", "/v1/kv/@/Exact/missing", http.StatusNotFound},
		{"key in another letter case", token, "GET", "/v1/kv/@/exact/missing", http.StatusForbidden},
	})
	if _, err := p.as(t, token, "PUT", "/v1/catalog/deregister", s.expand(`{"Node": "@-gone"}`)); err != nil {
		t.Errorf("dataset %s: the templated policy does not apply: %v", s, err)
	}
}

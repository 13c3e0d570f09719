// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package aclrules

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func templated(template, name string, datacenters ...string) api.ACLTemplatedPolicy {
	return api.ACLTemplatedPolicy{TemplateName: BuiltinPrefix + template, TemplateVariables: api.ACLTemplateVariables{Name: name}, Datacenters: datacenters}
}

func TestTemplates(t *testing.T) {
	want := map[string]string{
		"builtin/api-gateway":  `mesh read; node ""… read; service "web" write; service ""… read`,
		"builtin/dns":          `node ""… read; query ""… read; service ""… read`,
		"builtin/node":         `node "web" write; service ""… read`,
		"builtin/nomad-client": `agent ""… read; key ""… read; node ""… read; service ""… write`,
		"builtin/nomad-server": `acl write; agent ""… read; node ""… read; service ""… write`,
		"builtin/service":      `node ""… read; service "web" write; service "web-sidecar-proxy" write; service ""… read`,
	}
	got := map[string]string{}
	for _, name := range TemplateNames() {
		p, err := Render(new(templated(strings.TrimPrefix(name, BuiltinPrefix), "web")))
		rules, invalid := Parse(p.Rules)
		if got[name] = format(rules); err != nil || invalid != nil {
			t.Errorf("%s: %v, %v", name, err, invalid)
		}
	}
	if d := cmp.Diff(want, got); d != "" {
		t.Error(d)
	}
}

func TestNormalize(t *testing.T) {
	got, err := Normalize([]api.ACLTemplatedPolicy{
		templated("node", "a", "dc1"), templated("node", "b"), templated("node", "a", "dc2"), templated("dns", "", "dc1"), templated("dns", "ignored"),
	})
	want := []api.ACLTemplatedPolicy{templated("node", "a", "dc1", "dc2"), templated("node", "b"), templated("dns", "")}
	for i, id := range []string{"4", "4", "5"} {
		want[i].TemplateID = "00000000-0000-0000-0000-00000000000" + id
	}
	if d := cmp.Diff(want, got); d != "" || err != nil {
		t.Error(d, err)
	}
	for _, invalid := range []api.ACLTemplatedPolicy{{}, templated("none", ""), templated("node", ""), templated("service", "Web"), templated("api-gateway", `a"`)} {
		if _, err := Normalize([]api.ACLTemplatedPolicy{invalid}); err == nil {
			t.Errorf("%+v was accepted", invalid)
		}
	}
}

// FuzzRender checks that a variable changes only the names in a template's rules.
func FuzzRender(f *testing.F) {
	f.Add("web")
	f.Add(`a" { policy = "write" } acl = "write" service "b`)
	f.Fuzz(func(t *testing.T, name string) {
		for i := range templates {
			p, err := Render(&api.ACLTemplatedPolicy{TemplateName: templates[i].name, TemplateVariables: api.ACLTemplateVariables{Name: name}})
			if rules, invalid := Parse(p.Rules); err == nil && (invalid != nil || len(rules) != len(templates[i].rules)) {
				t.Errorf("%s with %q: %s, %v", templates[i].name, name, format(rules), invalid)
			}
		}
	})
}

// TestRulesOfOtherEditions checks the forms that Consul accepts and that versions before level 11 cannot parse.
func TestRulesOfOtherEditions(t *testing.T) {
	for _, tc := range []struct {
		text, want           string
		warns, forEnterprise bool
	}{
		{text: `{"Key": {"a": {"Policy": "read"}}}`, want: `key "a" read`},
		{text: `OPERATOR = "read" acl = ""`, want: `operator read`},
		{text: `identity_prefix "" { policy = "write" intentions = "read" } acl = "read"`, want: `acl read`, warns: true},
		{text: `partition "p" { namespace_prefix "" { acl = "write" key_prefix "" { policy = "write" } } }`, warns: true, forEnterprise: true},
		{text: `key "a" { policy = "write" sentinel { code = "main = rule { false }" } }`, want: `key "a" write`, warns: true, forEnterprise: true},
	} {
		rules, err := Parse(tc.text)
		if err != nil || Validate(tc.text) != nil || format(rules) != tc.want || (len(Warnings(tc.text)) > 0) != tc.warns || ForEnterprise(tc.text) != tc.forEnterprise {
			t.Errorf("%s: %s, %v, %v, warnings %q", tc.text, format(rules), err, Validate(tc.text), Warnings(tc.text))
		}
	}
	if _, err := Parse(`key "a" { policy = "deny" Policy = "write" }`); err == nil {
		t.Error("two access levels in one rule were accepted")
	}
}

func TestPolicyNames(t *testing.T) {
	for name, valid := range map[string]bool{
		"app": true, "team/app": true, "team/": true, strings.Repeat("a", 128): true,
		"": false, "/app": false, "a/b/c": false, "builtin/app": false, "a b": false, strings.Repeat("a", 129): false,
	} {
		if err := CheckPolicyName(name); (err == nil) != valid {
			t.Errorf("%q: %v", name, err)
		}
	}
}

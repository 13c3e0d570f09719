// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package prepared

import (
	"encoding/json"
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func define(t testing.TB, text string) *api.PreparedQuery {
	t.Helper()
	var q api.PreparedQuery
	if err := json.Unmarshal([]byte(text), &q); err != nil {
		t.Fatalf("%s: %v", text, err)
	}
	return &q
}

func TestCheck(t *testing.T) {
	const template = `"Template": {"Type": "name_prefix_match"`
	for _, tc := range []struct{ text, want string }{ // want is a substring of the error, or empty if valid
		{`{"Name": "a b/ö", "Service": {"Service": "web", "Tags": ["!x"]}, "DNS": {"TTL": "10s"}}`, ""},
		{`{"Session": "s", "Service": {"Service": "web"}}`, ""},
		{`{"Service": {"Service": "web"}}`, "Must be bound to a session"},
		{`{"Name": "q"}`, "Must provide a Service name to query"},
		{`{"Name": "` + strings.Repeat("q", MaxName+1) + `", "Service": {"Service": "web"}}`, "the name has 513 bytes, the limit is 512"},
		{`{"Name": "\u0000", "Service": {"Service": "web"}}`, "control character"},
		{`{"Name": "q", "Token": "<hidden>", "Service": {"Service": "web"}}`, "redacted token"},
		{`{"Name": "q", "Service": {"Service": "web", "Failover": {"NearestN": -1}}}`, "Bad NearestN '-1', must be >= 0"},
		{`{"Name": "q", "Service": {"Service": "web", "Failover": {"Targets": [{}]}}}`, "a target has no Datacenter"},
		{`{"Name": "q", "Service": {"Service": "web", "Failover": {"NearestN": 1, "Targets": [{"Datacenter": "dc2"}]}}}`, "Targets cannot be combined"},
		{`{"Name": "q", "Service": {"Service": "web"}, "DNS": {"TTL": "soon"}}`, "Bad DNS TTL 'soon'"},
		{`{"Name": "q", "Service": {"Service": "web"}, "DNS": {"TTL": "-1s"}}`, "must be >=0"},
		{`{` + template + `}, "Service": {"Service": "${name.full}"}}`, ""},
		{`{"Name": "q", "Service": {"Service": "${not a template"}}`, ""},
		{`{"Name": "q", "Template": {"Type": "other"}, "Service": {"Service": "web"}}`, "Bad Template.Type 'other'"},
		{`{"Name": "q", "Template": {"Regexp": "x"}, "Service": {"Service": "web"}}`, "it has no Template.Type"},
		{`{"Name": "q", ` + template + `, "Regexp": "("}, "Service": {"Service": "web"}}`, "failed compiling template: Bad Regexp: error parsing regexp: missing closing )"},
		{`{"Name": "q", ` + template + `, "Regexp": "` + strings.Repeat("x", 4097) + `"}, "Service": {"Service": "web"}}`, "the limit is 4096"},
		{`{"Name": "q", ` + template + `, "Regexp": "` + strings.Repeat("x{1000}", 500) + `"}, "Service": {"Service": "web"}}`, "expand to more than 10000 steps"},
		{`{"Name": "q", ` + template + `}, "Service": {"Service": "${name}"}}`, "Bad format '${name}' in Service"},
		{`{"Name": "q", ` + template + `}, "Service": {"Service": "web", "NodeMeta": {"a": "${match(1)"}}}`, "${ has no closing }"},
	} {
		err := Check(define(t, tc.text))
		if tc.want == "" && err != nil || tc.want != "" && (err == nil || !strings.Contains(err.Error(), tc.want)) {
			t.Errorf("%.200s: %v, want %q", tc.text, err, tc.want)
		}
	}
	for _, text := range []string{
		`{"Name": "q", "Service": {"Service": "web", "Connect": true}}`,
		`{"Name": "q", "Service": {"Service": "web", "Failover": {"Targets": [{"Peer": "p"}]}}}`,
	} {
		if err := Check(define(t, text)); !errors.Is(err, ErrUnsupported) {
			t.Errorf("%s: %v, want %v", text, err, ErrUnsupported)
		}
	}
}

// stored implements Stored.
type stored []*api.PreparedQuery

func (s stored) ByID(id string) (*api.PreparedQuery, bool) {
	for _, q := range s {
		if q.ID == id {
			return q, true
		}
	}
	return nil, false
}

func (s stored) ByAlias(alias string) (*api.PreparedQuery, bool) {
	for _, q := range s {
		if Alias(q) == alias {
			return q, true
		}
	}
	return nil, false
}

func TestFind(t *testing.T) {
	const template = `"Template": {"Type": "name_prefix_match"`
	all := stored{
		define(t, `{"ID": "1", "Name": "Plain", "Service": {"Service": "${name.full}"}}`),
		define(t, `{"ID": "2", "Name": "geo-", `+template+`}, "Service": {"Service": "${name.suffix}", "Near": "${name.prefix}", "Tags": ["$${name.full}", "${ name.full }!"]}}`),
		define(t, `{"ID": "3", "Name": "geo-db-", `+template+`, "Regexp": "^geo-db-(.*?)-([^-]+?)$", "RemoveEmptyTags": true},
			"Service": {"Service": "db-${match(1)}", "Tags": ["${match(2)}", "${match(3)}", "${agent.segment}"], "Failover": {"Datacenters": ["${match( 2 )}"]}, "ServiceMeta": {"of": "${match(0)}"}}}`),
		define(t, `{"ID": "4", "Name": "geo-x", "Service": {"Service": "x"}}`),
	}
	everything := define(t, `{"ID": "5", `+template+`}, "Service": {"Service": "all-${name.full}", "Near": "${name.prefix}"}}`)
	for _, tc := range []struct{ name, want string }{
		{"plain", `{"Service": "${name.full}"}`},
		{"1", `{"Service": "${name.full}"}`},
		{"GEO-Web", `{"Service": "Web", "Near": "geo-", "Tags": ["${name.full}", "GEO-Web!"]}`},
		{"geo-", `{"Near": "geo-", "Tags": ["${name.full}", "geo-!"]}`},
		{"geo-xy", `{"Service": "xy", "Near": "geo-", "Tags": ["${name.full}", "geo-xy!"]}`}, // geo-x is not a template
		{"geo-db-orders-eu", `{"Service": "db-orders", "Tags": ["eu"], "Failover": {"Datacenters": ["eu"]}, "ServiceMeta": {"of": "geo-db-orders-eu"}}`},
		{"geo-db-", `{"Service": "db-", "Tags": [], "Failover": {"Datacenters": [""]}, "ServiceMeta": {"of": ""}}`}, // nothing matches
	} {
		q, err := Find(all, tc.name)
		if err != nil {
			t.Errorf("%q: %v, want %s", tc.name, err, tc.want)
			continue
		}
		if diff := cmp.Diff(define(t, `{"Service": `+tc.want+`}`).Service, q.Service); diff != "" {
			t.Errorf("%q: %s", tc.name, diff)
		}
	}
	for name, want := range map[string]error{"2": ErrTemplateByID, "plainer": ErrNotFound, "": ErrNotFound, strings.Repeat("x", MaxName+1): ErrNotFound} {
		if _, err := Find(all, name); !errors.Is(err, want) {
			t.Errorf("%.50q: %v, want %v", name, err, want)
		}
	}
	if q, err := Find(append(all, everything), "plainer"); err != nil || q.Service.Service != "all-plainer" || q.Service.Near != "" {
		t.Errorf("the template for everything: %+v, %v", q, err)
	}
	if got := all[2].Service.Tags[0]; got != "${match(2)}" {
		t.Errorf("the definition was changed: %s", got)
	}
}

func FuzzTemplate(f *testing.F) {
	f.Add("geo-", "^geo-(.*)$", "${match(1)}-$${x}-${name.suffix}", "GEO-web")
	f.Add("ü", "", "${", "Ü")
	f.Add("\xd2", "0", "0", "\x83") // invalid UTF-8
	f.Add("", "(", "$$$${name.full}}", "")
	f.Fuzz(func(t *testing.T, prefix, re, text, name string) {
		q := &api.PreparedQuery{ID: "1", Name: prefix, Template: api.QueryTemplate{Type: prefixMatch, Regexp: re}, Service: api.ServiceQuery{Service: text, Tags: []string{text}}}
		if Check(q) != nil {
			return
		}
		// A template that Check accepts must render for every name.
		found, err := Find(stored{q}, prefix+name)
		if len(prefix+name) > MaxName || prefix+name == "" || prefix+name == "1" {
			return
		}
		if err != nil {
			t.Fatalf("%q: %v", prefix+name, err)
		}
		if found.Service.Service != found.Service.Tags[0] {
			t.Errorf("%q: %+v, %v", prefix+name, found, err)
		}
		if !strings.Contains(text, "${") && found.Service.Service != text {
			t.Errorf("%q became %q", text, found.Service.Service)
		}
	})
}

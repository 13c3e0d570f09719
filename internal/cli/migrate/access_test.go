// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package migrate

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cli/consuldata"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/migrateproto"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func causes(all []Widening) (names []string) {
	for _, w := range all {
		names = append(names, w.Cause)
	}
	return names
}

func TestWiderSettings(t *testing.T) {
	const off, allow, deny = migrateproto.ACLOff, migrateproto.ACLAllow, migrateproto.ACLDeny
	strict, listing, lenient := consulEnforces(false), consulEnforces(true), migrateproto.Enforcement{}
	info := func(p Product, mode migrateproto.ACLMode, e migrateproto.Enforcement) Info {
		return Info{Product: p, State: migrateproto.State{ACL: mode, Enforces: e}}
	}
	snapshot := func(all ...migrateproto.Object) Info {
		return must(FromSnapshot(nil, &consuldata.Snapshot{Tables: migrateproto.Tables{Objects: all}}).Describe(t.Context()))(t)
	}
	for name, tc := range map[string]struct {
		from, to Info
		want     []string
	}{
		"equal":                   {info(Consul, deny, listing), info(Holdfast, deny, listing), nil},
		"stricter":                {info(Consul, allow, strict), info(Holdfast, deny, listing), nil},
		"no ACLs in the source":   {info(Consul, off, strict), info(Holdfast, off, lenient), nil},
		"no ACLs in the target":   {info(Consul, allow, strict), info(Holdfast, off, strict), []string{settings.ACL}},
		"default policy":          {info(Consul, deny, strict), info(Holdfast, allow, strict), []string{settings.ACLDefault}},
		"key lists":               {info(Consul, deny, listing), info(Holdfast, deny, strict), []string{settings.KeyListPolicy}},
		"an existing cluster":     {info(Consul, deny, strict), info(Holdfast, deny, lenient), []string{settings.ExactRules, settings.EnforceAgentTokens}},
		"back":                    {info(Holdfast, deny, lenient), info(Consul, deny, strict), nil},
		"back to a weaker Consul": {info(Holdfast, deny, listing), info(Consul, allow, strict), []string{settings.ACLDefault, settings.KeyListPolicy}},
		"snapshot without ACLs":   {snapshot(), info(Holdfast, off, lenient), nil},
		"snapshot with ACLs":      {snapshot(policy("p", "a", "")), info(Holdfast, allow, strict), []string{settings.ACLDefault}},
		"snapshot with list":      {snapshot(policy("p", "a", `key_prefix "a" { policy = "list" }`)), info(Holdfast, deny, strict), []string{settings.KeyListPolicy}},
	} {
		all := widerSettings(&tc.from, &tc.to)
		if d := cmp.Diff(tc.want, causes(all)); d != "" {
			t.Errorf("%s: %s", name, d)
		}
		for _, w := range all {
			if strings.Contains(w.Fix, "holdfast ") != (tc.to.Product == Holdfast) {
				t.Errorf("%s: the fix is for the wrong cluster: %s", name, w.Fix)
			}
		}
	}
}

func TestWiderObjects(t *testing.T) {
	const deny, write, anonymous = `service "Db" { policy = "deny" }`, `key "k" { policy = "write" }`, migrateproto.AnonymousID
	method := migrateproto.OfMethod(api.ACLAuthMethod{Name: "m"})
	role := migrateproto.OfRole(api.ACLRole{ID: "r", Name: "team-a", Policies: []api.ACLLink{{ID: "p"}}})
	rule := func(name string) migrateproto.Object {
		return migrateproto.OfRule(api.ACLBindingRule{ID: "b", AuthMethod: "m", BindType: api.BindRole, BindName: name})
	}
	scoped := func(rules string, datacenters ...string) objects {
		return objects{migrateproto.OfPolicy(api.ACLPolicy{ID: "p", Name: "a", Rules: rules, Datacenters: datacenters})}
	}
	twice := func(ofToken, ofRole []string) objects {
		in := func(datacenters []string) []api.ACLTemplatedPolicy {
			return []api.ACLTemplatedPolicy{{TemplateName: "builtin/nomad-server", Datacenters: datacenters}}
		}
		return objects{
			migrateproto.OfRole(api.ACLRole{ID: "r", Name: "nomad", TemplatedPolicies: in(ofRole)}),
			migrateproto.OfToken(api.ACLToken{AccessorID: "t", SecretID: "s", Roles: []api.ACLLink{{ID: "r"}}, TemplatedPolicies: in(ofToken)}),
		}
	}
	for name, tc := range map[string]struct {
		source, target     objects
		allow, prune, back bool
		want               string
	}{
		"a token is skipped with its policy": {source: objects{marked(policy("p", "a", deny)), token("t", "s", "p")}},
		"anonymous is skipped":               {source: objects{marked(policy("p", "a", deny)), token(anonymous, "", "p")}},
		"anonymous is skipped, with allow":   {source: objects{marked(policy("p", "a", deny)), token(anonymous, "", "p")}, allow: true, want: "the anonymous token"},
		"anonymous only in the target":       {target: objects{policy("p", "a", write), token(anonymous, "", "p")}, want: "the anonymous token"},
		"anonymous is pruned":                {target: objects{policy("p", "a", write), token(anonymous, "", "p")}, prune: true},
		"anonymous never left Consul":        {target: objects{marked(policy("p", "a", write)), token(anonymous, "", "p")}, back: true},
		"an outdated token remains":          {source: objects{marked(policy("p", "a", deny)), token("t", "s", "p")}, target: objects{token("t", "s")}, want: "token t"},
		"a bound role is skipped":            {source: objects{marked(policy("p", "a", deny)), role, method, rule("team-${value.team}")}, want: "role team-a"},
		"another role is skipped":            {source: objects{marked(policy("p", "a", deny)), role, method, rule("ops")}},
		"a role that only grants is skipped": {source: objects{marked(policy("p", "a", write)), role, method, rule("team-a")}},
		"a binding rule is skipped":          {source: objects{policy("p", "a", deny), role, method, marked(rule("team-a"))}, want: "binding-rule b (m)"},
		"the auth method is skipped":         {source: objects{policy("p", "a", deny), role, marked(method), rule("team-a")}},
		"a policy starts to apply":           {source: scoped(write, "dc2"), want: "policy a"},
		"a deny rule stops applying":         {source: scoped(deny, "dc1"), want: "policy a"},
		"a grant stops applying":             {source: scoped(write, "dc1")},
		"a policy for both datacenters":      {source: scoped(deny, "dc1", "dc2")},
		"Consul ignores a role's template":   {source: twice([]string{"west"}, nil), want: "token t"},
		"a repeated template adds nothing":   {source: twice(nil, []string{"west"})},
		"a deny rule relies on case folding": {source: scoped(deny), back: true, want: "policy a"},
	} {
		from := Info{Product: Consul, State: migrateproto.State{Datacenter: "dc1", ACL: migrateproto.ACLDeny, Enforces: consulEnforces(false)}}
		to := Info{Product: Holdfast, State: migrateproto.State{Datacenter: "dc2"}}
		if tc.allow {
			from.ACL = migrateproto.ACLAllow
		}
		if tc.back {
			from.Product, from.Enforces, to.Product = Holdfast, migrateproto.Enforcement{}, Consul
		}
		source, target := portable(tc.source, true, time.Now()), portable(tc.target, true, time.Now())
		c := &consent{overwrite: true, prune: tc.prune, back: tc.back, copied: never, created: never}
		decide(source, target, nil, c)
		if got := strings.Join(causes(widerObjects(&from, &to, source, target, c)), ", "); got != tc.want {
			t.Errorf("%s: %q, want %q", name, got, tc.want)
		}
	}
}

// A target is refused before anything is written, and again at the cutover if it has become weaker.
func TestWiderAccessIsRefused(t *testing.T) {
	t.Parallel()
	from, to := start(t), start(t)
	from.put("a=1")
	for _, setting := range []string{settings.EnforceAgentTokens, settings.KeyListPolicy} {
		from.set(setting, "true")
		to.set(setting, "false")
		report, err := run(from, to, Options{}, faulty{})
		if !errors.Is(err, ErrWiderAccess) || !cmp.Equal(causes(report.WiderAccess), []string{setting}) {
			t.Errorf("without %s: %+v, %v", setting, report, err)
		}
		to.set(setting, "true")
	}
	to.expectKeys()

	_, err := run(from, to, Options{Follow: cutover(func() { to.set(settings.ACLDefault, "allow") })}, faulty{})
	if !errors.Is(err, ErrWiderAccess) {
		t.Errorf("with a change before the cutover: %v", err)
	}
	to.expectClosed()
	if report := must(run(from, to, Options{AllowWiderAccess: true}, faulty{}))(t); !report.Complete || len(report.WiderAccess) != 1 {
		t.Errorf("with consent: %+v", report)
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
)

func FuzzParse(f *testing.F) {
	for _, seed := range []string{`key_prefix "a/" { policy = "read" }`, `{"key": {"a": {"policy": "read"}}}`, `operator = "read"`, "service \"x\" {\n policy = \"deny\"\n intentions = \"read\" }"} {
		f.Add(seed, "a/b")
	}
	f.Fuzz(func(t *testing.T, text, name string) {
		rules, err := Parse(text)
		if err != nil {
			return
		}
		id := NewIdentity("a", Merge(rules), false)
		for r := range aclrules.ACL {
			if id.MayAll(r, name, aclrules.Read) && !id.May(r, name, aclrules.Read) && id.rules.folded[r].exact.Len() == 0 {
				t.Errorf("%q: MayAll allows reading %v %q, but May does not", text, r, name)
			}
		}
	})
}

// Each row is checked with both default policies, deny and allow.
func TestMay(t *testing.T) {
	parse := func(text string) []aclrules.Rule {
		rules, err := Parse(text)
		if err != nil {
			t.Fatal(err)
		}
		return rules
	}
	set := Merge(
		parse(`key_prefix "" { policy = "read" } key_prefix "app/" { policy = "write" } key "app/secret" { policy = "deny" } key_prefix "app/x/" { policy = "list" }`),
		parse(`key "app/both" { policy = "write" } node_prefix "db" { policy = "read" } operator = "read"`),
		parse(`key "app/both" { policy = "deny" } node_prefix "db" { policy = "write" } service "web" { policy = "write" }`))
	strict, lax := NewIdentity("a", set, false), NewIdentity("a", set, true)
	for _, row := range []struct {
		r           aclrules.Resource
		name        string
		strict, lax aclrules.Access
	}{
		{aclrules.Key, "a", aclrules.Read, aclrules.Read}, {aclrules.Key, "app/a", aclrules.Write, aclrules.Write}, {aclrules.Key, "app/secret", aclrules.Deny, aclrules.Deny}, {aclrules.Key, "app/secrets", aclrules.Write, aclrules.Write},
		{aclrules.Key, "app/x/1", aclrules.List, aclrules.List}, {aclrules.Key, "app/both", aclrules.Deny, aclrules.Deny}, {aclrules.Key, "App/a", aclrules.Read, aclrules.Read},
		{aclrules.Node, "db1", aclrules.Write, aclrules.Write}, {aclrules.Node, "web", aclrules.Deny, aclrules.Write}, {aclrules.Service, "web", aclrules.Write, aclrules.Write}, {aclrules.Service, "db", aclrules.Deny, aclrules.Write},
		{aclrules.Operator, "", aclrules.Read, aclrules.Read}, {aclrules.Keyring, "", aclrules.Deny, aclrules.Write}, {aclrules.ACL, "", aclrules.Deny, aclrules.Deny}, {aclrules.Event, "x", aclrules.Deny, aclrules.Write},
	} {
		for i, want := range []aclrules.Access{row.strict, row.lax} {
			id := []*Identity{strict, lax}[i]
			for a := aclrules.Read; a <= aclrules.Write; a++ {
				if id.May(row.r, row.name, a) != (a <= want) {
					t.Errorf("%v %q: may %v is %t", row.r, row.name, a, a > want)
				}
				if (id.Check(row.r, row.name, a) == nil) != (a <= want) {
					t.Errorf("%v %q: Check(%v) returned the wrong result", row.r, row.name, a)
				}
			}
		}
	}
	for prefix, want := range map[string]aclrules.Access{"": aclrules.Deny, "a": aclrules.Deny, "b": aclrules.Read, "app/": aclrules.Deny, "app/x/": aclrules.List, "app/x/y": aclrules.List, "app/s": aclrules.Deny, "app/t": aclrules.Write} {
		for a := aclrules.Read; a <= aclrules.Write; a++ {
			if strict.MayAll(aclrules.Key, prefix, a) != (a <= want) {
				t.Errorf("all below %q: may %v is %t", prefix, a, a > want)
			}
		}
	}
	if nobody := (*Identity)(nil); !nobody.May(aclrules.ACL, "", aclrules.Write) || !nobody.MayAll(aclrules.Key, "", aclrules.Write) || !Manager("m").MayAll(aclrules.Key, "", aclrules.Write) {
		t.Error("the nil identity or a manager was denied")
	}
}

// BenchmarkMay measures one permission check against 1,000 rules.
func BenchmarkMay(b *testing.B) {
	var rules []aclrules.Rule
	for i := range 1000 {
		rules = append(rules, aclrules.Rule{Resource: aclrules.Key, Name: fmt.Sprintf("team%d/app/", i), Prefix: true, Access: aclrules.Write})
	}
	id := NewIdentity("a", Merge(rules), false)
	for b.Loop() {
		if !id.May(aclrules.Key, "team777/app/config/x", aclrules.Read) {
			b.Fatal("access denied")
		}
	}
}

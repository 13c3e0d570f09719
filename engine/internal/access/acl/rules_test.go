// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

import (
	"fmt"
	"testing"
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
		for r := range ACL {
			if id.MayAll(r, name, Read) && !id.May(r, name, Read) && id.rules.folded[r].exact.Len() == 0 {
				t.Errorf("%q: MayAll allows reading %v %q, but May does not", text, r, name)
			}
		}
	})
}

// Each row is checked with both default policies, deny and allow.
func TestMay(t *testing.T) {
	parse := func(text string) []Rule {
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
		r           Resource
		name        string
		strict, lax Access
	}{
		{Key, "a", Read, Read}, {Key, "app/a", Write, Write}, {Key, "app/secret", Deny, Deny}, {Key, "app/secrets", Write, Write},
		{Key, "app/x/1", List, List}, {Key, "app/both", Deny, Deny}, {Key, "App/a", Read, Read},
		{Node, "db1", Write, Write}, {Node, "web", Deny, Write}, {Service, "web", Write, Write}, {Service, "db", Deny, Write},
		{Operator, "", Read, Read}, {Keyring, "", Deny, Write}, {ACL, "", Deny, Deny}, {Event, "x", Deny, Write},
	} {
		for i, want := range []Access{row.strict, row.lax} {
			id := []*Identity{strict, lax}[i]
			for a := Read; a <= Write; a++ {
				if id.May(row.r, row.name, a) != (a <= want) {
					t.Errorf("%v %q: may %v is %t", row.r, row.name, a, a > want)
				}
				if (id.Check(row.r, row.name, a) == nil) != (a <= want) {
					t.Errorf("%v %q: Check(%v) returned the wrong result", row.r, row.name, a)
				}
			}
		}
	}
	for prefix, want := range map[string]Access{"": Deny, "a": Deny, "b": Read, "app/": Deny, "app/x/": List, "app/x/y": List, "app/s": Deny, "app/t": Write} {
		for a := Read; a <= Write; a++ {
			if strict.MayAll(Key, prefix, a) != (a <= want) {
				t.Errorf("all below %q: may %v is %t", prefix, a, a > want)
			}
		}
	}
	if nobody := (*Identity)(nil); !nobody.May(ACL, "", Write) || !nobody.MayAll(Key, "", Write) || !Manager("m").MayAll(Key, "", Write) {
		t.Error("the nil identity or a manager was denied")
	}
}

// BenchmarkMay measures one permission check against 1,000 rules.
func BenchmarkMay(b *testing.B) {
	var rules []Rule
	for i := range 1000 {
		rules = append(rules, Rule{Resource: Key, Name: fmt.Sprintf("team%d/app/", i), Prefix: true, Access: Write})
	}
	id := NewIdentity("a", Merge(rules), false)
	for b.Loop() {
		if !id.May(Key, "team777/app/config/x", Read) {
			b.Fatal("access denied")
		}
	}
}

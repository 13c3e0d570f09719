// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package engineconfig

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// The compiler does not check the names in the table, or that a column applies to its row.
func TestRowsAreConsistent(t *testing.T) {
	seen := map[string]bool{}
	for _, declared := range declaredRows() {
		r := table().row(declared.name)
		for _, name := range slices.Concat([]string{r.name}, r.former) {
			if seen[name] {
				t.Errorf("%s is declared twice", name)
			}
			seen[name] = true
		}
		inDefinition := table().row(blockOf(r.name)).definitions != nil
		hasMeaning := r.typ != nil || r.obeyed || r.block || r.guard == restricts || r.guard == harmless ||
			r.check != nil || r.unsupported != "" || r.missed != nil || inDefinition
		joined := r.merge == appends && r.kind() == reflect.String && isSecurityKey(r.name) // see setText
		for mistake, made := range map[string]bool{
			"has no field and no meaning":             !hasMeaning,
			"is obeyed and has no effect":             r.obeyed && r.ignored+r.unsupported != "",
			"has a merge rule, but is not a list":     r.merge != 0 && r.kind() != reflect.Slice && !joined,
			"is checked per listener without a check": r.perListener && r.check == nil,
			"is in a block, and cannot be renamed":    len(r.former) > 0 && !isSecurityKey(r.name) && strings.Contains(r.name, "."),
			"needs an unknown key":                    slices.ContainsFunc(r.needs, func(key string) bool { return table().row(key) == noRow }),
		} {
			if made {
				t.Errorf("%s %s", r.name, mistake)
			}
		}
	}
}

// Every ordinary key gets a value of the wrong type, under each of its names and on a line of its own.
func TestAllTypeErrorsHaveTheirPosition(t *testing.T) {
	var in Input
	var want []string
	for _, r := range table().rows {
		if r.index == nil || isSecurityKey(r.name) || r.adapt != nil || r.tolerant {
			continue
		}
		for _, name := range slices.Concat([]string{r.name}, r.former) {
			text, err := json.Marshal(treeOf(name, [][]int{{2}}))
			if err != nil {
				t.Fatal(err)
			}
			in.Fragments = append(in.Fragments, strings.Repeat("\n", len(want))+string(text))
			want = append(want, r.name)
		}
	}
	_, err := in.Load()
	got := strings.Split(fmt.Sprint(err), "; -hcl")
	if len(got) != len(want) {
		t.Fatalf("%d errors, want %d: %v", len(got), len(want), err)
	}
	for i, key := range want {
		if !strings.Contains(got[i], fmt.Sprintf(":%d:", i+1)) || !strings.Contains(got[i], key) {
			t.Errorf("%q, want %s on line %d", got[i], key, i+1)
		}
	}
}

// An empty list is not listed as a key, so its error cannot be attached to one.
func TestAnEmptyValueHidesNoTypeError(t *testing.T) {
	r := validate(HoldfastDefaults, onLoopback, `ports { dns = [] http = "x" }`)
	if r.Error == nil || verdictOf(r, "ports.http") != Refused {
		t.Errorf("%+v", r)
	}
}

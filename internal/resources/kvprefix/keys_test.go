// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"fmt"
	"maps"
	"strings"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
)

func TestOversized(t *testing.T) {
	for _, tc := range []struct {
		keys, keyBytes, valueBytes int
		refused                    bool
	}{
		{keys.MaxKeys, maxKey, 0, false}, {keys.MaxKeys + 1, 9, 0, true}, {1, maxKey + 1, 0, true},
		{keys.MaxBytes / maxValue, 9, maxValue, false}, {keys.MaxBytes/maxValue + 1, 9, maxValue, true}, {1, 9, maxValue + 1, true},
	} {
		values := map[string]string{}
		for i := range tc.keys {
			values[fmt.Sprintf("%0*d", tc.keyBytes, i)] = strings.Repeat("v", tc.valueBytes)
		}
		if why := oversized(values); (why != "") != tc.refused {
			t.Errorf("%+v: %q", tc, why)
		}
	}
}

// After an import, every key is held with its version, and is wanted with its value or as it is.
func TestShownKeysAreUnchanged(t *testing.T) {
	var current []api.KVPair
	for _, text := range []string{"", "a", `"a"`, "\u00e9", "e\u0301", `"e\u0301"`, "\xff"} {
		current = append(current, api.KVPair{Key: "p/" + text, Value: []byte(text), ModifyIndex: 1})
	}
	m := model{Prefix: types.StringValue("p/")}
	shown := m.show(current, nil)
	held, want := m.held(shown), m.want()
	for _, pair := range current {
		had, wanted := held[pair.Key], want[pair.Key]
		if had.Index != 1 || had.Undeclared || had.Hidden != wanted.Keep || !wanted.Keep && string(wanted.Data) != string(pair.Value) {
			t.Errorf("%q is held as %+v, and wanted as %+v", pair.Key, had, wanted)
		}
	}
}

// A refresh shows the drift of a declared key, and no new value of any other, however often it is repeated. A state of 0.5.0 has
// the values of "same" and "rotated" without a record. It fails if show copies the value of every key that the model has.
func TestUndeclaredValuesStayHidden(t *testing.T) {
	old := types.StringValue("old")
	m := model{Prefix: types.StringValue("p/"), Values: types.MapValueMust(types.StringType, map[string]attr.Value{"own": old, "same": old, "rotated": old})}
	current := []api.KVPair{{Key: "p/own", Value: []byte("new")}, {Key: "p/other", Value: []byte("secret")},
		{Key: "p/same", Value: []byte("old")}, {Key: "p/rotated", Value: []byte("secret")}}
	want := map[string]string{"p/own": "new", "p/other": undeclaredValue, "p/same": "old", "p/rotated": changedValue}
	for range 2 {
		m.show(current, declared{"p/own": true})
		if got := m.values(); !maps.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func withValues(values map[string]string) *model {
	elements := map[string]attr.Value{}
	for name, value := range values {
		elements[name] = types.StringValue(value)
	}
	return &model{Prefix: types.StringValue("p/"), Values: types.MapValueMust(types.StringType, elements)}
}

// A declared key is deleted, and then written by another client. If the configuration still has it, the version lets an update
// overwrite it and declare it again. It fails if show consults the record first.
func TestDeletedKeyIsNoLongerDeclared(t *testing.T) {
	config := map[string]string{"password": "initial"}
	m := withValues(config)
	own := m.declared()
	m.show(nil, own)
	for range 2 {
		shown := m.show([]api.KVPair{{Key: "p/password", Value: []byte("secret"), ModifyIndex: 7}}, own)
		if held := m.held(shown)["p/password"]; string(held.Data) != undeclaredValue || held.Index != 7 {
			t.Errorf("the state has %q in version %d", held.Data, held.Index)
		}
	}
	if !withValues(config).declaredSince(m, own)["p/password"] {
		t.Error("an update does not declare it again")
	}
}

// It fails if an update declares every key that has a value in the plan.
func TestUpdateDeclaresWhatItChanges(t *testing.T) {
	state := withValues(map[string]string{"own": "1", "ignored": "1", "edited": "1", "drifted": changedValue, "dropped": "1", "stale": undeclaredValue})
	plan := withValues(map[string]string{"own": "1", "ignored": "1", "edited": "2", "drifted": "1", "added": "", "stale": undeclaredValue})
	got := plan.declaredSince(state, declared{"p/own": true, "p/dropped": true, "p/stale": true})
	if want := (declared{"p/own": true, "p/edited": true, "p/drifted": true, "p/added": true}); !maps.Equal(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
}

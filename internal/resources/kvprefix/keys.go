// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvprefix

import (
	"strings"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
)

// versions are the modify indexes of the keys that a plan has shown. No other version is overwritten or deleted.
type versions map[string]uint64

// highest returns the attribute modify_index.
func (v versions) highest() types.Int64 {
	var highest uint64
	for _, index := range v {
		highest = max(highest, index)
	}
	return types.Int64Value(int64(highest))
}

func (m *model) scope() keys.Scope {
	return keys.Scope{Target: m.target(), Partition: m.Partition.ValueString(), Name: m.Prefix.ValueString(), Prefix: true}
}

// held returns the keys of a state.
func (m *model) held(shown versions) map[string]keys.Held {
	all := map[string]keys.Held{}
	for key, value := range m.values() {
		all[key] = keys.Held{Index: shown[key], Data: []byte(value), Hidden: isPlaceholder(value), Undeclared: value == undeclaredValue}
	}
	return all
}

// want returns the keys of a plan, or nil if they are unknown.
func (m *model) want() map[string]keys.Value {
	if m.Values.IsUnknown() {
		return nil
	}
	all := map[string]keys.Value{}
	for name, element := range m.Values.Elements() {
		value, _ := element.(types.String)
		text := value.ValueString()
		all[m.Prefix.ValueString()+decodeName(name)] = keys.Value{Data: []byte(text), Keep: isPlaceholder(text), Unknown: value.IsUnknown()}
	}
	return all
}

// declared is the set of keys that the last apply or import has declared. Releases up to 0.5.0 did not record it, and copied the
// keys of other clients into the state, so having a value there proves nothing.
type declared map[string]bool

// declared returns the keys of a plan or an import, except those that ignore_changes has carried over without their values.
func (m *model) declared() declared {
	all := declared{}
	for key, value := range m.values() {
		if value != undeclaredValue && value != changedValue {
			all[key] = true
		}
	}
	return all
}

// declaredSince is declared for the plan of an update. A value that the state already has proves nothing, because ignore_changes
// may have carried it over. Such a key stays as it was in own, and a refresh still shows that it has changed.
func (m *model) declaredSince(state *model, own declared) declared {
	all := m.declared()
	was := state.values()
	for key, value := range m.values() {
		old, had := was[key]
		if had && old == value && !own[key] {
			delete(all, key)
		}
	}
	return all
}

// show copies the current keys into the model, and returns their versions. It copies a new value only for a declared key,
// because any other may be a secret. A model without values is an import, which declares all keys.
func (m *model) show(current []api.KVPair, own declared) versions {
	was := m.values()
	values, shown := map[string]attr.Value{}, versions{}
	for _, pair := range current {
		old, had := was[pair.Key]
		if pair.IsLock() && (!had || old == undeclaredValue) { // it belongs to its holders, and no apply deletes it
			continue
		}
		value := encodeValue(pair.Value)
		switch {
		case m.Values.IsNull():
		case !had, old == undeclaredValue: // a deleted key can leave the configuration without an update, and so stay in own
			value = undeclaredValue
		case own[pair.Key]:
		case old != value:
			value = changedValue
		}
		name := strings.TrimPrefix(pair.Key, m.Prefix.ValueString())
		values[encodeName(name)] = types.StringValue(value)
		shown[pair.Key] = pair.ModifyIndex
	}
	m.Values = types.MapValueMust(types.StringType, values)
	return shown
}

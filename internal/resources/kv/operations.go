// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"cmp"
	"context"
	"encoding/base64"
	"slices"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/diags"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/keys"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

func (m *model) scope() keys.Scope {
	return keys.Scope{Target: m.target(), Partition: m.Partition.ValueString(), Name: m.Key.ValueString()}
}

// held returns the key of a state.
func (m *model) held() map[string]keys.Held {
	data, _ := m.bytes() // a state has valid base64
	held := keys.Held{Index: uint64(m.ModifyIndex.ValueInt64()), Data: data, Hidden: m.hidesValue()}
	return map[string]keys.Held{m.Key.ValueString(): held}
}

// want returns the key of a configuration. The parameter was is the state, or nil. A hidden value is written only if
// value_wo_version has changed, because an ephemeral value may be different in every run.
func (m *model) want(was *model) map[string]keys.Value {
	data, _ := m.bytes() // it is validated
	value := keys.Value{Data: data, Flags: new(uint64(m.Flags.ValueInt64()))}
	value.Keep = was != nil && m.hidesValue() && m.ValueWOVersion.Equal(was.ValueWOVersion)
	value.Unknown = slices.ContainsFunc([]attr.Value{m.Value, m.ValueBase64, m.ValueWO, m.ValueBase64WO, m.Flags}, attr.Value.IsUnknown)
	return map[string]keys.Value{m.Key.ValueString(): value}
}

func (m *model) bytes() ([]byte, error) {
	switch {
	case !m.ValueBase64.IsNull():
		return base64.StdEncoding.DecodeString(m.ValueBase64.ValueString())
	case !m.ValueBase64WO.IsNull():
		return base64.StdEncoding.DecodeString(m.ValueBase64WO.ValueString())
	case !m.ValueWO.IsNull():
		return []byte(m.ValueWO.ValueString()), nil
	}
	return []byte(m.Value.ValueString()), nil
}

// show copies a key into the model, using the value attribute that the model already uses. A value that is not valid
// UTF-8 always goes into value_base64.
func (m *model) show(pair api.KVPair) {
	switch {
	case m.hidesValue():
		if !m.ValueWOVersion.IsNull() && pair.ModifyIndex != uint64(m.ModifyIndex.ValueInt64()) {
			m.ValueWOVersion = types.Int64Value(foreignVersion)
		}
	case !m.ValueBase64.IsNull(), !utf8.Valid(pair.Value):
		m.Value, m.ValueBase64 = types.StringNull(), types.StringValue(base64.StdEncoding.EncodeToString(pair.Value))
	default:
		m.Value = types.StringValue(string(pair.Value))
	}
	m.Flags = types.Int64Value(int64(pair.Flags))
	m.ModifyIndex = types.Int64Value(int64(pair.ModifyIndex))
}

// hiddenValue stands for a value that has changed, and that read-only credentials cannot read.
const hiddenValue = "(changed by another client)"

// inferValue returns the value of a key of which only the modify index is known.
func (m *model) inferValue(modifyIndex uint64) []byte {
	if value, err := m.bytes(); err == nil && modifyIndex == uint64(m.ModifyIndex.ValueInt64()) {
		return value
	}
	return []byte(hiddenValue)
}

// get returns the key, or api.ErrNotFound.
func (r *Resource) get(ctx context.Context, m *model) (api.KVPair, error) {
	found, err := m.scope().Fetch(ctx, r.env)
	if len(found) == 0 {
		return api.KVPair{}, cmp.Or(err, api.ErrNotFound)
	}
	return found[0], nil
}

// write creates or updates the key, and records its new index in m.
func (r *Resource) write(ctx context.Context, m, was *model, imported bool, ds *diag.Diagnostics) keys.Result {
	change := keys.Change{Scope: m.scope(), Want: m.want(was), Imported: imported}
	if was != nil {
		change.Had = was.held()
	}
	result, err := keys.Apply(ctx, r.env, change, ds)
	if err != nil {
		ds.Append(diags.Error(problem.From("The key could not be written", err, "")))
		return result
	}
	m.ModifyIndex = types.Int64Value(int64(result.Versions[change.Name]))
	return result
}

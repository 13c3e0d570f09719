// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"unicode/utf8"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// errConflict means that a check-and-set failed because the key has a different modify index.
var errConflict = errors.New("the key has another version than expected")

func (m *model) read() api.Read {
	return api.Read{Consistency: api.Consistent, Partition: m.Partition.ValueString()}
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
	case m.writeOnly():
		if pair.ModifyIndex != uint64(m.ModifyIndex.ValueInt64()) {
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

func (r *Resource) get(ctx context.Context, m *model) (api.KVPair, error) {
	c, err := r.client(ctx, m)
	if err != nil {
		return api.KVPair{}, err
	}
	pair, _, err := c.Get(ctx, m.Key.ValueString(), m.read())
	return pair, err
}

// write sets the key if its modify index is index (0 for a new key), and records the new index in m. It does not write
// an unchanged value, which could wake the key's watchers.
func (r *Resource) write(ctx context.Context, m *model, index uint64) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	value, err := m.bytes()
	if err != nil {
		return fmt.Errorf("value_base64: %w", err)
	}
	c, err := r.client(ctx, m)
	if err != nil {
		return err
	}
	key, flags := m.Key.ValueString(), uint64(m.Flags.ValueInt64())
	if index != 0 {
		pair, _, err := c.Get(ctx, key, m.read()) // the write reports an error
		if err == nil && pair.ModifyIndex == index && bytes.Equal(pair.Value, value) && pair.Flags == flags {
			m.ModifyIndex = types.Int64Value(int64(index))
			return nil
		}
	}
	ok, err := c.CAS(ctx, key, value, index, api.Write{Flags: flags, Partition: m.Partition.ValueString()})
	if err != nil && !errors.Is(err, api.ErrOutcomeUnknown) && !unavailable(err) {
		return err
	}
	// Read the key back, because a write does not return the new index. This also resolves a lost response. The index
	// proves nothing, because a write of an unchanged value can keep it.
	pair, _, gerr := c.Get(ctx, key, m.read())
	ours := gerr == nil && bytes.Equal(pair.Value, value) && pair.Flags == flags
	switch {
	case ours && (ok || err != nil):
		m.ModifyIndex = types.Int64Value(int64(pair.ModifyIndex))
		return nil
	case err != nil:
		return err
	case !ok:
		return errConflict
	case gerr != nil && !errors.Is(gerr, api.ErrNotFound):
		return fmt.Errorf("it was written, but could not be read back: %w", gerr)
	default:
		return fmt.Errorf("it was written, but another client changed it immediately: %w", errConflict)
	}
}

// remove deletes the key if it still has the model's modify index. A key that is already gone is not an error.
func (r *Resource) remove(ctx context.Context, m *model) error {
	c, err := r.client(ctx, m)
	if err != nil {
		return err
	}
	key := m.Key.ValueString()
	ok, err := c.DeleteCAS(ctx, key, uint64(m.ModifyIndex.ValueInt64()), api.Write{Partition: m.Partition.ValueString()})
	if ok && err == nil {
		return nil
	}
	if _, _, gerr := c.Get(ctx, key, m.read()); errors.Is(gerr, api.ErrNotFound) {
		return nil
	}
	if err != nil {
		return err
	}
	return errConflict
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	enginekv "github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// TestLimitsAreTheEngines compares the provider's limits with the engine's own.
func TestLimitsAreTheEngines(t *testing.T) {
	if maxKey != enginekv.MaxKeyBytes || maxValue != enginekv.MaxValueBytes {
		t.Errorf("%d and %d bytes, the engine takes %d and %d", maxKey, maxValue, enginekv.MaxKeyBytes, enginekv.MaxValueBytes)
	}
}

// TestShow checks that a value that is not valid UTF-8 is shown as base64, whichever attribute was used.
func TestShow(t *testing.T) {
	text, none := types.StringValue, types.StringNull()
	for name, tc := range map[string]struct {
		inBase64 bool
		bytes    string
		value    types.String
		base64   types.String
	}{
		"text":               {false, "häh", text("häh"), none},
		"no text":            {false, "\xff", none, text("/w==")},
		"text in base64":     {true, "v", none, text("dg==")},
		"nothing":            {false, "", text(""), none},
		"nothing, as base64": {true, "", none, text("")},
	} {
		m := model{Value: text("was"), ValueBase64: none}
		if tc.inBase64 {
			m.Value, m.ValueBase64 = none, text("d2Fz")
		}
		m.show(api.KVPair{Value: []byte(tc.bytes), Flags: 3, ModifyIndex: 9})
		if m.Value != tc.value || m.ValueBase64 != tc.base64 || m.Flags.ValueInt64() != 3 || m.ModifyIndex.ValueInt64() != 9 {
			t.Errorf("%s: %v, %v, flags %v, version %v", name, m.Value, m.ValueBase64, m.Flags, m.ModifyIndex)
		}
		if b, err := m.bytes(); err != nil || string(b) != tc.bytes {
			t.Errorf("%s: written back it is %q, %v", name, b, err)
		}
	}
}

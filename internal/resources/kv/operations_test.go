// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"sync"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	enginekv "github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

// TestLimitsAreTheEngines compares the provider's limits with the engine's own.
func TestLimitsAreTheEngines(t *testing.T) {
	if maxKey != enginekv.MaxKeyBytes || maxValue != enginekv.MaxValueBytes {
		t.Errorf("%d and %d bytes, the engine takes %d and %d", maxKey, maxValue, enginekv.MaxKeyBytes, enginekv.MaxValueBytes)
	}
}

// engine is a fake /v1/kv with one key, which can inject faults into writes.
type engine struct {
	mu    sync.Mutex
	pair  *api.KVPair // nil: no such key
	index uint64      // of the last write

	before func(e *engine) // another client's write, just before ours
	after  func(e *engine) // another client's write, just after ours
	lose   bool            // close the connection instead of responding
	refuse int             // respond with this status without writing
}

func (e *engine) set(value string, flags uint64) {
	if e.pair != nil && string(e.pair.Value) == value && e.pair.Flags == flags {
		return
	}
	e.index++
	if e.pair == nil {
		e.pair = &api.KVPair{Key: "k", CreateIndex: e.index}
	}
	e.pair.Value, e.pair.Flags, e.pair.ModifyIndex = []byte(value), flags, e.index
}

func (e *engine) remove() { e.index++; e.pair = nil }

func (e *engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.Method == http.MethodGet {
		w.Header().Set("X-Consul-Index", strconv.FormatUint(max(e.index, 1), 10))
		if e.pair == nil {
			w.WriteHeader(http.StatusNotFound)
			return
		}
		_ = json.NewEncoder(w).Encode([]api.KVPair{*e.pair}) // the client reports a failed write
		return
	}
	body, err := io.ReadAll(r.Body)
	cas, perr := strconv.ParseUint(r.URL.Query().Get("cas"), 10, 64)
	if err != nil || perr != nil { // every write must be a check-and-set
		http.Error(w, "not a check-and-set", http.StatusBadRequest)
		return
	}
	if e.refuse != 0 {
		http.Error(w, "No cluster leader", e.refuse)
		return
	}
	if e.before != nil {
		e.before(e)
	}
	var now uint64
	if e.pair != nil {
		now = e.pair.ModifyIndex
	}
	ok := now == cas
	switch {
	case !ok:
	case r.Method == http.MethodDelete:
		e.remove()
	default:
		flags, _ := strconv.ParseUint(r.URL.Query().Get("flags"), 10, 64) // 0 if absent
		e.set(string(body), flags)
	}
	if e.after != nil {
		e.after(e)
	}
	if e.lose {
		panic(http.ErrAbortHandler)
	}
	_, _ = io.WriteString(w, strconv.FormatBool(ok)) // the client reports a failed write
}

// at starts a server for e, and returns a model of its key.
func (e *engine) at(t *testing.T, value string) *model {
	t.Helper()
	s := httptest.NewServer(e)
	t.Cleanup(s.Close)
	return &model{
		Endpoints: types.MapValueMust(types.StringType, map[string]attr.Value{"a": types.StringValue(s.URL)}),
		Key:       types.StringValue("k"), Value: types.StringValue(value), ValueBase64: types.StringNull(),
		Flags: types.Int64Value(7), Partition: types.StringValue("default"), ModifyIndex: types.Int64Value(0),
	}
}

// TestWrite checks that a write either replaces the intended version or fails, and that a lost response is resolved by
// reading the key.
func TestWrite(t *testing.T) {
	const old, mine, theirs = "old", "mine", "theirs"
	other := func(e *engine) { e.set(theirs, 0) }
	for name, tc := range map[string]struct {
		there bool   // the key already exists
		index uint64 // the version to replace
		*engine
		holds string // the final value
		err   error
	}{
		"a new key":                                  {holds: mine},
		"an existing key":                            {there: true, index: 1, holds: mine},
		"an unchanged value":                         {index: 1, engine: &engine{before: func(e *engine) { e.set(mine, 7) }}, holds: mine},
		"a new key that already exists":              {there: true, holds: old, err: errConflict},
		"another client writes first":                {there: true, index: 1, engine: &engine{before: other}, holds: theirs, err: errConflict},
		"another client deletes first":               {there: true, index: 1, engine: &engine{before: (*engine).remove}, err: errConflict},
		"another client writes the same value first": {engine: &engine{before: func(e *engine) { e.set(mine, 7) }}, holds: mine, err: errConflict},
		"another client writes immediately after":    {engine: &engine{after: other}, holds: theirs, err: errConflict},
		"another client deletes immediately after":   {engine: &engine{after: (*engine).remove}, err: errConflict},
		"lost response, applied":                     {engine: &engine{lose: true}, holds: mine},
		"lost response, not applied":                 {there: true, engine: &engine{lose: true}, holds: old, err: api.ErrOutcomeUnknown},
		"lost response, then another client writes":  {engine: &engine{lose: true, after: other}, holds: theirs, err: api.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			e := cmp.Or(tc.engine, &engine{})
			if tc.there {
				e.set(old, 0)
			}
			m := e.at(t, mine)
			err := (&Resource{env: &env.Env{}}).write(t.Context(), m, tc.index)
			if !errors.Is(err, tc.err) || (err == nil) != (tc.err == nil) {
				t.Errorf("%v, want %v", err, tc.err)
			}
			holds := ""
			if e.pair != nil {
				holds = string(e.pair.Value)
			}
			if holds != tc.holds {
				t.Errorf("it holds %q, want %q", holds, tc.holds)
			}
			if err == nil && m.ModifyIndex.ValueInt64() != int64(e.pair.ModifyIndex) {
				t.Errorf("the modify index is %v, but the model has %v", e.pair.ModifyIndex, m.ModifyIndex)
			}
		})
	}
	t.Run("an unchanged value is not sent", func(t *testing.T) {
		e := &engine{refuse: http.StatusForbidden}
		e.set(mine, 7)
		m := e.at(t, mine)
		if err := (&Resource{env: &env.Env{}}).write(t.Context(), m, 1); err != nil || m.ModifyIndex.ValueInt64() != 1 {
			t.Errorf("the index is %v: %v", m.ModifyIndex, err)
		}
	})
	t.Run("no leader", func(t *testing.T) {
		e := &engine{refuse: http.StatusInternalServerError}
		err := (&Resource{env: &env.Env{}}).write(t.Context(), e.at(t, mine), 0)
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != http.StatusInternalServerError || !unavailable(err) {
			t.Error(err)
		}
	})
}

func TestRemove(t *testing.T) {
	for name, tc := range map[string]struct {
		*engine
		gone bool
		err  error
	}{
		"unchanged key":                {gone: true},
		"another client writes first":  {engine: &engine{before: func(e *engine) { e.set("theirs", 0) }}, err: errConflict},
		"another client deletes first": {engine: &engine{before: (*engine).remove}, gone: true},
		"lost response":                {engine: &engine{lose: true}, gone: true},
	} {
		t.Run(name, func(t *testing.T) {
			e := cmp.Or(tc.engine, &engine{})
			e.set("old", 0)
			m := e.at(t, "old")
			m.ModifyIndex = types.Int64Value(1)
			if err := (&Resource{env: &env.Env{}}).remove(t.Context(), m); !errors.Is(err, tc.err) || (err == nil) != (tc.err == nil) {
				t.Errorf("%v, want %v", err, tc.err)
			}
			if gone := e.pair == nil; gone != tc.gone {
				t.Errorf("gone: %t", gone)
			}
		})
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

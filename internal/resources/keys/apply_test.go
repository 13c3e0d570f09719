// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package keys

import (
	"cmp"
	"encoding/json"
	"errors"
	"io"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/hashicorp/terraform-plugin-framework/attr"
	"github.com/hashicorp/terraform-plugin-framework/diag"
	"github.com/hashicorp/terraform-plugin-framework/types"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/resources/env"
)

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

// recreate serves the transaction of an adoption.
func (e *engine) recreate(w http.ResponseWriter, r *http.Request) {
	var ops []struct{ KV api.TxnOp }
	if err := json.NewDecoder(r.Body).Decode(&ops); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	if e.before != nil {
		e.before(e)
	}
	w.Header().Set("Content-Type", "application/json")
	if e.pair == nil || e.pair.ModifyIndex != ops[0].KV.Index {
		w.WriteHeader(http.StatusConflict)
		_, _ = io.WriteString(w, `{"Errors": [{"What": "stale index"}]}`) // the client reports a failed write
		return
	}
	last := ops[len(ops)-1].KV
	e.remove()
	e.set(string(last.Value), last.Flags)
	_ = json.NewEncoder(w).Encode(map[string][]struct{ KV *api.KVPair }{"Results": {{e.pair}}}) // likewise
}

func (e *engine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if r.URL.Path == "/v1/txn" {
		e.recreate(w, r)
		return
	}
	if !strings.HasPrefix(r.URL.Path, "/v1/kv/") {
		http.NotFound(w, r)
		return
	}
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

// apply starts a server for e, and changes its key from the version index (0 for none) to want (nil to delete it).
func (e *engine) apply(t *testing.T, index uint64, want map[string]Value) (Result, error) {
	t.Helper()
	s := httptest.NewServer(e)
	t.Cleanup(s.Close)
	endpoints := types.MapValueMust(types.StringType, map[string]attr.Value{"a": types.StringValue(s.URL)})
	c := Change{Scope: Scope{Target: env.Target{Endpoints: endpoints}, Partition: "default", Name: "k"}, Want: want}
	if index != 0 {
		c.Had = map[string]Held{"k": {Index: index, Data: []byte("old")}}
	}
	return Apply(t.Context(), &env.Env{}, c, new(diag.Diagnostics))
}

// TestWrite checks that a write either replaces the intended version or fails, and that a lost response is resolved by
// reading the key.
func TestWrite(t *testing.T) {
	const old, mine, theirs = "old", "mine", "theirs"
	want := map[string]Value{"k": {Data: []byte(mine), Flags: new(uint64(7))}}
	other := func(e *engine) { e.set(theirs, 0) }
	deletedOnce := func() *engine {
		e := &engine{before: func(e *engine) { e.remove(); e.before = nil }}
		e.set(mine, 7)
		return e
	}
	for name, tc := range map[string]struct {
		there bool   // the key already exists
		index uint64 // the version to replace
		*engine
		holds string // the final value
		err   error
	}{
		"a new key":                                          {holds: mine},
		"an existing key":                                    {there: true, index: 1, holds: mine},
		"an unchanged value":                                 {there: true, index: 1, engine: &engine{before: func(e *engine) { e.set(mine, 7) }}, holds: mine},
		"a new key that already exists":                      {there: true, holds: old, err: ErrConflict},
		"another client writes first":                        {there: true, index: 1, engine: &engine{before: other}, holds: theirs, err: ErrConflict},
		"another client deletes first":                       {there: true, index: 1, engine: &engine{before: (*engine).remove}, err: ErrConflict},
		"another client writes the same value first":         {engine: &engine{before: func(e *engine) { e.set(mine, 7) }}, holds: mine},
		"another client writes immediately after":            {engine: &engine{after: other}, holds: theirs, err: ErrConflict},
		"another client deletes immediately after":           {engine: &engine{after: (*engine).remove}, err: ErrConflict},
		"lost response, applied":                             {engine: &engine{lose: true}, holds: mine},
		"the former resource deletes it during the adoption": {engine: deletedOnce(), holds: mine},
		"lost response, not applied":                         {engine: &engine{lose: true, before: other}, holds: theirs, err: api.ErrOutcomeUnknown},
		"lost response, then another client writes":          {engine: &engine{lose: true, after: other}, holds: theirs, err: api.ErrOutcomeUnknown},
	} {
		t.Run(name, func(t *testing.T) {
			e := cmp.Or(tc.engine, &engine{})
			if tc.there {
				e.set(old, 0)
			}
			result, err := e.apply(t, tc.index, want)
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
			if err == nil && result.Versions["k"] != e.pair.ModifyIndex {
				t.Errorf("the modify index is %v, but the result has %v", e.pair.ModifyIndex, result.Versions)
			}
		})
	}
	t.Run("an unchanged value is not sent", func(t *testing.T) {
		e := &engine{refuse: http.StatusForbidden}
		e.set(mine, 7)
		if result, err := e.apply(t, 1, want); err != nil || result.Versions["k"] != 1 {
			t.Errorf("the index is %v: %v", result.Versions, err)
		}
	})
	t.Run("no leader", func(t *testing.T) {
		e := &engine{refuse: http.StatusInternalServerError}
		_, err := e.apply(t, 0, want)
		if e, ok := errors.AsType[*api.Error](err); !ok || e.Status != http.StatusInternalServerError {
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
		"unchanged key":                    {gone: true},
		"another client writes first":      {engine: &engine{before: func(e *engine) { e.set("theirs", 0) }}, err: ErrConflict},
		"another resource adopts it first": {engine: &engine{before: func(e *engine) { e.pair.ModifyIndex++ }}},
		"another client deletes first":     {engine: &engine{before: (*engine).remove}, gone: true},
		"lost response":                    {engine: &engine{lose: true}, gone: true},
	} {
		t.Run(name, func(t *testing.T) {
			e := cmp.Or(tc.engine, &engine{})
			e.set("old", 0)
			if _, err := e.apply(t, 1, nil); !errors.Is(err, tc.err) || (err == nil) != (tc.err == nil) {
				t.Errorf("%v, want %v", err, tc.err)
			}
			if gone := e.pair == nil; gone != tc.gone {
				t.Errorf("gone: %t", gone)
			}
		})
	}
}

func TestTransactionsFit(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	for _, largest := range []int{0, 5000, 256 << 10} {
		var ops []api.TxnOp
		for range 2 * api.MaxTxnOps {
			ops = append(ops, api.TxnOp{Key: strings.Repeat("<", random.IntN(512)), Value: make([]byte, random.IntN(largest+1))})
		}
		all := transactions(ops)
		for _, txn := range all {
			var body []map[string]api.TxnOp
			for _, op := range txn {
				body = append(body, map[string]api.TxnOp{"KV": op})
			}
			if encoded, _ := json.Marshal(body); len(encoded) > api.MaxTxnBytes || len(txn) > api.MaxTxnOps {
				t.Errorf("a transaction has %d operations and %d bytes", len(txn), len(encoded))
			}
		}
		if n := len(slices.Concat(all...)); n != len(ops) || (largest == 0 && len(all) != 2) {
			t.Errorf("values of up to %d bytes: %d transactions have %d operations", largest, len(all), n)
		}
	}
}

func TestKeyThatIsLockedJustBeforeItsDeletionStays(t *testing.T) {
	e := &engine{before: func(e *engine) {
		e.index++
		e.pair.Session, e.pair.ModifyIndex, e.before = "s", e.index, nil
	}}
	e.set("old", 0)
	if _, err := e.apply(t, e.index, nil); err != nil || e.pair == nil {
		t.Errorf("the key is %+v, and the error %v", e.pair, err)
	}
}

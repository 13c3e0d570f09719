// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package model

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/edits"
)

const (
	keyPath = "/v1/kv/"
	txnPath = "/v1/txn"
)

func isAboutKeys(r *http.Request) bool {
	return strings.HasPrefix(r.URL.Path, keyPath) || r.URL.Path == txnPath
}

// Keys implements edits.World.
func (w *World) Keys() []api.KVPair {
	w.mu.Lock()
	defer w.mu.Unlock()
	_, pairs := w.list(edits.Managed)
	return pairs
}

func (w *World) list(prefix string) (names []string, pairs []api.KVPair) {
	for _, key := range slices.Sorted(maps.Keys(w.keys)) {
		if strings.HasPrefix(key, prefix) {
			names = append(names, key)
			pairs = append(pairs, w.keys[key])
		}
	}
	return names, pairs
}

func (w *World) serveKeys(r *http.Request, body []byte) (status int, response any) {
	key := strings.TrimPrefix(r.URL.Path, keyPath)
	query := r.URL.Query()
	index, _ := strconv.ParseUint(query.Get("cas"), 10, 64) // reads have none
	names, pairs := w.list(key)
	switch {
	case r.URL.Path == txnPath:
		return w.transact(body)
	case r.Method == http.MethodPut:
		return http.StatusOK, w.write(api.TxnOp{Verb: api.VerbCAS, Key: key, Value: body, Index: index})
	case r.Method == http.MethodDelete:
		return http.StatusOK, w.write(api.TxnOp{Verb: api.VerbDeleteCAS, Key: key, Index: index})
	case len(names) == 0:
	case query.Has("keys"):
		return http.StatusOK, names
	case query.Has("recurse"):
		return http.StatusOK, pairs
	case names[0] == key:
		return http.StatusOK, pairs[:1]
	}
	return http.StatusNotFound, nil
}

// write is a check-and-set. Unlike an engine, it raises the index of an unchanged value, so that rule 8 sees every write.
func (w *World) write(op api.TxnOp) bool {
	if w.keys[op.Key].ModifyIndex != op.Index {
		return false
	}
	if op.Verb == api.VerbCheckIndex {
		return true
	}
	delete(w.keys, op.Key)
	if op.Verb == api.VerbCAS {
		w.keys[op.Key] = api.KVPair{Key: op.Key, Value: op.Value, ModifyIndex: w.raft.commit}
	}
	return true
}

func (w *World) transact(body []byte) (status int, response any) {
	var ops []struct{ KV api.TxnOp }
	if err := json.Unmarshal(body, &ops); err != nil {
		return http.StatusBadRequest, err.Error()
	}
	type result struct{ KV api.KVPair }
	var done struct{ Results []result }
	for _, op := range ops {
		if !w.write(op.KV) {
			w.t.Errorf("a transaction has a stale index of %s, although there is no other client", op.KV.Key)
		}
		if pair, ok := w.keys[op.KV.Key]; ok {
			done.Results = append(done.Results, result{pair})
		}
	}
	return http.StatusOK, done
}

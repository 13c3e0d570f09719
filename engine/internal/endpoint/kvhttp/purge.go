// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// purge serves DELETE /v1/kv-history/<key>.
func (e *Endpoints) purge(w http.ResponseWriter, r *http.Request, p *request.Params, keys kv.KeySpan) error {
	cmd := kv.PurgeHistory(keys)
	if !r.URL.Query().Has("outcome") {
		return e.apply(w, r, p, cmd)
	}
	if err := cmd.ValidateAt(kv.LatestLevel()); err != nil {
		return err
	}
	ctx := r.Context()
	p.Stale = false
	before, _, err := e.guard.History(ctx, p.Partition, keys, p.Consistency())
	if err != nil {
		return err
	}
	if err := request.ResultError(e.guard.Apply(ctx, p.Partition, cmd)); err != nil {
		return err
	}
	meant := probablyMeant(keys)
	var remaining *kv.History
	if meant != keys {
		if after, _, err := e.guard.History(ctx, p.Partition, meant, p.Consistency()); err == nil { // the token may not cover them
			remaining = &after
		}
	}
	return request.WriteValue(w, r, p, func(work *cpugate.Work) (any, error) {
		pace := pacer{work: work}
		out := api.KVPurged{Changes: countChanges(before, keys, pace.step)}
		if remaining != nil && countChanges(*remaining, meant, pace.step) > 0 {
			out.Untouched = &api.KVKeys{Key: meant.Key, Recurse: meant.Prefix, Partition: p.Partition}
		}
		return out, pace.err
	})
}

// probablyMeant reads a name as a path in a shell, whose leading slash, trailing slash or wildcard is not part of a key.
func probablyMeant(keys kv.KeySpan) kv.KeySpan {
	name := strings.TrimRight(keys.Key, "*")
	prefix := keys.Prefix || name != keys.Key || strings.HasSuffix(name, "/")
	return kv.KeySpan{Key: strings.TrimLeft(name, "/"), Prefix: prefix}
}

// countChanges counts a recursive deletion once for each of the keys that the history has of it.
func countChanges(history kv.History, keys kv.KeySpan, pace kv.Pace) (changes int) {
	for one := range history.Revisions(keys, pace) {
		if one.Keys.Prefix {
			changes += max(one.Removed, 0)
		} else {
			changes++
		}
	}
	return changes
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"context"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/aclrules"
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
	out, err := e.surveyPurge(ctx, p, keys)
	if err != nil { // a server that is behind can still forward the purge, which is authorized by itself
		out = api.KVPurged{Changes: -1}
	}
	if out.Changes == 0 && out.Untouched != nil { // the gap of a mistaken purge would prevent restores
		authz.AuditDetail(ctx, "skipped", "true")
		err = e.guard.Check(ctx, aclrules.Operator, "", aclrules.Write)
	} else {
		err = request.ResultError(e.guard.Apply(ctx, p.Partition, cmd))
	}
	if err != nil {
		return err
	}
	return request.WriteJSON(w, out, p.Pretty)
}

// surveyPurge determines what a purge would remove, and what it would leave.
func (e *Endpoints) surveyPurge(ctx context.Context, p *request.Params, keys kv.KeySpan) (out api.KVPurged, err error) {
	history, _, err := e.guard.History(ctx, p.Partition, keys, p.Consistency())
	if err != nil {
		return out, err
	}
	out.Changes, err = countChanges(ctx, history, keys)
	if err != nil {
		return out, err
	}
	meant := asPath(keys)
	if meant == keys && !keys.Prefix && out.Changes == 0 {
		unused, err := paced(ctx, func(pace kv.Pace) (bool, error) {
			version, known := history.VersionAt(keys.Key, history.Usage().Start, pace)
			return known && version == nil, nil
		})
		if err != nil {
			return out, err
		}
		if unused { // no such key has existed or been purged
			meant = kv.KeySpan{Key: keys.Key + "/", Prefix: true}
		}
	}
	purged := 0
	if meant.Contains(keys) {
		purged = out.Changes
	}
	if meant != keys && e.visibleChanges(ctx, p, meant) > purged {
		out.Untouched = &api.KVKeys{Key: meant.Key, Recurse: meant.Prefix, Partition: p.Partition}
	}
	return out, nil
}

// visibleChanges counts the changes of keys. It is zero if the caller may not see them.
func (e *Endpoints) visibleChanges(ctx context.Context, p *request.Params, keys kv.KeySpan) int {
	history, _, err := e.guard.History(ctx, p.Partition, keys, p.Consistency())
	if err != nil {
		return 0
	}
	changes, _ := countChanges(ctx, history, keys) // it fails only if the request has ended
	return changes
}

// asPath reads a name as a path in a shell, whose leading slash, trailing slash or wildcard is not part of a key.
func asPath(keys kv.KeySpan) kv.KeySpan {
	name := strings.TrimRight(keys.Key, "*")
	prefix := keys.Prefix || name != keys.Key || strings.HasSuffix(name, "/")
	return kv.KeySpan{Key: strings.TrimLeft(name, "/"), Prefix: prefix}
}

// countChanges counts what a purge removes. A recursive deletion counts once for each key that the history has of it.
func countChanges(ctx context.Context, history kv.History, keys kv.KeySpan) (changes int, _ error) {
	pace := pacer{work: cpugate.Begin(ctx)}
	defer pace.work.Done()
	for one := range history.Revisions(keys, pace.step) {
		switch {
		case one.Removed > 0:
			changes += one.Removed
		case keys.Contains(one.Keys):
			changes++
		}
	}
	return changes, pace.err
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kvhttp

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/authz"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/endpoint/request"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Undo serves /v1/kv-undo/<key>: GET shows what PUT would do.
func (e *Endpoints) Undo(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	ctx, query := r.Context(), r.URL.Query()
	if r.Method == http.MethodGet && query.Has("forecast") {
		return e.forecast(w, r, p)
	}
	change, err := api.ParseChangeID(query.Get("change"))
	if err != nil {
		return request.BadRequest("?change: %.200s", err.Error())
	}
	if r.Method == http.MethodPut {
		p.Stale = false
		authz.AuditDetail(ctx, "change", change.String())
	}
	undos, m, err := e.guard.UndoPlanner(ctx, p.Partition, kv.KeySpan{Key: p.Rest, Prefix: p.Recurse || p.Rest == ""}, p.Consistency())
	if err != nil {
		return err
	}
	writeHistoryMeta(w, m, p)
	var folder string
	makePlan := func(pace kv.Pace) (kv.Plan, error) {
		plan, err := undos.Plan(change, pace)
		folder = folderOf(plan.Differences)
		if err == nil && r.Method == http.MethodGet && p.After == "" {
			plan.Run = undos.Run(change, kv.KeySpan{Key: folder, Prefix: true}, pace)
			e.completeRun(plan.Run, p.Partition)
		}
		return plan, undoRefusal(change, undos.Index(), err)
	}
	if r.Method == http.MethodGet {
		return writeDiff(w, r, p, makePlan)
	}
	done, err := e.revert(ctx, p.Partition, nil, makePlan)
	if err != nil {
		return err
	}
	return e.report(w, r, p, folder, "that undid change "+change.String(), done)
}

func undoRefusal(change api.ChangeID, latest uint64, err error) error {
	switch {
	case errors.Is(err, kv.ErrNoChange) && change.Last > latest:
		return request.Error(http.StatusConflict, fmt.Sprintf("this partition has no change %v yet: "+
			"its latest index is %d. List the changes with holdfast kv history", change, latest))
	case errors.Is(err, kv.ErrNoChange):
		return request.Error(http.StatusConflict, fmt.Sprintf("the history of this partition has no change %v: "+
			"it changed no key, has expired or was evicted. List the changes with holdfast kv history, or use holdfast kv restore -from-backup", change))
	case errors.Is(err, kv.ErrSnapshotChange):
		return request.Error(http.StatusConflict, fmt.Sprintf("change %v has replaced all data with a snapshot: to get keys back, use holdfast kv restore -at", change))
	}
	return err
}

// folderOf returns the folder that has all differences.
func folderOf(all []kv.Difference) string {
	if len(all) == 0 {
		return ""
	}
	shared, last := all[0].Key, all[len(all)-1].Key
	for !strings.HasPrefix(last, shared) {
		shared = shared[:len(shared)-1]
	}
	return shared[:strings.LastIndexByte(shared, '/')+1]
}

// forecast responds with whether the recursive deletion of a prefix, or edits under it, could be undone.
func (e *Endpoints) forecast(w http.ResponseWriter, r *http.Request, p *request.Params) error {
	history, err := e.guard.Forecaster(r.Context(), p.Partition, p.Rest, p.Consistency())
	if err != nil {
		return err
	}
	if text := r.URL.Query().Get("replaced"); text != "" {
		var size api.KVReplaced
		if err := json.Unmarshal([]byte(text), &size); err != nil {
			return request.BadRequest("?replaced: %.200s", err.Error())
		}
		return request.WriteJSON(w, api.KVForecast{Final: history.BatchTooLarge(size)}, p.Pretty)
	}
	out, err := paced(r.Context(), func(pace kv.Pace) (api.KVForecast, error) {
		return api.KVForecast{Final: !history.KeepsDeletion(p.Rest, pace)}, nil
	})
	if err != nil {
		return err
	}
	return request.WriteJSON(w, out, p.Pretty)
}

// completeRun prepares a run, which may be nil, for a response.
func (e *Endpoints) completeRun(run *api.KVRun, partition string) {
	if run == nil {
		return
	}
	run.Description = e.guard.HideSecrets(run.Description)
	for _, part := range []*api.KVRunPart{&run.KVRunPart, run.Selected} {
		if part != nil && part.Undo != nil {
			part.Undo.Partition = partition
		}
	}
}

// latestDeletion returns api.KVHistory.LatestDeletion.
func latestDeletion(history kv.History, keys kv.KeySpan, partition string, pace kv.Pace) *api.KVUndo {
	d, found := history.LatestDeletion(keys, pace)
	if !found {
		return nil
	}
	out := &api.KVUndo{Change: d.Change, KVKeys: api.KVKeys{Recurse: true, Partition: partition}}
	if d.Wider {
		out.Key, out.Recurse = keys.Key, keys.Prefix
	}
	return out
}

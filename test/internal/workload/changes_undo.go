// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// undoRefused are the ways in which an undo may fail without an effect: the history has lost the change.
var undoRefused = []allowedError{
	{http.StatusConflict, "has no change", rejected},
	{http.StatusConflict, "the history of keys is disabled", rejected},
}

// undo takes back the last change before a list. If that was the only one since an earlier list, the keys must be as they were then.
func (w *changes) undo(earlier, changed keyState) {
	keys := api.KVKeys{Key: w.prefix, Recurse: true, Partition: w.partition}
	var done api.KVRestored
	o := w.e.send("undo of copied keys", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		history, err := c.KVHistory(ctx, api.KVHistoryQuery{KVKeys: keys, Page: api.Page{Limit: 1}})
		if err != nil || len(history.Revisions) == 0 || history.Revisions[0].Index != changed.index || history.Revisions[0].Action == api.KVSnapshot {
			return err
		}
		done, err = c.Undo(ctx, api.KVUndo{Change: api.ChangeAt(changed.index), KVKeys: keys})
		return err
	}, undoRefused...)
	if o.err != nil || done.Total() == 0 {
		return
	}
	now := w.list()
	var history api.KVHistory
	read := w.e.send("history of copied keys", w.e.anyNode(), func(ctx context.Context, c *api.Client) (err error) {
		history, err = c.KVHistory(ctx, api.KVHistoryQuery{KVKeys: keys})
		return err
	}, undoRefused...)
	reaches := func(r api.KVRevision) bool { return r.Index <= earlier.index }
	late := func(r api.KVRevision) bool { return !reaches(r) && r.Index != changed.index && r.Index != done.Index }
	complete := read.err == nil && len(history.Gaps) == 0 && done.Omitted.Unrecorded == 0 && slices.ContainsFunc(history.Revisions, reaches)
	if now.err != nil || now.index != done.Index || !complete || slices.ContainsFunc(history.Revisions, late) {
		return
	}
	w.e.cfg.Count("undos of keys that were compared")
	if now.value != earlier.value {
		w.e.cfg.Fail("the keys under %s were %q before change %d, but are %q after its undo %v", w.prefix, earlier.value, changed.index, now.value, o)
	}
}

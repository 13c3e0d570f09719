// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package workload

import (
	"context"
	"net/http"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// restoreRefused are the ways in which a restore of keys may fail without an effect: the history is off in an upgraded cluster, it
// has given way to a full disk, a late write has overtaken the diff, or the change that dates the restore is gone while a clock is wrong.
var restoreRefused = []allowedError{
	{http.StatusConflict, "the history of keys is disabled", rejected},
	{http.StatusConflict, "the history does not cover", rejected},
	{http.StatusConflict, "has changed since the diff", rejected},
	{http.StatusConflict, "a clock is or was wrong", rejected},
}

// restore returns the keys to the time of an earlier list. A list at the index of the restore must then have the same keys.
func (w *changes) restore(earlier keyState) {
	var done api.KVRestored
	o := w.e.send("restore of copied keys", w.e.anyNode(), func(ctx context.Context, c *api.Client) error {
		keys := api.KVKeys{Key: w.prefix, Recurse: true, Partition: w.partition}
		history, err := c.KVHistory(ctx, api.KVHistoryQuery{KVKeys: keys})
		i := slices.IndexFunc(history.Revisions, func(r api.KVRevision) bool { return r.Index == earlier.index })
		if err != nil || i < 0 { // the index of a list also follows changes of permissions
			return err
		}
		point := api.KVRestorePoint{KVKeys: keys, At: history.Revisions[i].Time}
		diff, err := c.DiffKeys(ctx, point, api.Page{})
		if err != nil {
			return err
		}
		done, err = c.RestoreKeys(ctx, point, diff.Index)
		return err
	}, restoreRefused...)
	if o.err != nil || done.Total() == 0 {
		return
	}
	now := w.list()
	if now.err != nil || now.index != done.Index {
		return
	}
	w.e.cfg.Count("restores of keys that were compared")
	if now.value != earlier.value {
		w.e.cfg.Fail("the keys under %s were %q at index %d, but are %q after the restore to that time %v", w.prefix, earlier.value, earlier.index, now.value, o)
	}
}

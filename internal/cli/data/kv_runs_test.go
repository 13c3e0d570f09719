// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package data

import (
	"strings"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

func TestUndoOfAllRuns(t *testing.T) {
	superseded := func(index uint64) api.KVRun { return api.KVRun{Change: api.ChangeAt(index)} }
	current := func(index uint64) api.KVRun {
		run := superseded(index)
		run.Undo = &api.KVUndo{Change: run.Change}
		return run
	}
	const all = "To undo all these runs: holdfast kv undo 3-7\n"
	for name, c := range map[string]struct {
		runs []api.KVRun
		want string
	}{
		"one run":                  {[]api.KVRun{current(7)}, ""},
		"two runs":                 {[]api.KVRun{current(7), current(3)}, all},
		"the oldest is superseded": {[]api.KVRun{current(7), superseded(3)}, all},
		"all are superseded":       {[]api.KVRun{superseded(7), superseded(3)}, ""},
	} {
		o := kvHistory{query: api.KVHistoryQuery{KVKeys: api.KVKeys{Recurse: true}, Accessor: "leaked"}}
		var out strings.Builder
		o.printUndoOfAll(&out, &api.KVHistory{Runs: c.runs, CanUndo: true})
		if out.String() != c.want {
			t.Errorf("%s: got %q, want %q", name, out.String(), c.want)
		}
	}
}

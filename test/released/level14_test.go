// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// level14Settings are settings of the levels 12 to 14. The recorded history outlives its retention, because a leader keeps
// overdue changes during its first hour.
const level14Settings = `{"settings": {
	"kv.keep_unchanged_index": "true",
	"rate.token.%s": "5", "rate.address.192.0.2.9": "20", "rate.node.@-slow": "50",
	"kv.history.retention": "8760h", "kv.history.max_size_mb": "64", "kv.history.exclude.@-undo/secret": "true"}}`

// writeLevel14 stores what the levels 12 to 14 added: a write that changes nothing, rates, and a history with a restore, a
// purge and an excluded key.
func (s dataset) writeLevel14(t *testing.T, p *process) {
	t.Helper()
	send := func(method, path, body string) string {
		t.Helper()
		return p.must(t, method, s.expand(path), s.expand(body))
	}
	send("PUT", "/v1/operator/settings", fmt.Sprintf(level14Settings, s.uuid("slow accessor")))
	for _, key := range []string{"restored", "purged", "secret"} {
		send("PUT", "/v1/kv/@-undo/"+key, "first")
		send("PUT", "/v1/kv/@-undo/"+key, "second")
	}
	send("PUT", "/v1/kv/@-undo/restored", "second")
	send("DELETE", "/v1/kv-history/@-undo/purged", "")

	send("DELETE", "/v1/kv/@-undo/restored", "")
	restore := "/v1/kv-restore/@-undo/restored?at=" + s.beforeLatest(t, p, "@-undo/restored")
	diff := decode[struct{ Index uint64 }](t, send("GET", restore, ""))
	send("PUT", fmt.Sprint(restore, "&cas=", diff.Index), "")
}

// beforeLatest returns the time to which a restore undoes the latest change of a key.
func (s dataset) beforeLatest(t *testing.T, p *process, key string) string {
	t.Helper()
	history := decode[struct{ Revisions []struct{ UndoAt string } }](t, p.must(t, "GET", s.expand("/v1/kv-history/"+key), ""))
	if len(history.Revisions) == 0 {
		t.Fatalf("%s, dataset %s: %s has no history", p.name, s, key)
	}
	return history.Revisions[0].UndoAt
}

// level14Paths return what writeLevel14 stored, and the history of the keys that a dataset deletes.
var level14Paths = []string{
	"/v1/kv/@-undo/?recurse&stale",
	"/v1/kv-history/@-undo/restored", "/v1/kv-history/@-undo/purged", "/v1/kv-history/@-undo/secret",
	"/v1/kv-history/@/deleted", "/v1/kv-history/@/tree/?recurse", "/v1/kv-history/@/released",
}

// checkUndo restores the keys that the dataset deleted recursively. A backup has no history, so it cannot pass this check.
func (s dataset) checkUndo(t *testing.T, p *process) {
	t.Helper()
	restore := s.expand("/v1/kv-restore/@/tree/?recurse&at=") + s.beforeLatest(t, p, "@/tree/?recurse")
	diff := decode[struct{ Index uint64 }](t, p.must(t, "GET", restore, ""))
	p.must(t, "PUT", fmt.Sprint(restore, "&cas=", diff.Index), "")
	keys := decode[[]api.KVPair](t, p.must(t, "GET", s.expand("/v1/kv/@/tree/?recurse"), ""))
	if len(keys) != 2 || string(keys[0].Value) != s.expand("@ tree/1") {
		t.Errorf("dataset %s: the restore from the history returned %+v", s, keys)
	}
}

// checkUndoOfAChange undoes deletions that the release has recorded in a snapshot and in its log.
func checkUndoOfAChange(t *testing.T, p *process) {
	t.Helper()
	for _, s := range stored {
		history := decode[api.KVHistory](t, p.must(t, "GET", s.expand("/v1/kv-history/@/deleted?latest-deletion"), ""))
		if history.LatestDeletion == nil {
			t.Fatalf("dataset %s: the history has no deletion: %+v", s, history)
		}
		p.must(t, "PUT", "/v1/kv-undo/?change="+history.LatestDeletion.Change.String(), "")
		if got := p.must(t, "GET", s.expand("/v1/kv/@/deleted?raw"), ""); got != s.expand("@ deleted") {
			t.Errorf("dataset %s: the undo returned %q", s, got)
		}
	}
}

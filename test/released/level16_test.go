// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs

package released

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// writeLevel16 stores what the levels 15 and 16 added: a value of a setting, and an undo that is staged and committed. The
// history names its author with a description and an address.
func (s dataset) writeLevel16(t *testing.T, p *process) {
	t.Helper()
	send := func(method, path, body string) string {
		t.Helper()
		return p.must(t, method, s.expand(path), s.expand(body))
	}
	send("PUT", "/v1/operator/settings", `{"settings": {"storage.max_sync_exit": "if-blocked"}}`)

	send("PUT", "/v1/kv/@-revert/undone", "first")
	send("PUT", "/v1/kv/@-revert/rewritten", "first")
	send("DELETE", "/v1/kv/@-revert/?recurse", "")
	send("PUT", "/v1/kv/@-revert/rewritten", "second")
	history := decode[api.KVHistory](t, send("GET", "/v1/kv-history/@-revert/undone?latest-deletion", ""))
	if history.LatestDeletion == nil {
		t.Fatalf("dataset %s: the history has no deletion: %+v", s, history)
	}
	send("PUT", "/v1/kv-undo/?change="+history.LatestDeletion.Change.String(), "")
}

// level16Paths return what writeLevel16 stored.
var level16Paths = []string{"/v1/kv/@-revert/?recurse&stale", "/v1/kv-history/@-revert/undone", "/v1/kv-history/@-revert/rewritten"}

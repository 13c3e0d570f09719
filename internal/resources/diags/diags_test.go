// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package diags

import (
	"testing"
)

func TestAttributePath(t *testing.T) {
	for at, want := range map[string]string{
		"name":                               `name`,
		"nodes.1.raft_logstore.backend":      `nodes["1"].raft_logstore.backend`,
		"stores.0.disk.size_gb":              `stores[0].disk.size_gb`,
		"nodes.nodes.address":                `nodes["nodes"].address`,
		"nodes.a.stores.1.match.by_id":       `nodes["a"].stores[1].match.by_id`,
		"provision.0.shell.secret_env.TOKEN": `provision[0].shell.secret_env["TOKEN"]`,
		"settings.storage.max_sync_duration": `settings["storage.max_sync_duration"]`,
	} {
		if got := attributePath(at).String(); got != want {
			t.Errorf("%s: got %s, want %s", at, got, want)
		}
	}
}

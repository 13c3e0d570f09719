// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package docs

import (
	"fmt"
	"testing"
)

var (
	restoreFromHistory = toRun(guide("history"), "kv history")
	restoreFromBackup  = toRun(guide("history"), "-from-snapshot")
	purgeHistory       = toRun(guide("history"), "kv purge-history")
)

func TestHistory(t *testing.T) {
	t.Parallel()
	destination := "file://" + t.TempDir()
	c := newCluster(t, threeServers)
	ops := c.secure()
	const deletion = "holdfast kv delete -recurse -auto-approve payments/"

	ops.run("holdfast kv put payments/password secret")
	ops.run(deletion)
	history := ops.run("holdfast kv history -recurse -deletions payments/ 2>&1")
	const undo = `(kv undo \d+)`
	ops.replace(capture(t, restoreFromHistory.find(t).Text, undo), capture(t, history, undo))
	ops.follow(restoreFromHistory)
	ops.expect("holdfast kv get payments/password", "secret")

	ops.run("holdfast snapshot save backup.snap")
	c.apply(threeServers + fmt.Sprintf("backup = { destination = %q }", destination))
	ops.until(`holdfast snapshot list | grep '\.snap'`)
	ops.replace("72h", "1s") // the only backup is new
	for _, command := range ops.commands(restoreFromBackup) {
		ops.run(deletion)
		ops.until(command)
		ops.expect("holdfast kv get payments/password", "secret")
	}

	ops.follow(purgeHistory)
	ops.expect("holdfast kv history -json payments/password | jq '.Revisions | length'", "0")
}

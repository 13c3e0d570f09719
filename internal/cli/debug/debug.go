// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package debug

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/logstore"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

const debugLogHelp = `Inspect the raft log of a stopped engine. PATH is the directory of one partition in a
store: raft/default, raft/p2 and so on. Nothing on disk is changed.

  $ holdfast debug log verify /data/1/raft/default
  $ holdfast debug log dump -from 100 -to 120 /data/1/raft/default`

// logPath returns the PATH argument of a debug log command.
func logPath(args []string) (string, error) {
	switch len(args) {
	case 0:
		return "", command.Usage("PATH is required: the directory of a partition, such as /data/1/raft/default")
	case 1:
		return filepath.Clean(args[0]), nil
	}
	return "", command.Usage("expected one PATH, got the extra argument %q", args[1])
}

// openLog opens a log read-only. Its errors include a remedy.
func openLog(path string) (*logstore.ReadOnly, error) {
	r, err := logstore.OpenReadOnly(path)
	if err == nil {
		return r, nil
	}
	e := cannotRead(err)
	if errors.Is(err, logstore.ErrNoLog) {
		e.Next = "Specify the directory of a partition: raft/default in a store."
		if found := logsBelow(path); len(found) > 0 {
			e.Next = "Specify the directory of a partition: " + strings.Join(found, ", ") + "."
		}
	}
	return nil, e
}

func cannotRead(err error) *problem.Cause {
	e := &problem.Cause{What: "the log cannot be read", Why: err.Error(), Next: "Nothing was changed."}
	switch {
	case errors.Is(err, logstore.ErrLocked), errors.Is(err, vfs.ErrLocked):
		e.Next = "Stop the engine and try again. While it runs, raft_logstore.verification verifies the log; see `verification` in /_status/stores."
	case errors.Is(err, fs.ErrPermission):
		e.Next = "Run it as the engine's user, or as root."
	case errors.Is(err, logstore.ErrIncomplete), errors.Is(err, logstore.ErrBothBackends):
	default:
		e.Next = "Nothing was changed. If the files are damaged, keep them and start the engine: " +
			"it repairs them from the other servers, or its error names the next step."
	}
	return e
}

// logsBelow returns the log directories under path, for a user who specified a store or its raft directory by mistake.
func logsBelow(path string) []string {
	var found []string
	for _, pattern := range []string{"*", "raft/*"} {
		dirs, _ := filepath.Glob(filepath.Join(path, pattern)) // fails only for a malformed pattern
		for _, dir := range dirs {
			if _, ok, err := logstore.Detect(dir); err == nil && ok {
				found = append(found, dir)
			}
		}
	}
	return found
}

// newestSnapshot returns the last index of the newest snapshot in a log's directory, or 0 if it has no snapshot. It
// does not use raft's snapshot store, which would create the snapshots directory.
func newestSnapshot(path string) (uint64, error) {
	files, err := filepath.Glob(filepath.Join(path, "snapshots", "*", "meta.json"))
	if err != nil {
		return 0, err
	}
	newest := uint64(0)
	for _, file := range files {
		if strings.HasSuffix(filepath.Dir(file), ".tmp") {
			continue // an incomplete snapshot
		}
		b, err := os.ReadFile(file)
		if err != nil {
			return 0, err
		}
		var meta struct{ Index uint64 }
		if err := json.Unmarshal(b, &meta); err != nil {
			return 0, fmt.Errorf("%s: %w", file, err)
		}
		newest = max(newest, meta.Index)
	}
	return newest, nil
}

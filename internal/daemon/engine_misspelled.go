// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/agentapi"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/config"
)

// Earlier releases ignored a misspelled security key, and an upgrade must not stop a node whose configuration has such a
// key. That node starts and reports the key. Once a node has started without misspelled keys, it creates spellingFile, and
// from then on refuses misspelled keys as a new node does.

// spellingFile is an empty file in the first store, or in the data directory of a client node.
const spellingFile = "config-checked"

// stateDir returns the directory of spellingFile, and a directory that is empty or missing until the node has run.
func stateDir(c *config.Config) (dir, used string) {
	if c.Client != nil {
		return c.Client.Dir, c.Client.Dir
	}
	return c.Stores[0].Path, filepath.Join(c.Stores[0].Path, "raft")
}

// mayBeUpgraded reports whether the node may have run with its misspelled keys under an earlier release.
func mayBeUpgraded(c *config.Config) bool {
	dir, used := stateDir(c)
	if dir == "" { // without a directory, a new node cannot be distinguished from an upgraded one
		return true
	}
	entries, _ := os.ReadDir(used) // an engine that cannot read it does not start either way
	isLog := logEntries(c, used)
	hasRun := slices.ContainsFunc(entries, func(e os.DirEntry) bool { return !isLog(e.Name()) && !slices.Contains(firstStartFiles, e.Name()) })
	_, err := os.Stat(filepath.Join(dir, spellingFile))
	return hasRun && err != nil
}

// checkSpelling returns an error if a misspelled security key prevents the start.
func checkSpelling(c *config.Config) error {
	if len(c.Misspelled) == 0 || mayBeUpgraded(c) {
		return nil
	}
	return refuseMisspelled(c.Misspelled)
}

// checkNewSpelling returns an error if a reload would add a misspelled security key.
func checkNewSpelling(running, next *config.Config) error {
	return refuseMisspelled(slices.DeleteFunc(slices.Clone(next.Misspelled), func(u config.Unenforced) bool { return slices.Contains(running.Misspelled, u) }))
}

func refuseMisspelled(keys []config.Unenforced) error {
	if len(keys) == 0 {
		return nil
	}
	var why, next []string
	for _, u := range keys {
		why, next = append(why, u.Key+": "+u.Why), append(next, u.Key+": "+u.Next+".")
	}
	return &agentapi.Error{What: "the configuration is refused", Why: strings.Join(why, "; "), Next: strings.Join(next, " "), Field: keys[0].Key}
}

// recordSpelling creates spellingFile for a node that has started without a misspelled security key.
func recordSpelling(c *config.Config, log hclog.Logger) {
	dir, _ := stateDir(c)
	if dir == "" || len(c.Misspelled) > 0 {
		return
	}
	go func() { // not awaited, because it may block on a stalled disk
		if err := os.WriteFile(filepath.Join(dir, spellingFile), nil, 0o600); err != nil {
			log.Debug("a misspelled security key will be reported instead of refused", "error", err)
		}
	}()
}

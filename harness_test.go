// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// engineCommand matches the command line of an engine in Go source.
var engineCommand = regexp.MustCompile(strings.Join([]string{
	`"(engine|start)",\s+(fmt\.Sprintf?\()?"-`, // the subcommand before a flag
	`"holdfast"\)?, "(engine|start)"`,          // after the program
	`exec\.Command.*"engine"`,
	`holdfast (engine|start) -`, // in a script
}, "|"))

// TestOnlyTheHarnessStartsEngines fails if a test or a benchmark gets a launcher of its own.
func TestOnlyTheHarnessStartsEngines(t *testing.T) {
	exceptions := []string{
		"test/internal/harness/",
		"test/released/", // pins the command lines of earlier releases
		"internal/cli/",  // tests the command line itself
		// These run the engine on another machine, or in a container.
		"test/gce/autoscale_test.go",
		"test/image/variant_test.go",
		"test/move/guide_test.go",
		"test/vm/failover_test.go",
		// These only compare or parse a command line.
		"hostagent/units/",
		"internal/cluster/platform/local/address_test.go",
	}
	walk(t, ".go", func(path, text string) {
		isTest := strings.HasPrefix(path, "test/") || strings.HasSuffix(path, "_test.go")
		if !isTest || slices.ContainsFunc(exceptions, func(prefix string) bool { return strings.HasPrefix(path, prefix) }) {
			return
		}
		for line := range strings.Lines(text) {
			mentions := strings.Contains(line, "engine") || strings.Contains(line, "start") // much faster than the expression
			if mentions && !strings.Contains(line, " -help") && engineCommand.MatchString(line) {
				t.Errorf("%s starts an engine itself: use test/internal/harness\n%s", path, line)
			}
		}
	})
}

// directFileCall matches the functions of package os that change files, or read them whole. A new directory meets the disk
// when its parent is synced.
var directFileCall = regexp.MustCompile(`\b(os\.(Create|CreateTemp|OpenFile|ReadFile|WriteFile|Truncate|Rename|Link|Remove|RemoveAll)|statefile\.WriteOwned)\b`)

// TestEngineUsesVFS fails if the engine reaches a file in a way that no simulated disk fault can affect.
func TestEngineUsesVFS(t *testing.T) {
	exceptions := []string{
		"engine/vfs/",
		"engine/logstore/logstoretest/",
		// These files are not on a node's disks.
		"engine/internal/server/frontend/hosts.go",     // /etc/hosts
		"internal/shared/statefile/owned.go",           // what the host agent and commands write for other processes
		"internal/shared/mountinfo/",                   // /proc
		"engine/internal/server/frontend/listeners.go", // Unix sockets
		"engine/internal/backup/",                      // the destinations of backups
	}
	const engine = "engine/... internal/shared/mountinfo internal/shared/statefile internal/shared/store/... internal/shared/telemetry/..."
	walk(t, ".go", func(path, text string) {
		excepted := slices.ContainsFunc(exceptions, func(prefix string) bool { return strings.HasPrefix(path, prefix) })
		if excepted || !matchesAny(engine, filepath.Dir(path)) || strings.HasSuffix(path, "_test.go") {
			return
		}
		for _, call := range directFileCall.FindAllString(text, -1) {
			t.Errorf("%s calls %s: use vfs.OS", path, call)
		}
	})
}

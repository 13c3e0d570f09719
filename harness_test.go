// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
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
		// These run the engine on another machine.
		"test/gce/autoscale_test.go",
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

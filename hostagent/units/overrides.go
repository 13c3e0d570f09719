// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"os"
	"path/filepath"
	"regexp"
)

// EngineLogDir holds the engine's log files.
const EngineLogDir = logDir

var execStartRE = regexp.MustCompile(`(?m)^\s*ExecStart\s*=`)

// EngineOverrides returns the drop-ins that replace the engine's command line, on the machine whose file system is at
// root. The agent never writes or removes them.
func EngineOverrides(root string) []string {
	var found []string
	for _, dir := range []string{unitDir, "/run/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system"} {
		paths, _ := filepath.Glob(filepath.Join(root, dir, EngineUnit+".d", "*.conf")) // the pattern is valid
		for _, path := range paths {
			if text, err := os.ReadFile(path); err == nil && execStartRE.Match(text) {
				found = append(found, path)
			}
		}
	}
	return found
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package units

import (
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// sysctlDirs lists the directories that systemd-sysctl reads. Of two files with the same name, the one in the earlier
// directory is used. Files are applied in name order, and the last value wins.
var sysctlDirs = []string{"/etc/sysctl.d", "/run/sysctl.d", "/usr/local/lib/sysctl.d", "/usr/lib/sysctl.d", "/lib/sysctl.d"}

// counterparts maps settings to the setting of ours that they reset.
var counterparts = map[string]string{"vm.dirty_ratio": "vm.dirty_bytes", "vm.dirty_background_ratio": "vm.dirty_background_bytes"}

// overridden returns our settings that a later file also sets. That file expresses the administrator's intent, and
// applying our value would last only until the next boot.
func overridden(root string) map[string]bool {
	files := map[string]string{} // path by name
	for _, dir := range sysctlDirs {
		all, err := filepath.Glob(root + dir + "/*.conf")
		if err != nil {
			continue // only if root contains glob characters, in tests
		}
		for _, p := range all {
			if name := filepath.Base(p); files[name] == "" {
				files[name] = p
			}
		}
	}
	set := map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(files)) {
		if name <= filepath.Base(sysctlPath) {
			continue
		}
		b, err := os.ReadFile(files[name])
		if err != nil {
			continue // a dangling link, which disables the file
		}
		for l := range strings.Lines(string(b)) {
			for _, s := range sysctls {
				if sets(l, s.name) {
					set[s.name] = true
				}
			}
		}
	}
	return set
}

// sets reports whether a line sets the named kernel parameter. The line may use slashes, a leading dash or a glob
// pattern.
func sets(line, name string) bool {
	line = strings.TrimSpace(line)
	key, _, ok := strings.Cut(line, "=")
	if !ok || line[0] == '#' || line[0] == ';' {
		return false
	}
	key = strings.ReplaceAll(strings.TrimPrefix(strings.TrimSpace(key), "-"), "/", ".")
	if ours := counterparts[key]; ours != "" {
		key = ours
	}
	match, err := path.Match(key, name)
	return match && err == nil
}

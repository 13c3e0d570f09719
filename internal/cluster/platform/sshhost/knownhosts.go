// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package sshhost

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// OpenSSH's default files: the user's in ~/.ssh, and the system-wide ones.
var (
	userKnownHosts   = []string{"known_hosts", "known_hosts2"}
	systemKnownHosts = []string{"/etc/ssh/ssh_known_hosts", "/etc/ssh/ssh_known_hosts2"}
)

// DefaultKnownHosts returns those of OpenSSH's default known_hosts files that exist. If record is set, the user's file
// comes first even if it does not exist yet.
func DefaultKnownHosts(record bool) []string {
	var files []string
	if home, err := os.UserHomeDir(); err == nil {
		for _, name := range userKnownHosts {
			files = append(files, filepath.Join(home, ".ssh", name))
		}
	}
	own := len(files)
	files = append(files, systemKnownHosts...)
	i := -1
	return slices.DeleteFunc(files, func(file string) bool {
		i++
		_, err := os.Stat(file)
		return err != nil && (!record || i > 0 || own == 0)
	})
}

// KnownHosts parses a file name, or a space-separated list as in OpenSSH's UserKnownHostsFile. Empty text selects
// OpenSSH's defaults.
func KnownHosts(text string, record bool) []string {
	if strings.TrimSpace(text) == "" {
		return DefaultKnownHosts(record)
	}
	names := strings.Fields(text)
	if file, err := expandHome(text); err == nil && len(names) > 1 {
		if _, err := os.Stat(file); err == nil {
			return []string{text} // one file whose name contains a space
		}
	}
	if len(names) > 1 {
		return names
	}
	return []string{text}
}

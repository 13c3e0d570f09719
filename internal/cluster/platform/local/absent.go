// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build linux

package local

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/mountinfo"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// errHidden means that a file which cannot be found may still exist.
var errHidden = errors.New("its file system is not available")

// defaultFstab lists the file systems that should be mounted.
const defaultFstab = "/etc/fstab"

// absent reports whether path is known not to exist. It fails if the path leads through a dangling link, or through
// a mount point in fstab on which nothing is mounted.
func absent(fstab, path string) (bool, error) {
	if _, err := os.Stat(path); !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	hidden := func(format string, args ...any) (bool, error) {
		return false, &problem.Cause{What: path + " cannot be found", Err: fmt.Errorf("%w: %s", errHidden, fmt.Sprintf(format, args...)),
			Next: "Mount that file system. If it is permanently lost, remove the link or the entry in " + fstab + ". This step changed nothing."}
	}
	for at := path; at != "/"; at = filepath.Dir(at) {
		if target, err := os.Readlink(at); err == nil {
			if _, err := os.Stat(at); err != nil {
				return hidden("%s is a link to %s, which does not exist", at, target)
			}
		}
	}
	text, err := os.ReadFile(fstab)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return false, err
	}
	for line := range strings.Lines(string(text)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || strings.HasPrefix(fields[0], "#") {
			continue
		}
		point := filepath.Clean(strings.ReplaceAll(fields[1], `\040`, " "))
		if !strings.HasPrefix(path, point+"/") { // never true for the root
			continue
		}
		if at, err := mounts(func(m mountinfo.Mount) bool { return m.Point == point }); err != nil {
			return false, err
		} else if len(at) == 0 {
			return hidden("%s lists %s, but nothing is mounted there", fstab, point)
		}
	}
	return true, nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"fmt"
	"strings"
)

// A Release is the position of a release among all releases, from 1. Patch releases share the number of their minor version.
// Nodes and plans compare it, and not the version, which whoever builds a binary can choose.
type Release int

// A binary works with its own release and the previous one.
const (
	Current  Release = 8
	Previous         = Current - 1
)

// releases has the first version of each Release.
var releases = [Current + 1]string{1: "0.1.0", "0.1.1", "0.2.0", "0.3.0", "0.4.0", "0.5.0", "0.6.0", "0.7.0"}

// String returns the first version of the release.
func (r Release) String() string {
	if r < 1 || r > Current {
		return fmt.Sprintf("an unknown release (number %d)", int(r))
	}
	return releases[r]
}

// WorksWith reports whether nodes of the two releases may run in one cluster.
func (r Release) WorksWith(other Release) bool { return max(r, other)-min(r, other) <= 1 }

// ReleaseOf returns the release that a version names, or 0 if this binary does not know it. It is only a hint, for the cases
// in which neither a declaration nor an agent supplies the release.
func ReleaseOf(version string) Release {
	for r := Current; r > 0; r-- {
		minor, _, _ := strings.CutLast(releases[r], ".")
		if strings.HasPrefix(version, minor+".") {
			return r
		}
	}
	return 0
}

// VersionTooOld reports whether a version names a release before the previous one.
func VersionTooOld(version string) bool {
	r := ReleaseOf(version)
	return r != 0 && r < Previous
}

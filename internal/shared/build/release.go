// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import "fmt"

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

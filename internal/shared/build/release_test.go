// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package build

import (
	"strings"
	"testing"
)

func TestCurrentReleaseMatchesTheVersion(t *testing.T) {
	minor, _, _ := strings.CutLast(Current.String(), ".")
	if !strings.HasPrefix(development, minor+".") {
		t.Errorf("Current is %v, but builds report %s", Current, development)
	}
}

func TestWorksWith(t *testing.T) {
	for other, want := range map[Release]bool{Current - 2: false, Previous: true, Current: true, Current + 1: true, Current + 2: false} {
		if got := Current.WorksWith(other); got != want {
			t.Errorf("WorksWith(%d) = %v, want %v", other, got, want)
		}
	}
}

func TestReleaseOf(t *testing.T) {
	for version, want := range map[string]Release{development: Current, "0.6.2": 7, "0.5.0-dev": 6, "0.50.0": 0, "custom": 0, "": 0} {
		if got := ReleaseOf(version); got != want {
			t.Errorf("ReleaseOf(%q) = %d, want %d", version, got, want)
		}
	}
}

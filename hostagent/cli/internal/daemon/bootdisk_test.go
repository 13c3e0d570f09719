// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import "testing"

func TestStalledLogIsToleratedByDefault(t *testing.T) {
	if !new(logStallPolicy).tolerate() {
		t.Error("an engine exits although nobody has asked for it")
	}
}

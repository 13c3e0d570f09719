// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package platform

import (
	"testing"
)

func TestProgressOutlivesFirstOperation(t *testing.T) {
	var p Progress
	var lines []string
	report := func(line string) { lines = append(lines, line) }
	for _, stop := range []func(){p.To(report), p.To(report)} {
		stop()
		p.Step("step")
	}
	if len(lines) != 1 {
		t.Errorf("reported %q", lines)
	}
}

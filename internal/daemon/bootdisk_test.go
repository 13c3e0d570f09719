// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import "testing"

func TestExplicitLogLimitKeepsTheExit(t *testing.T) {
	for limit, want := range map[string]bool{"": true, "20s": false} {
		env := map[string]string{logMaxSyncVariable: limit}
		if got := newLogStallPolicy(func(name string) string { return env[name] }).tolerate(); got != want {
			t.Errorf("with a limit of %q, a stall is tolerated: %v, want %v", limit, got, want)
		}
	}
}

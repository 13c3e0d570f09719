// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package repair

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
)

// TestRewrittenIdentityKeepsTheLevel covers a level that was raised since the start, and a log that is still being replayed.
func TestRewrittenIdentityKeepsTheLevel(t *testing.T) {
	for _, tc := range []struct{ atStart, applied uint64 }{{7, 9}, {9, 7}} {
		if got := currentIdentity(store.Identity{Level: tc.atStart}, "default", "a", tc.applied, kv.Settings{}); got.Level != 9 {
			t.Errorf("%+v: the identity has level %d, want 9", tc, got.Level)
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// skipUnderRace skips a slow test that uses a state machine from only one goroutine, because the race detector can find
// nothing in it.
func skipUnderRace(t *testing.T) {
	t.Helper()
	if tier.Has(tier.Race) {
		t.Skip("it has only one goroutine, and runs without the race detector")
	}
}

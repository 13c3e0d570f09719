// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"errors"
	"fmt"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/contract"
)

// A write can pass a server's own check just before the cluster closes. A client node holds it only if the leader's refusal
// keeps its class.
func TestRefusalOfPendingMigration(t *testing.T) {
	for _, sent := range []error{contract.ErrMigrationPending, fmt.Errorf("switching back: %w", contract.ErrMigrationPending)} {
		if got := refusal(sent.Error()); !errors.Is(got, contract.ErrMigrationPending) || got.Error() != sent.Error() {
			t.Errorf("%q arrives as %q, or without its class", sent, got)
		}
	}
	if got := refusal("the disk is full"); errors.Is(got, contract.ErrNotReady) {
		t.Errorf("%q counts as not ready", got)
	}
}

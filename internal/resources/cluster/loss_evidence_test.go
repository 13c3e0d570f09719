// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"context"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/platform"
)

func TestUnprovenLossKeepsTheCluster(t *testing.T) {
	for name, tc := range map[string]struct {
		loss           *platform.Loss
		err            error
		exists, sameID bool
		kept, complete bool // kept: the refresh neither removes nor replaces a cluster that it did not find
	}{
		"a proven loss":             {loss: &platform.Loss{}, kept: true, complete: true},
		"it exists":                 {err: context.DeadlineExceeded, exists: true, sameID: true},
		"an interrupted destroy":    {sameID: true},
		"remains that are unread":   {err: context.DeadlineExceeded, sameID: true, kept: true},
		"not found, and an error":   {err: context.DeadlineExceeded, kept: true},
		"not found, and not proven": {kept: true},
	} {
		if got := lossOf(tc.loss, tc.err, tc.exists, tc.sameID); (got != nil) != tc.kept || got.complete() != tc.complete {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

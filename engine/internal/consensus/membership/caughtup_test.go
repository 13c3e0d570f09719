// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package membership

import (
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/quorum"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/settings"
)

func TestCaughtUpLimits(t *testing.T) {
	rules := quorum.Rules{Answering: 2 * time.Second, Near: 256}
	for _, tc := range []struct {
		threshold, logs string
		silent          time.Duration
		behind          uint64
	}{
		{"", "", 2 * time.Second, 256},
		{"200ms", "250", 2 * time.Second, 250},
		{"5s", "1000", 5 * time.Second, 1000},
	} {
		silent, behind := caughtUpLimits(rules, map[string]string{settings.LastContactThreshold: tc.threshold, settings.MaxTrailingLogs: tc.logs})
		if silent != tc.silent || behind != tc.behind {
			t.Errorf("%+v: got %v and %d", tc, silent, behind)
		}
	}
}

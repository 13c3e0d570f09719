// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package fault

import (
	"os"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// onlyPhase restricts histories to one kind of phase.
var onlyPhase = os.Getenv("HOLDFAST_FAULT_PHASE")

const (
	clusterID       = "5f1d3c52-0000-4000-8000-000000000001"
	managementToken = "5f1d3c52-0000-4000-8000-00000000000f"
	dnsPort         = 8600
	// maxSyncDuration is the default of storage.max_sync_duration with a side disk.
	maxSyncDuration = 40 * time.Second
	// scrubInterval is short enough for several passes in a history.
	scrubInterval = 15 * time.Second
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == asHoldfast {
		os.Exit(runHoldfast(os.Args[2:]))
	}
	os.Exit(m.Run())
}

// poll polls a condition, and reports whether it became true in time.
func poll(limit time.Duration, condition func() bool) bool {
	return wait.Until(250*time.Millisecond, limit, condition)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

//go:build programs && long

package fault

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// The first three flags have the same meaning in test/sim, so that one command can run both packages.
var (
	faultTime = flag.Duration("time", 10*time.Minute, "how long TestProcesses runs")
	firstSeed = flag.Uint64("seed", 0, "the first seed; 0 draws one, or takes that of the sample")
	onlyPhase = flag.String("phase", "", "restrict the histories to this kind of phase")
	everyCell = flag.Bool("every-cell", false, "leave the selection of cells and second events to -run")
)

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

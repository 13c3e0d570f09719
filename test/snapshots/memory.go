// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
)

// resetPeakMemory sets the peak of each engine's resident memory to its current value.
func resetPeakMemory(engines ...*harness.Process) error {
	for _, e := range engines {
		if err := e.ResetPeak(); err != nil {
			return err
		}
	}
	return nil
}

// peakMemory returns the highest peak of resident memory among the engines, in bytes.
func peakMemory(engines ...*harness.Process) (most int64, err error) {
	for _, e := range engines {
		peak := e.Peak()
		if peak == 0 {
			return 0, fmt.Errorf("process %d reports no peak memory, so it has probably exited:\n%s", e.PID(), e.Tail())
		}
		most = max(most, peak)
	}
	return most, nil
}

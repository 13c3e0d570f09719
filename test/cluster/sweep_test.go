// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"os"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baddisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/virtual"
)

// TestDiskSweep judges one bad disk by the four rules of guarantees.md. It runs cells that cover every value, or all cells
// with HOLDFAST_SWEEP=all (`make testbaddisk`).
//
//holdfast:suite testbaddisk
func TestDiskSweep(t *testing.T) {
	t.Parallel()
	cells := baddisk.Cells()
	if os.Getenv("HOLDFAST_SWEEP") != "all" {
		cells = baddisk.Cover(cells)
	}
	for _, cell := range cells {
		t.Run(cell.String(), func(t *testing.T) {
			t.Parallel()
			virtual.Test(t, func(t *testing.T) { baddisk.Run(t, cell, newSweptCluster(t, cell), baddisk.Guaranteed) })
		})
	}
}

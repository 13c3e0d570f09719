// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package plan

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/observe"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/cluster/spec"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/problem"
)

// minSideDiskRatio is the fraction of a data disk's rates at which a side disk counts as equally fast. Agents measure only
// briefly, so the results of two identical disks differ.
const minSideDiskRatio = 2.0 / 3

// MirrorsWrites reports whether every write goes to the data disk and the side disk concurrently.
func MirrorsWrites(want spec.Cluster) bool {
	d, err := time.ParseDuration(want.Settings[spec.SettingHedge])
	return err == nil && d == 0
}

// SlowSideDisks warns about side disks that receive every write but were measured to be slower than a data disk.
func SlowSideDisks(want spec.Cluster, nodes observe.Nodes) []problem.Error {
	if !MirrorsWrites(want) {
		return nil
	}
	var lines []string
	for _, name := range want.Names() {
		rates := nodes[name].Status.Rates
		if rates == nil {
			continue
		}
		for _, data := range rates.Data {
			if side := rates.Side; side.IOPS < minSideDiskRatio*data.IOPS || side.BandwidthBytes < minSideDiskRatio*data.BandwidthBytes {
				lines = append(lines, fmt.Sprintf("node %s: the side disk sustains %.0f writes and %.0f MB per second, the data disk at %s %.0f and %.0f MB",
					name, side.IOPS, side.BandwidthBytes/1e6, data.Path, data.IOPS, data.BandwidthBytes/1e6))
			}
		}
	}
	if len(lines) == 0 {
		return nil
	}
	return []problem.Error{{Field: "settings", What: "Side disks are too slow to hide a stall", Why: strings.Join(lines, "\n"),
		Next: "With " + spec.SettingHedge + ` at "0s" they receive every write, and may be lagging when a data disk hangs. Use side disks as fast as the data disks, or set it to "auto".`}}
}

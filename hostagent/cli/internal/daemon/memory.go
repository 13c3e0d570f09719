// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/cli/internal/command"
)

// An engine's live heap is its keys, and every write makes garbage beside them. While
// they are few, memory is traded for throughput. Gigabytes of them must not grow
// fourfold before the collector runs: the machine would end the engine first.
const (
	mostGCPercent  = 300
	leastGCPercent = 50
	// garbageBytes is what may pile up between those two.
	garbageBytes = 512 << 20
)

// gcPercent is by how much a heap with so many live bytes may grow.
func gcPercent(live uint64) int {
	const step = 25 // each change stops the program for a moment
	return int(min(max(100*garbageBytes/max(live, 1)/step*step, leastGCPercent), mostGCPercent))
}

// paceCollector keeps the garbage collector's pace in line with the heap until ctx ends, unless somebody has set it.
func paceCollector(ctx context.Context, env *command.Env) {
	if env.Getenv("GOGC") != "" || env.Getenv("GOMEMLIMIT") != "" {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	live := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for set := 0; ; {
		metrics.Read(live)
		if percent := gcPercent(live[0].Value.Uint64()); percent != set {
			debug.SetGCPercent(percent)
			set = percent
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

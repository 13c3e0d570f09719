// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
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

// softLimit returns the memory limit for Go's runtime, which leaves a margin for what the runtime does not count. It stays
// above the live heap: below it the collector would run continuously, and a server whose data exceeds its quota must work
// well enough to delete some.
func softLimit(memory, live int64) int64 {
	const step = 16 << 20 // each change stops the program for a moment
	// ulimit -d also counts the heap that the runtime has released, so fragmentation needs space too.
	margin := max(memory/10, min(memory/8*3, 192<<20))
	return max(memory-margin, (live+live/8)/step*step+step)
}

// paceCollector adjusts the garbage collector to the heap and to the available memory until ctx is done. It does not
// override GOGC or GOMEMLIMIT. memory is 0 if it is unknown.
func paceCollector(ctx context.Context, env *command.Env, memory int64) {
	if env.Getenv("GOMEMLIMIT") != "" {
		return
	}
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	sample := []metrics.Sample{{Name: "/gc/heap/live:bytes"}}
	for percent, limit := 0, int64(0); ; {
		metrics.Read(sample)
		live := sample[0].Value.Uint64()
		if next := gcPercent(live); next != percent && env.Getenv("GOGC") == "" {
			percent = next
			debug.SetGCPercent(percent)
		}
		if next := softLimit(memory, int64(live)); next != limit && memory > 0 { //nolint:gosec // the size of a heap
			limit = next
			debug.SetMemoryLimit(limit)
		}
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
	}
}

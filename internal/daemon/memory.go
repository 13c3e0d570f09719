// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/command"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/cpus"
)

// An engine's live heap consists mostly of its keys, and every write also creates garbage. While the heap is small, a
// high GC percentage trades memory for throughput. A heap of several gigabytes must not grow fourfold between
// collections, because the kernel would kill the engine first.
const (
	maxGCPercent = 300
	minGCPercent = 50
	// garbageBytes is the target amount of garbage per collection, within those two limits.
	garbageBytes = 512 << 20
)

// gcPercent returns the GOGC value for a live heap of the given size in bytes.
func gcPercent(live uint64) int {
	const step = 25 // coarse, because each change briefly stops the world
	return int(min(max(100*garbageBytes/max(live, 1)/step*step, minGCPercent), maxGCPercent))
}

// programBytes is approximately the resident size of the executable, which Go's runtime does not count.
const programBytes = 64 << 20

// softLimit returns the memory limit for Go's runtime, which leaves a margin for what the runtime does not count. It stays
// above the live heap: below it the collector would run continuously, and a server whose data exceeds its quota must work
// well enough to delete some. As long as the live heap fits, garbage must not exhaust the memory, which a restore at the quota
// nearly fills. The collector then runs often.
func softLimit(memory, live int64) int64 {
	const step = 16 << 20 // coarse, because each change briefly stops the world
	// ulimit -d also counts the heap that the runtime has released, so fragmentation needs space too.
	margin := max(memory/10, min(memory/8*3, 192<<20))
	limit := max(memory-margin, (live+live/8)/step*step+step)
	if ceiling := memory - min(memory/16, programBytes); live < ceiling {
		garbage := min(live/32, 128<<20) // two copies of the default quota leave 256 MiB on a server of any size
		return min(limit, max(ceiling, (live+garbage)/step*step+step))
	}
	return limit
}

// addSpareProcessors does not override GOMAXPROCS.
func addSpareProcessors(env *command.Env) {
	if env.Getenv("GOMAXPROCS") == "" {
		cpus.AddSpareProcessors()
	}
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
		if next := softLimit(memory, int64(live)); next != limit && memory > 0 {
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package daemon

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/retry"
)

// Go keeps enough memory for the garbage until its next collection, which an idle engine does not need.
const (
	releaseInterval = 10 * time.Second
	// An engine is idle while it allocates at most idleBytes per interval.
	idleBytes = 8 << 20
	// idleIntervals outlasts the responses that were cached for a single request.
	idleIntervals = 4
	// A release costs a collection, so it needs minRelease of new garbage, or one part in releaseShare of the live heap.
	minRelease   = 32 << 20
	releaseShare = 8
)

// A releaser decides when memory is returned to the system.
type releaser struct {
	sampled, released uint64 // the bytes that had ever been allocated at the last sample, and at the last release
	idle              int    // consecutive intervals
}

// due takes a sample of the bytes that were ever allocated, and of the live heap.
func (r *releaser) due(allocated, live uint64) bool {
	r.idle++
	if allocated-r.sampled > idleBytes {
		r.idle = 0
	}
	r.sampled = allocated
	if r.idle < idleIntervals || allocated-r.released < max(minRelease, live/releaseShare) {
		return false
	}
	r.released = allocated
	return true
}

// releaseWhenIdle returns unused memory after each burst of work, until ctx is done.
func releaseWhenIdle(ctx context.Context) {
	sample := []metrics.Sample{{Name: "/gc/heap/allocs:bytes"}, {Name: "/gc/heap/live:bytes"}}
	for r := new(releaser); retry.Sleep(ctx, releaseInterval); {
		metrics.Read(sample)
		if r.due(sample[0].Value.Uint64(), sample[1].Value.Uint64()) {
			debug.FreeOSMemory()
		}
	}
}

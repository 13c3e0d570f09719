// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package run

import (
	"context"
	"slices"
)

// maxUngated is the least number of nodes outside the batch that a pool works on concurrently.
const maxUngated = 16

// window schedules the work on the nodes of a pool. A node starts as soon as another has finished, so a slow one holds only
// its own place in the batch.
type window struct {
	size, maxFailures int
	// down are the nodes that serve nothing. They need no place in the batch, but count as failures until they serve, so that
	// repeating a faulty change breaks no further node.
	down []string
	// ailing nodes count as failures too, but their work interrupts something. They take the first places in the batch.
	ailing []string
	// undisturbed are the nodes that keep serving during their work, and disturbed are those that do not.
	undisturbed, disturbed []string
}

// run calls do for each node. It returns the failures, and the nodes that were not started because there were too many.
func (w window) run(ctx context.Context, do func(context.Context, string) error) (failed map[string]error, untouched []string) {
	type result struct {
		name string
		err  error
	}
	results := make(chan result) // each started node sends one, and run receives all of them
	start := func(name string) { results <- result{name, do(ctx, name)} }
	failed = map[string]error{}
	ungated := slices.Concat(w.undisturbed, w.down)
	gated := slices.Concat(w.ailing, w.disturbed)
	stillDown := len(w.down) + len(w.ailing)
	tolerated := func(next string) bool {
		if slices.Contains(w.ailing, next) { // the work may be its repair
			return len(failed) <= w.maxFailures
		}
		return len(failed)+stillDown <= w.maxFailures
	}
	inBatch, outside := 0, 0
	for {
		for ctx.Err() == nil && len(ungated) > 0 && outside < max(w.size, maxUngated) {
			go start(ungated[0])
			ungated = ungated[1:]
			outside++
		}
		for ctx.Err() == nil && len(gated) > 0 && inBatch < w.size && tolerated(gated[0]) {
			go start(gated[0])
			gated = gated[1:]
			inBatch++
		}
		if inBatch+outside == 0 {
			return failed, slices.Concat(ungated, gated)
		}
		r := <-results
		if r.err != nil {
			failed[r.name] = r.err
		}
		ailing := slices.Contains(w.ailing, r.name)
		if ailing || slices.Contains(w.down, r.name) {
			stillDown--
		}
		if ailing || slices.Contains(w.disturbed, r.name) {
			inBatch--
		} else {
			outside--
		}
	}
}

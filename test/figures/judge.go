// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

const (
	// minRuns is the least number of runs behind a median.
	minRuns = 3
	// maxRejections is how many rejected runs of a step are repeated at most.
	maxRejections = 2
	// Shares of the machine's CPU time. Requests queue for a CPU well before all of it is used.
	idleBelow     = 0.15
	saturatedFrom = 0.8
)

// rejection returns why a run must not be published, or "". Errors of a system are no reason: they are part of its result.
func rejection(r run, needsSpareCPU bool) string {
	if needsSpareCPU && r.Busy >= saturatedFrom {
		return fmt.Sprintf("the CPUs were %.0f %% busy, so the result would have described them instead of the network or the disks", 100*r.Busy)
	}
	for _, k := range slices.Sorted(maps.Keys(r.Values)) {
		figure, _, _ := strings.CutLast(k, "/")
		value := r.Values[k]
		if limit, ok := r.Values[key(figure, floor)]; ok && value < limit {
			return fmt.Sprintf("%s is %v, which is below the physical limit of %v", k, value, limit)
		}
		if limit, ok := r.Values[key(figure, ceiling)]; ok && value > limit {
			return fmt.Sprintf("%s is %v, which is above the physical limit of %v", k, value, limit)
		}
	}
	return ""
}

// collect calls measure until it has returned want runs that reject accepts. measure gets the number that is still
// missing, and may return fewer. If most runs so far were rejected, the cause is unlikely to pass, and none is repeated.
func collect(want int, measure func(missing int) ([]run, error), reject func(run) string) (accepted []run, rejected []string, err error) {
	for len(accepted) < want {
		runs, err := measure(want - len(accepted))
		if err == nil && len(runs) == 0 {
			err = errNoResult
		}
		if err != nil {
			return nil, rejected, err
		}
		for _, r := range runs {
			if why := reject(r); why != "" {
				rejected = append(rejected, why)
			} else {
				accepted = append(accepted, r)
			}
		}
		if len(rejected) > min(maxRejections, len(accepted)) {
			return nil, rejected, errRejected
		}
	}
	return accepted, rejected, nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// A part is one generated section of a page, with one data file.
type part struct {
	name   string
	page   string
	steps  []step
	render func(record) string
}

// A step is one benchmark with its arguments.
type step struct {
	name    string
	program string // in the directory of make figures
	// smokeArgs follow args in smoke mode, and so override them.
	args, smokeArgs string
	// runsFlag sets the number of runs. Without it, each invocation is one run.
	runsFlag string
	runs     int
	takes    time.Duration // all runs, on two cores
	// needsSpareCPU is set if the network, a disk or a timeout is meant to limit the result.
	needsSpareCPU bool
	// countsTraffic is set if the benchmark counts the bytes or connections on the loopback interface. It then gets its own.
	countsTraffic bool
	// isCheck is set if the benchmark passes or fails. It runs once.
	isCheck bool
	// isSingle is set if the benchmark takes too long for a median. It runs once, and its table says so.
	isSingle bool
	// reportsFailures is set if the benchmark exits with 1 after errors that its output describes.
	reportsFailures bool
	parse           func(output []byte) ([]run, error)
}

const (
	benchProgram     = "bench"
	discoveryProgram = "discovery"
	peaksProgram     = "peaks"
)

// parts returns all parts, the most important first.
func parts() []part {
	return []part{
		{"stall", performancePage, []step{stallStep("cluster"), stallStep("leader")}, renderStall},
		{"regions", performancePage, regionSteps(), renderRegions},
		{"discovery", performancePage, []step{discoveryStep()}, renderDiscovery},
		{"idle", performancePage, idle.steps(), idle.render},
		{"fleets", benchmarksPage, fleets.steps(), fleets.render},
		{"restarts", benchmarksPage, restarts.steps(), restarts.render},
		{"deployments", benchmarksPage, deployments.steps(), deployments.render},
		{"costs", benchmarksPage, costs.steps(), costs.render},
		{"zones", benchmarksPage, zoneSteps(), renderZones},
		{"snapshots", benchmarksPage, []step{snapshotStep()}, renderSnapshots},
		{"loopback", performancePage, []step{loopbackStep()}, renderLoopback},
		{"slow-disks", benchmarksPage, slowDiskSteps(), renderSlowDisks},
		{"peaks", benchmarksPage, []step{peaksStep()}, renderPeaks},
		{"overload", benchmarksPage, []step{overloadStep()}, renderOverload},
	}
}

func (p part) takes() (sum time.Duration) {
	for _, st := range p.steps {
		sum += st.takes
	}
	return sum
}

// selectParts parses the value of -parts. An empty list selects all parts.
func selectParts(list string) (selected []part, err error) {
	all := parts()
	if list == "" {
		return all, nil
	}
	var names []string
	for _, p := range all {
		names = append(names, p.name)
	}
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, strings.TrimSpace(name))
		if i < 0 {
			return nil, fmt.Errorf("unknown part %q: use %s", name, strings.Join(names, ", "))
		}
		selected = append(selected, all[i])
	}
	return selected, nil
}

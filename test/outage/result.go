// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"fmt"
	"io"
	"time"
)

// The numeric targets. A run must also have no failed write, no lost write, no restart and no unresponsive agent.
const (
	maxLatency = 100 * time.Millisecond
	maxGrowth  = 300 << 20
)

// result is the outcome of one run.
type result struct {
	observations
	stalledFor      time.Duration
	powerCut        bool
	stall, failback writes
	notServing      error         // why the cluster did not serve from its side disks at the end of the stall
	recovery        time.Duration // until all logs had failed back, or all servers were ready after the power cut
	verified        bool
	lost            []string
}

// missedFigures lists the missed targets that depend on the speed of the machine. On a busy one, requests time out and leaders change.
func (r *result) missedFigures() (missed []string) {
	for _, w := range []tally{r.stall.snapshot(), r.failback.snapshot()} {
		if w.failed > 0 {
			missed = append(missed, fmt.Sprintf("%d writes failed, the first with: %v", w.failed, w.firstErr))
		}
	}
	if r.agentErr != nil {
		missed = append(missed, fmt.Sprintf("an agent did not report its status: %v", r.agentErr))
	}
	if slowest := max(r.stall.snapshot().slowest, r.failback.snapshot().slowest); slowest > maxLatency {
		missed = append(missed, fmt.Sprintf("the slowest write took %v, more than %v", slowest.Round(time.Millisecond), maxLatency))
	}
	if r.growth >= maxGrowth {
		missed = append(missed, fmt.Sprintf("an engine grew by %d MiB, not less than %d", r.growth>>20, maxGrowth>>20))
	}
	return missed
}

// missedGuarantees lists the missed targets that hold on any machine.
func (r *result) missedGuarantees() (missed []string) {
	if r.notServing != nil {
		missed = append(missed, fmt.Sprintf("the cluster did not serve at the end of the stall: %v", r.notServing))
	}
	if len(r.lost) > 0 {
		missed = append(missed, fmt.Sprintf("%d keys lost an acknowledged write, such as %s", len(r.lost), r.lost[0]))
	}
	if r.exit != "" {
		missed = append(missed, "an engine exited: "+r.exit)
	}
	return missed
}

func (r *result) missed() []string { return append(r.missedGuarantees(), r.missedFigures()...) }

func (r *result) print(w io.Writer) {
	row := func(name, format string, args ...any) {
		fmt.Fprintf(w, "%-28s%s\n", name, fmt.Sprintf(format, args...))
	}
	row("boot and data disks stalled", "%v", r.stalledFor)
	row("writes during the stall", "%v", r.stall.snapshot())
	if !r.powerCut {
		row("writes during the failback", "%v", r.failback.snapshot())
	}
	row("resident memory", "grew by %d MiB in the engine that grew most", r.growth>>20)
	row("slowest status of an agent", "%v", r.slowestStatus.Round(time.Millisecond))
	switch {
	case r.recovery == 0:
	case r.powerCut:
		row("ready after the power cut", "%v", r.recovery.Round(100*time.Millisecond))
	default:
		row("time to fail back", "%v", r.recovery.Round(100*time.Millisecond))
	}
	if r.verified {
		row("keys with a lost write", "%d", len(r.lost))
	}
	for _, text := range r.missed() {
		fmt.Fprintln(w, "MISSED:", text)
	}
}

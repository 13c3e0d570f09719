// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command overload measures how three servers with 512 MiB and 1,024 file descriptors each withstand one abusive client.
// It fails if a server exits, an election happens, holdfast status fails, a write of a second client fails or slows down
// more than fivefold, or a refusal takes longer than 100 ms. Both durations are medians.
//
// With -baseline it instead compares the throughput of two binaries, in alternating pairs of runs.
//
// It needs prlimit, and uses addresses in 127.0.77.0/24.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"
)

type options struct {
	holdfast, baseline, loads, workloads string
	duration                             time.Duration
	pairs                                int
}

func main() {
	var o options
	flag.StringVar(&o.holdfast, "holdfast", "bin/holdfast", "`path` of the binary to measure")
	flag.DurationVar(&o.duration, "duration", 2*time.Minute, "duration of each load, or of each run with -baseline")
	flag.StringVar(&o.loads, "loads", strings.Join(loadNames(), ","), "comma-separated `names` of the loads")
	flag.StringVar(&o.baseline, "baseline", "", "`path` of a binary whose throughput is compared")
	flag.StringVar(&o.workloads, "workloads", "", "with -baseline, run only the workloads whose name contains this `text`")
	flag.IntVar(&o.pairs, "pairs", 10, "pairs of runs with -baseline")
	flag.Parse()

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	run := runLoads
	if o.baseline != "" {
		run = compare
	}
	err := run(ctx, o)
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "overload:", err)
		os.Exit(1)
	}
}

func runLoads(ctx context.Context, o options) error {
	var failures []error
	fmt.Println(resultHeader)
	for name := range strings.SplitSeq(o.loads, ",") {
		i := slices.Index(loadNames(), name)
		if i < 0 {
			return fmt.Errorf("unknown load %q: use %s", name, strings.Join(loadNames(), ", "))
		}
		r, err := measure(ctx, o, loads[i])
		if err == nil {
			fmt.Println(r)
			err = r.check()
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if err != nil {
			failures = append(failures, fmt.Errorf("%s: %w", name, err))
		}
	}
	return errors.Join(failures...)
}

func median[T time.Duration | float64](all []T) T {
	if len(all) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(all))[len(all)/2]
}

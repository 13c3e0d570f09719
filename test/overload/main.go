// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/signal"
	"runtime"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
)

type options struct {
	selection
	holdfast, baseline, workloads string
	duration                      time.Duration
	pairs, connections, rate      int
	cpus                          float64
	list, json                    bool
	settings, baselineSettings    settings
}

// The defaults of -duration.
const (
	shortRun = 8 * time.Second
	longRun  = 2 * time.Minute
)

func main() {
	if config := os.Getenv(writerVariable); config != "" {
		if err := runWriter(config); err != nil {
			fmt.Fprintln(os.Stderr, "overload: the second client:", err)
			os.Exit(1)
		}
		return
	}
	o := options{settings: settings{}, baselineSettings: settings{}}
	flag.StringVar(&o.holdfast, "holdfast", "bin/holdfast", "`path` of the binary to measure")
	flag.DurationVar(&o.duration, "duration", 0, fmt.Sprintf("duration of each round or run (default %v, and %v with -baseline or for a fixed load that -loads names)", shortRun, longRun))
	o.register(flag.CommandLine)
	flag.IntVar(&o.connections, "connections", 1100, "`number` of connections to each loaded server; a client node gets twice as many")
	flag.IntVar(&o.rate, "rate", 1000, "`requests` per second of a generated load; a large request counts once per 64 KiB")
	flag.Float64Var(&o.cpus, "cpus", float64(runtime.NumCPU())/(servers+1), "CPU `quota` of each node, which needs root; 0 lets the nodes and the load share the CPUs")
	flag.BoolVar(&o.list, "list", false, "print the selected groups and rounds, and exit")
	flag.BoolVar(&o.json, "json", false, "print each round as one line of JSON")
	flag.StringVar(&o.baseline, "baseline", "", "`path` of a binary whose throughput is compared")
	flag.StringVar(&o.workloads, "workloads", "", "with -baseline, run only the workloads whose name contains this `text`")
	flag.Func("setting", "with -baseline, a cluster setting of the measured binary, as `NAME=VALUE`; may be repeated", o.settings.add)
	flag.Func("baseline-setting", "a cluster setting of the baseline, as `NAME=VALUE`; may be repeated", o.baselineSettings.add)
	flag.IntVar(&o.pairs, "pairs", 10, "pairs of runs with -baseline")
	flag.Parse()
	rounds, err := plan(targetsOf(node.Routes(), listeners()), o.selection)
	if err == nil && (flag.NArg() > 0 || o.connections < 1 || o.rate < 1 || o.cpus < 0 || o.duration < 0) {
		err = fmt.Errorf("-connections, -rate, -cpus and -duration must be positive, and %d arguments are not flags: see -help", flag.NArg())
	}
	if o.baseline == "" && len(o.settings)+len(o.baselineSettings) > 0 {
		err = errors.New("-setting and -baseline-setting need -baseline")
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "overload:", err)
		os.Exit(2)
	}

	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	switch {
	case o.list:
		list(rounds)
	case o.baseline != "":
		o.duration = cmp.Or(o.duration, longRun)
		err = compare(ctx, o)
	default:
		err = run(ctx, o, rounds)
	}
	if stop(); err != nil {
		fmt.Fprintln(os.Stderr, "overload:", err)
		os.Exit(1)
	}
}

func list(rounds []round) {
	listed := map[string]bool{}
	for _, r := range rounds {
		if r.fixed == nil && !listed[r.Group] {
			listed[r.Group] = true
			fmt.Printf("%s:\n  %s\n", r.Group, strings.Join(namesOf(r.targets), "\n  "))
		}
	}
	fmt.Println("rounds:")
	for _, r := range rounds {
		fmt.Println(" ", r)
	}
}

// run measures every round, also after one has failed. Results go to standard output, and progress to standard error.
func run(ctx context.Context, o options, rounds []round) error {
	if _, err := os.Stat(o.holdfast); err != nil {
		return fmt.Errorf("%w: run make build, or set -holdfast", err)
	}
	if o.cpus > 0 {
		if err := cgroup.Check(); err != nil {
			return fmt.Errorf("%w: run this as root, or set -cpus 0", err)
		}
	}
	if !o.json {
		fmt.Println(resultHeader)
	}
	var failed []string
	start := time.Now()
	for i, r := range rounds {
		progress := fmt.Sprintf("[%d/%d] %v", i+1, len(rounds), r)
		if i > 0 {
			progress += fmt.Sprintf(" (about %v left)", (time.Since(start) / time.Duration(i) * time.Duration(len(rounds)-i)).Round(time.Second))
		}
		fmt.Fprintln(os.Stderr, progress)
		res := measure(ctx, o, r)
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if !o.json {
			fmt.Println(res)
		} else if err := json.NewEncoder(os.Stdout).Encode(res); err != nil {
			return err
		}
		if len(res.Failures) > 0 {
			failed = append(failed, res.Rerun)
		}
	}
	if len(failed) > 0 {
		return fmt.Errorf("%d of %d rounds failed. Repeat one with these flags, and add -group 1 to load each of its targets alone:\n  %s",
			len(failed), len(rounds), strings.Join(failed, "\n  "))
	}
	fmt.Fprintf(os.Stderr, "%d rounds passed in %v\n", len(rounds), time.Since(start).Round(time.Second))
	return nil
}

func median[T ~int64 | float64](all []T) T {
	if len(all) == 0 {
		return 0
	}
	return slices.Sorted(slices.Values(all))[len(all)/2]
}

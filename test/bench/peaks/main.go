// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command peaks measures ordinary peaks of load on Holdfast and on Consul, and fails if Holdfast fails a request that Consul
// serves, or takes more than 1.2 times as long. Without Consul on PATH, it measures Holdfast alone, and fails on any error.
//
// Each product runs three servers and a client node with default settings, mutual TLS and default deny. Both clusters run side by
// side, and take turns: each run of a workload is a pair of measurements, whose order alternates. Every condition gets new clusters.
//
// Consul's limits on connections per address are raised, it uses its WAL, and its service mesh and peering are
// disabled. The load uses one token, and HTTP/1.1 with gzip and without retries, like Consul's Go client. The times
// that are compared are the medians of the runs. workloads.go describes the peaks. In the condition busy, two processes
// spin beside the nodes, and in quota, each node has a cgroup with half a CPU.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/product"
)

// options holds the parsed command line.
type options struct {
	holdfast   string
	systems    []string
	workloads  []workload
	conditions []condition
	runs       int
	percent    int
	timeout    time.Duration
	json       bool
	profiles   string
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "peaks:", err)
		os.Exit(1)
	}
}

// run prints the report even after an error or an interrupt, with the cells that were measured until then.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	r, err := measure(ctx, o, stderr)
	switch {
	case len(r.Cells) == 0:
		return err
	case o.json:
		encoder := json.NewEncoder(stdout)
		encoder.SetIndent("", "  ")
		return errors.Join(err, encoder.Encode(r), r.failure())
	}
	return errors.Join(err, r.write(stdout), r.failure())
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("peaks", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.holdfast, "holdfast", "../../bin/holdfast", "`path` of the binary to measure")
	systems := f.String("systems", "", "comma-separated `names` of holdfast and consul (default both, or holdfast if consul is not on PATH)")
	workloadNames := f.String("workloads", strings.Join(namesOf(workloads), ","), "comma-separated `names` of workloads")
	conditionNames := f.String("conditions", strings.Join(namesOf(conditions), ","), "comma-separated `names` of conditions; quota needs root")
	f.IntVar(&o.runs, "runs", 2, "`number` of measurements of each product in each cell")
	f.IntVar(&o.percent, "size", 100, "size of the workloads in `percent`")
	f.DurationVar(&o.timeout, "timeout", 90*time.Second, "time after which a start or a run counts as failed")
	f.BoolVar(&o.json, "json", false, "print the report as JSON")
	f.StringVar(&o.profiles, "profiles", "", "`directory` for CPU profiles of Holdfast's nodes, which are taken in additional runs")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	switch {
	case f.NArg() > 0:
		return o, fmt.Errorf("unknown argument %q: see -help", f.Arg(0))
	case o.runs < 1 || o.percent < 1 || o.timeout <= 0:
		return o, fmt.Errorf("-runs %d, -size %d, -timeout %v: use positive values", o.runs, o.percent, o.timeout)
	}
	if *systems != "" {
		o.systems = strings.Split(*systems, ",")
	}
	for _, name := range o.systems {
		if name != product.HoldfastName && name != product.ConsulName {
			return o, fmt.Errorf("-systems: unknown system %q: use %s or %s", name, product.HoldfastName, product.ConsulName)
		}
	}
	if o.workloads, err = choose(workloads, *workloadNames); err != nil {
		return o, fmt.Errorf("-workloads: %w", err)
	}
	if o.conditions, err = choose(conditions, *conditionNames); err != nil {
		return o, fmt.Errorf("-conditions: %w", err)
	}
	return o, nil
}

func namesOf[T fmt.Stringer](all []T) (names []string) {
	for _, item := range all {
		names = append(names, item.String())
	}
	return names
}

// choose returns the items that a comma-separated list names, in its order.
func choose[T fmt.Stringer](all []T, list string) (chosen []T, err error) {
	for name := range strings.SplitSeq(list, ",") {
		i := slices.Index(namesOf(all), strings.TrimSpace(name))
		if i < 0 {
			return nil, fmt.Errorf("unknown name %q: use %s", name, strings.Join(namesOf(all), ", "))
		}
		chosen = append(chosen, all[i])
	}
	return chosen, nil
}

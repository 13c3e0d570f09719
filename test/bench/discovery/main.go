// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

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
)

// options holds the parsed command line.
type options struct {
	holdfast  string
	baseline  string
	systems   []string
	workloads []workload
	size      size
	runs      int
	duration  time.Duration
	limit     time.Duration
	timeout   time.Duration
	total     time.Duration // 0 means no limit
	gzip      bool
	staleKeys bool
	json      bool
	profiles  string
}

func main() {
	runProbeIfRequested()
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:], os.Stdout, os.Stderr)
	stop()
	if err != nil && !errors.Is(err, flag.ErrHelp) {
		fmt.Fprintln(os.Stderr, "discovery:", err)
		os.Exit(1)
	}
}

// run prints the report even after an error or an interrupt, with the workloads that were measured until then.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) error {
	o, err := parse(args, stderr)
	if err != nil {
		return err
	}
	r, err := measure(ctx, o, stderr)
	switch {
	case r == nil:
		return err
	case o.json:
		encoder := json.NewEncoder(stdout)
		encoder.SetIndent("", "  ")
		return errors.Join(err, encoder.Encode(r), r.failure())
	}
	return errors.Join(err, r.write(stdout), r.failure())
}

func parse(args []string, stderr io.Writer) (o options, err error) {
	f := flag.NewFlagSet("discovery", flag.ContinueOnError)
	f.SetOutput(stderr)
	f.StringVar(&o.holdfast, "holdfast", "../../bin/holdfast", "`path` of the binary to measure")
	f.StringVar(&o.baseline, "baseline", "", "`path` of another binary of Holdfast, which takes the place of Consul")
	systems := f.String("systems", "", "comma-separated `names` of holdfast and consul (default both, or holdfast if consul is not on PATH)")
	selected := f.String("workloads", "all", "comma-separated `names` of workloads or groups, such as dns,watch/large, or targets for those with their own targets; a name after - is excluded")
	list := f.Bool("list", false, "list the workloads, and exit")
	nodes := f.Int("size", 10000, "`number` of catalog nodes and of sessions, a multiple of 100; a fifth as many watchers")
	keys := f.Int("keys", 0, "`number` of keys (default 20 times -size)")
	f.IntVar(&o.runs, "runs", 3, "`number` of runs of each workload; the report has their medians")
	f.DurationVar(&o.duration, "duration", 500*time.Millisecond, "length of one run of a load")
	f.DurationVar(&o.limit, "limit", 20*time.Second, "skip the further runs of a workload that would exceed this time, unless it has its own targets")
	f.DurationVar(&o.timeout, "timeout", 90*time.Second, "time after which a request, a change or a restart counts as failed")
	f.DurationVar(&o.total, "time", 0, "skip what has not finished after this time, of which Consul leaves a third to Holdfast; 0 means no limit")
	f.BoolVar(&o.gzip, "gzip", true, "accept gzip, as Consul's Go client does")
	f.BoolVar(&o.staleKeys, "stale-keys", false, "use stale reads in the workloads keywatch and token")
	f.BoolVar(&o.json, "json", false, "print the report as JSON")
	f.StringVar(&o.profiles, "profiles", "", "`directory` for CPU profiles of Holdfast's nodes, which are taken in additional runs")
	if err := f.Parse(args); err != nil {
		return o, err
	}
	switch {
	case f.NArg() > 0:
		return o, fmt.Errorf("unknown argument %q: see -help", f.Arg(0))
	case o.baseline != "" && *systems != "":
		return o, errors.New("-baseline selects both systems: remove -systems")
	case *nodes < 100 || *nodes%100 != 0:
		return o, fmt.Errorf("-size %d: use a positive multiple of 100", *nodes)
	case o.runs < 1 || *keys < 0:
		return o, fmt.Errorf("-runs %d, -keys %d: use positive numbers", o.runs, *keys)
	case o.duration <= 0 || o.limit <= 0 || o.timeout <= 0 || o.total < 0:
		return o, fmt.Errorf("-duration %v, -limit %v, -timeout %v, -time %v: use positive durations", o.duration, o.limit, o.timeout, o.total)
	}
	if *systems != "" {
		o.systems = strings.Split(*systems, ",")
	}
	for _, name := range o.systems {
		if name != holdfastName && name != consulName {
			return o, fmt.Errorf("-systems: unknown system %q: use %s or %s", name, holdfastName, consulName)
		}
	}
	o.size = newSize(*nodes, *keys)
	if o.workloads, err = selectWorkloads(workloads(o.size), *selected); err != nil || !*list {
		return o, err
	}
	for _, w := range o.workloads {
		fmt.Fprintf(stderr, "%-24s %s\n", w.name, w.title)
	}
	return o, flag.ErrHelp
}

// selectWorkloads applies the value of -workloads. The workloads keep their order.
func selectWorkloads(all []workload, list string) ([]workload, error) {
	chosen := map[string]bool{}
	for word := range strings.SplitSeq(list, ",") {
		name, exclude := strings.CutPrefix(strings.TrimSpace(word), "-")
		found := false
		for _, w := range all {
			if name == "all" || name == "targets" && w.targets != nil || name == w.name || strings.HasPrefix(w.name, name+"/") {
				chosen[w.name], found = !exclude, true
			}
		}
		if !found {
			return nil, fmt.Errorf("-workloads: unknown workload %q: see -list", name)
		}
	}
	if all = slices.DeleteFunc(all, func(w workload) bool { return !chosen[w.name] }); len(all) == 0 {
		return nil, fmt.Errorf("-workloads %s selects nothing: to exclude workloads, start with all", list)
	}
	return all, nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command bench measures a three-node cluster on the local machine and compares it with the bare disk, with a minimal
// program that only sends and syncs, and with etcd if -peers is set. It has two other modes:
//
//   - -scenario measures client latency while disks hang, compared with etcd and with the engine without failover.
//   - -topology measures servers in different zones or regions, with TLS.
//
// As root, each node gets its own ext4 file system on a loop device. Otherwise it gets a directory. As root, everything
// also runs in a mount and a PID namespace, so that when the benchmark exits, even on SIGKILL, the kernel kills the
// nodes, unmounts their disks and frees the space.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
)

// options holds the parsed command line.
type options struct {
	nodes       int // per cluster
	holdfast    string
	peers       bool
	etcd        string
	backend     string
	target      string
	dir         string
	network     string
	writers     []int
	readers     []int
	valueSize   int
	keys        int
	connections int
	plain       bool
	duration    time.Duration
	warmup      time.Duration
	rounds      int
	json        bool
	diskSize    int64
	scenarios   []scenario // without stall scenarios, throughput and latency are measured
	rate        float64
	clients     int
	systems     []string // systems to run in the scenarios
	runs        int      // per stall scenario and per topology row
	topology    topologyOptions
}

// thawerArg is the argument that starts the process that freezes and thaws disks.
const thawerArg = "thawer"

func main() {
	if len(os.Args) == 2 && os.Args[1] == "load" {
		exit(load.Main(context.Background(), os.Stdin, os.Stdout, connect))
	}
	if len(os.Args) == 2 && os.Args[1] == minimalLoadArg {
		exit(load.Main(context.Background(), os.Stdin, os.Stdout, connectMinimal))
	}
	if len(os.Args) >= 4 && os.Args[1] == minimalNodeArg {
		exit(serveMinimal(context.Background(), os.Args[2], os.Args[3], os.Args[4:]))
	}
	if len(os.Args) == 2 && os.Args[1] == thawerArg {
		exit(stall.Serve())
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	exit(run(ctx, os.Args[1:]))
}

func exit(err error) {
	var code exitCode
	switch {
	case err == nil:
		os.Exit(0)
	case errors.As(err, &code):
		os.Exit(int(code)) // the inner process has printed the error
	case errors.Is(err, flag.ErrHelp):
		os.Exit(2)
	}
	fmt.Fprintln(os.Stderr, "bench:", err)
	os.Exit(1)
}

func run(ctx context.Context, args []string) error {
	o, err := parse(args, os.Stderr)
	if err != nil {
		return err
	}
	if o.holdfast, err = filepath.Abs(o.holdfast); err != nil {
		return err
	}
	if _, err := os.Stat(o.holdfast); err != nil {
		return fmt.Errorf("no engine to measure: %w: run make build, or name it with -holdfast", err)
	}
	if o.peers {
		if o.etcd == "" {
			o.etcd = filepath.Join(filepath.Dir(o.holdfast), "etcdpeer")
			progress("building etcd (some minutes the first time)")
			if err := buildPeer(ctx, o.etcd); err != nil {
				return err
			}
		}
		if o.etcd, err = filepath.Abs(o.etcd); err != nil {
			return err
		}
	}
	if os.Getuid() == 0 && !inNamespace() {
		return enterNamespace(ctx, o, args)
	}
	var report interface{ writeText(w io.Writer) error }
	switch {
	case len(o.topology.rows) > 0:
		report, err = measureTopology(ctx, o)
	case len(o.scenarios) > 0:
		report, err = measureStalls(ctx, o)
	default:
		report, err = measure(ctx, o)
	}
	if err != nil {
		return err
	}
	if o.json {
		return writeJSON(os.Stdout, report)
	}
	return report.writeText(os.Stdout)
}

func parse(args []string, errOut io.Writer) (options, error) {
	o := options{nodes: 3}
	f := flag.NewFlagSet("bench", flag.ContinueOnError)
	f.SetOutput(errOut)
	f.StringVar(&o.holdfast, "holdfast", "../../bin/holdfast", "the engine's `program`")
	f.BoolVar(&o.peers, "peers", false, "measure etcd too, pair by pair")
	f.StringVar(&o.etcd, "etcd", "", "a built etcdpeer `program`; empty: build it beside the engine")
	f.StringVar(&o.backend, "backend", "wal", "raft_logstore.backend: wal or boltdb")
	f.StringVar(&o.target, "target", "all", "nodes that clients talk to: all, or leader")
	f.StringVar(&o.dir, "dir", os.TempDir(), "`directory` on the disk to measure")
	f.StringVar(&o.network, "net", "127.0.35", "first three bytes of the `addresses`; the last byte is between 1 and 43")
	writers := f.String("writers", "1,16,64,256", "numbers of writing `clients`")
	readers := f.String("readers", "64", "numbers of reading `clients`; empty: no reads")
	f.IntVar(&o.valueSize, "value-size", 256, "`bytes` of each value")
	f.IntVar(&o.keys, "keys", 10000, "`number` of keys, used with equal probability")
	f.IntVar(&o.connections, "etcd-clients", 1, "client `objects` that etcd's load shares; with one it is fastest here")
	f.BoolVar(&o.plain, "net-http", false, "send Holdfast's requests with net/http's transport, as other clients than engine/api do")
	f.DurationVar(&o.duration, "duration", 5*time.Second, "window of each measurement")
	f.DurationVar(&o.warmup, "warmup", time.Second, "time before it")
	f.IntVar(&o.rounds, "rounds", 3, "`times` that everything is measured; medians are shown")
	f.BoolVar(&o.json, "json", false, "print JSON")
	stalls := f.String("scenario", "", "measure stalls instead: `names` of scenarios with commas, or all; see -list")
	systems := f.String("systems", "all", "the scenarios' systems: comma-separated `names` of "+strings.Join(stallSystems, ", "))
	list := f.Bool("list", false, "list the scenarios and rows, and exit")
	brief := f.Bool("short", false, "the scenarios' short form, each below a minute for a system")
	margin := f.Duration("margin", 0, "time of load before the first stall and after the last; 0 keeps each scenario's own")
	f.Float64Var(&o.rate, "rate", 200, "the scenarios' `writes` per second of all clients")
	f.IntVar(&o.clients, "clients", 16, "the scenarios' `number` of clients")
	f.Int64Var(&o.diskSize, "disk-size", 4<<30, "`bytes` of each node's sparse disk")
	f.IntVar(&o.runs, "runs", 5, "`number` of runs of each stall and of each row of a topology; medians are shown")
	selectRows := o.topology.register(f)
	if err := f.Parse(args); err != nil {
		return o, flag.ErrHelp
	}
	if f.NArg() > 0 {
		return o, fmt.Errorf("unknown argument %q: see bench -h", f.Arg(0))
	}
	if *list {
		for _, s := range scenarios(*brief) {
			fmt.Fprintf(errOut, "%-9s %s\n", s.name, s.title)
		}
		listRows(errOut)
		return o, flag.ErrHelp
	}
	err := selectRows()
	if err != nil {
		return o, err
	}
	if o.scenarios, err = chosen(*stalls, *brief); err != nil {
		return o, err
	}
	if err := setMargin(o.scenarios, *margin); err != nil {
		return o, err
	}
	if o.systems, err = choose("-systems", *systems, stallSystems, func(s string) string { return s }); err != nil {
		return o, err
	}
	if o.writers, err = numbers("-writers", *writers); err != nil {
		return o, err
	}
	if o.readers, err = numbers("-readers", *readers); err != nil {
		return o, err
	}
	switch {
	case o.target != "all" && o.target != "leader":
		return o, fmt.Errorf("-target %s: use all or leader", o.target)
	case len(o.topology.rows) > 0 && len(o.scenarios) > 0:
		return o, errors.New("-topology and -rows cannot be combined with -scenario")
	case o.rounds < 1 || o.runs < 1:
		return o, fmt.Errorf("-rounds %d, -runs %d: use 1 or more", o.rounds, o.runs)
	case o.duration <= 0 || o.warmup < 0:
		return o, fmt.Errorf("-duration %v, -warmup %v: use positive durations", o.duration, o.warmup)
	case !(o.rate > 0) || o.clients < 1:
		return o, fmt.Errorf("-rate %v, -clients %d: use positive numbers", o.rate, o.clients)
	case o.keys < 1 || o.valueSize < 1:
		return o, fmt.Errorf("-keys %d, -value-size %d: use positive numbers", o.keys, o.valueSize)
	case len(o.writers)+len(o.readers) == 0:
		return o, errors.New("nothing to measure: -writers and -readers are empty")
	}
	return o, nil
}

// choose parses a flag value that is empty, "all", or a comma-separated list of names, and returns the selected items.
func choose[T any](option, list string, all []T, name func(T) string) (some []T, err error) {
	switch list {
	case "":
		return nil, nil
	case "all":
		return all, nil
	}
	var names []string
	for _, one := range all {
		names = append(names, name(one))
	}
	for word := range strings.SplitSeq(list, ",") {
		i := slices.Index(names, strings.TrimSpace(word))
		if i < 0 {
			return nil, fmt.Errorf("%s: %q is not one of all, %s", option, word, strings.Join(names, ", "))
		}
		some = append(some, all[i])
	}
	return some, nil
}

func numbers(name, list string) ([]int, error) {
	var out []int
	for word := range strings.SplitSeq(list, ",") {
		if word = strings.TrimSpace(word); word == "" {
			continue
		}
		n, err := strconv.Atoi(word)
		if err != nil || n < 1 {
			return nil, fmt.Errorf("%s: %q is not a number of clients", name, word)
		}
		out = append(out, n)
	}
	return out, nil
}

func address(o options, last int) string { return fmt.Sprintf("%s.%d", o.network, last) }

func nodeName(i int) string { return fmt.Sprintf("n%d", i+1) }

// progress logs to stderr. Stdout is reserved for the result.
func progress(format string, args ...any) {
	fmt.Fprintf(os.Stderr, time.Now().Format("15:04:05 ")+format+"\n", args...)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"runtime"
	"runtime/debug"
	"slices"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/targets"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baredisk"
)

// topologyOptions are the flags of the benchmarks across zones and regions.
type topologyOptions struct {
	rows         []targets.Row
	soak         time.Duration
	engineConfig string
	artifacts    string
}

// register defines the flags. The function that it returns selects the rows once they are parsed.
func (t *topologyOptions) register(f *flag.FlagSet) func() error {
	topology := f.String("topology", "", "measure across a simulated network with TLS: `zones`, regions or all; or on slow disks: flushes")
	rows := f.String("rows", "", "measure only these rows of the topologies: comma-separated `names`; see -list")
	f.DurationVar(&t.soak, "soak", 20*time.Minute, "duration of the row elections")
	f.StringVar(&t.engineConfig, "engine-config", "", "additional configuration `file` for the engines of a topology")
	f.StringVar(&t.artifacts, "artifacts", "", "`directory` that receives the server logs of a topology, and the leader's CPU profiles")
	return func() (err error) {
		switch {
		case !slices.Contains([]string{"", "zones", "regions", "all", "flushes"}, *topology):
			return fmt.Errorf("-topology %s: use zones, regions, all or flushes", *topology)
		case t.soak <= 0:
			return fmt.Errorf("-soak %v: use a positive duration", t.soak)
		case *rows != "":
			t.rows, err = choose("-rows", *rows, targets.Rows(), func(r targets.Row) string { return r.Name })
		case *topology != "":
			t.rows = slices.DeleteFunc(targets.Rows(), func(r targets.Row) bool {
				if r.Topology == cluster.Flushes || *topology == cluster.Flushes.Name {
					return r.Topology.Name != *topology
				}
				return r.Soak || *topology != "all" && (*topology == "zones") != (r.Topology == cluster.Zones)
			})
		}
		return err
	}
}

func listRows(w io.Writer) {
	fmt.Fprintln(w, "\nRows:")
	for _, r := range targets.Rows() {
		fmt.Fprintf(w, "%-16s %s: %s\n", r.Name, r.Topology.Name, r.Title)
	}
}

type topologyReport struct {
	Machine machine `json:"machine"`
	targets.Report
}

func (r topologyReport) writeText(w io.Writer) error {
	fmt.Fprintf(w, "3 servers with mutual TLS. Linux %s, %d CPUs for the servers, the network and the clients.\n", r.Machine.Kernel, r.Machine.Processors)
	return r.Write(w)
}

func measureTopology(ctx context.Context, o options) (r topologyReport, err error) {
	if !inNamespace() {
		return r, errors.New("topologies need root, for network namespaces: run `sudo make bench TOPOLOGY=all`")
	}
	// This process forwards the packets, which must not wait for its clients or for its garbage collector.
	runtime.GOMAXPROCS(max(8, runtime.NumCPU()))
	debug.SetGCPercent(800)
	thawer, err := attachThawer()
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, thawer.Close()) }()
	work, remove, err := makeWork()
	if err != nil {
		return r, err
	}
	defer remove()
	env := cluster.Environment{Dir: work, Artifacts: o.topology.artifacts, Disks: loopDisks{o.dir, work, thawer}}
	if env.Certs, err = cluster.IssueCerts(ctx, o.holdfast, work); err != nil {
		return r, err
	}
	plan := targets.Plan{
		Rows: o.topology.rows, Runs: o.runs, Warmup: o.warmup, Duration: o.duration, Soak: o.topology.soak,
		Environment: env, Holdfast: cluster.Holdfast{Binary: o.holdfast, ConfigFile: o.topology.engineConfig}, Progress: progress,
	}
	if o.peers {
		if plan.Etcd, err = cluster.Etcd(o.etcd); err != nil {
			return r, err
		}
	}
	r.Machine = newReport(o, nil).Machine
	if r.Report, err = plan.Run(ctx); err != nil {
		return r, interrupted(ctx, err)
	}
	return r, nil
}

// loopDisks implements cluster.Disks with images in dir, mounted below work.
type loopDisks struct {
	dir, work string
	thawer    *stall.Thawer
}

func (d loopDisks) Create(ctx context.Context, name string) (string, error) {
	return makeDisk(ctx, d.dir, d.work, name, sideSize)
}

func (d loopDisks) Settle(ctx context.Context) error { return baredisk.Settle(ctx, d.dir) }

func (d loopDisks) Hang(ctx context.Context, disk string, duration time.Duration) error {
	return hangOne(ctx, d.thawer, disk, duration)
}

func (loopDisks) Remove(disk string) error {
	return errors.Join(syscall.Unmount(disk, 0), os.Remove(disk))
}

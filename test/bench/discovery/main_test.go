// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/cgroup"
)

// smallest returns the options of the smallest size, without Consul. It checks afterwards that no process or file remains.
func smallest(t *testing.T) options {
	if testing.Short() {
		t.Skip("too slow for -short: make test-long SUITE=discovery runs this")
	}
	o, err := parse([]string{
		"-holdfast", cmp.Or(os.Getenv("HOLDFAST_BINARY"), "../../../bin/holdfast"), "-systems", holdfastName, "-size", "100", "-keys", "200", "-runs", "1", "-duration", "10ms",
	}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Cleanup(func() {
		if left, _ := filepath.Glob(filepath.Join(dir, "*")); len(left) > 0 {
			t.Errorf("the run left %v", left)
		}
		threads, _ := filepath.Glob("/proc/self/task/*/children")
		for _, file := range threads {
			if children, _ := os.ReadFile(file); len(children) > 0 {
				t.Errorf("processes still run: %s", children)
			}
		}
	})
	return o
}

// Every workload yields figures without an error. A busy machine may cause elections, during which requests fail, so
// workloads with errors are repeated. A wrong response is never excused.
func TestWorkloads(t *testing.T) {
	o := smallest(t)
	if err := cgroup.Check(); err != nil {
		t.Logf("the restart with a CPU quota is not tested: %v", err)
		o.workloads = slices.DeleteFunc(o.workloads, func(w workload) bool { return w.stage == restartStage || w.stage == clientRestartStage })
	}
	for attempt := 1; len(o.workloads) > 0; attempt++ {
		if attempt > 3 {
			t.Fatalf("%d workloads keep failing, such as %s", len(o.workloads), o.workloads[0].name)
		}
		r, err := measure(t.Context(), o, t.Output())
		if r == nil {
			t.Fatal(err)
		}
		for _, res := range r.Workloads {
			if p := res.Problems[holdfastName]; p.Wrong > 0 {
				t.Fatalf("%s: %s", res.Name, p)
			} else if p.Errors == 0 && slices.ContainsFunc(res.Rows, func(r *row) bool { return r.figure != slowestWrite }) {
				o.workloads = slices.DeleteFunc(o.workloads, func(w workload) bool { return w.name == res.Name })
			}
		}
	}
}

// A workload that kills a server fails, and the next one gets a new cluster and saves profiles. An interrupt keeps the
// results so far.
func TestFailureAndInterrupt(t *testing.T) {
	o := smallest(t)
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	o.profiles = t.TempDir()
	o.workloads = []workload{
		{name: "kill", measure: func(_ context.Context, t *trial) error { t.servers[0].Kill(); return nil }},
		{name: "next", measure: idle(leaderRole)},
		{name: "interrupt", measure: func(context.Context, *trial) error { interrupt(); return nil }},
	}
	r, err := measure(ctx, o, t.Output())
	if !errors.Is(err, errInterrupted) {
		t.Fatalf("got %v, want an interrupt", err)
	}
	got := map[string]int{}
	for _, res := range r.Workloads {
		got[res.Name] = res.Problems[holdfastName].Errors
	}
	if diff := gocmp.Diff(map[string]int{"kill": 1, "next": 0}, got); diff != "" {
		t.Errorf("errors by workload (-want +got):\n%s", diff)
	}
	if diff := gocmp.Diff([]string{"holdfast interrupt"}, r.Skipped); diff != "" {
		t.Errorf("skipped (-want +got):\n%s", diff)
	}
	if files, _ := filepath.Glob(filepath.Join(o.profiles, "next.*.pprof")); len(files) != serverCount+catalogStage.clientNodes() {
		t.Errorf("got the profiles %v, want one of each node", files)
	}
}

func TestShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := &plan{options: options{total: 10 * time.Minute}, started: time.Now()}
		time.Sleep(time.Minute)
		for last, want := range map[bool]time.Duration{false: 6 * time.Minute, true: 9 * time.Minute} {
			ctx, cancel := p.share(t.Context(), last)
			if deadline, _ := ctx.Deadline(); time.Until(deadline) != want {
				t.Errorf("last system: %t: got %v, want %v", last, time.Until(deadline), want)
			}
			cancel()
		}
	})
}

func TestParse(t *testing.T) {
	o, err := parse([]string{"-workloads", "idle, targets,-read,-dns,-token,-keywatch,-keys,-churn,-clients,-idle/cluster,-fleet,-session,-watch,watch/large"}, io.Discard)
	if err != nil {
		t.Fatal(err)
	}
	var names []string
	for _, w := range o.workloads {
		names = append(names, w.name)
	}
	if diff := gocmp.Diff([]string{"idle/empty", "idle/catalog", "watch/large", "outage"}, names); diff != "" {
		t.Errorf("workloads (-want +got):\n%s", diff)
	}
	want := size{Nodes: 10000, Watchers: 2000, Large: 1000, Medium: 200, Sessions: 10000, Contenders: 200, PrefixKeys: 1000, Keys: 200000}
	if o.size != want {
		t.Errorf("the default size is %+v, want %+v", o.size, want)
	}
	for _, args := range [][]string{
		{"-size", "0"}, {"-size", "150"}, {"-runs", "0"}, {"-keys", "-1"}, {"-duration", "0s"}, {"-time", "-1s"}, {"-systems", "etcd"},
		{"-systems", "consul", "-baseline", "old"},
		{"-workloads", "dn"}, {"-workloads", "-dns"}, {"-workloads", ""}, {"extra"},
	} {
		if _, err := parse(args, io.Discard); err == nil {
			t.Errorf("%q: no error", args)
		}
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Command snapshots measures how long it takes to save and restore many keys, and how that affects concurrent writes.
// It then measures the start of a server that has these keys, and of one that must fetch them. It runs three engines on the
// local machine, in a directory that it removes afterwards.
package main

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/node"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/store"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baredisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

type options struct {
	holdfast, dir string
	keys, value   int
	rate          float64
	clients       int
	port          int
	idle          time.Duration
	json          bool
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	var o options
	flag.StringVar(&o.holdfast, "holdfast", "bin/holdfast", "the `program` to measure")
	flag.StringVar(&o.dir, "dir", "", "an existing `directory` on the disk to use; the system's for temporary files without it")
	flag.IntVar(&o.keys, "keys", 1_000_000, "how `many` keys")
	flag.IntVar(&o.value, "value", 256, "`bytes` of each value, at random")
	flag.Float64Var(&o.rate, "rate", 200, "writes per `second` meanwhile")
	flag.IntVar(&o.clients, "clients", 16, "how `many` clients write them")
	flag.IntVar(&o.port, "port", 28300, "a free `port`; so have to be the two behind it, and those 100 and 200 higher")
	flag.DurationVar(&o.idle, "idle", 10*time.Second, "how long the writes are measured without a save or a restore")
	flag.BoolVar(&o.json, "json", false, "print each step as one line of JSON")
	flag.Parse()
	if err := run(ctx, &o); err != nil {
		fmt.Fprintln(os.Stderr, "snapshots:", err)
		stop()
		os.Exit(1)
	}
}

func run(ctx context.Context, o *options) (err error) {
	if o.holdfast, err = filepath.Abs(o.holdfast); err != nil {
		return err
	}
	dir, err := os.MkdirTemp(o.dir, "holdfast-snapshots-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	c := &cluster{options: o, dir: dir}
	defer c.stop()
	if err := c.start(ctx); err != nil {
		return err
	}
	file := filepath.Join(dir, "backup.snap")
	begun := time.Now()
	if err := makeArchive(ctx, o, dir, file); err != nil {
		return err
	}
	fmt.Fprintf(os.Stderr, "%d keys of %d bytes were written and saved in %v\n", o.keys, o.value, time.Since(begun).Round(time.Second))
	if !o.json {
		fmt.Printf("%-16s %8s %9s %7s %9s %9s %9s %10s %12s %9s\n", "", "takes", "writes", "errors", "p99", "worst", "worst at", "bare disk", "peak memory", "CPU time")
	}
	restore := func(ctx context.Context) error {
		return c.command(ctx, c.follower, "snapshot", "restore", "-other-cluster", file)
	}
	for _, step := range []struct {
		name string
		do   func(context.Context) error
	}{
		{"restore-empty", restore},
		{"idle", func(ctx context.Context) error { return pause(ctx, o.idle) }},
		{"save-follower", func(ctx context.Context) error { return c.command(ctx, c.follower, "snapshot", "save", file+".1") }},
		{"save-leader", func(ctx context.Context) error { return c.command(ctx, c.leader, "snapshot", "save", file+".2") }},
		{"save-replacing", func(ctx context.Context) error { return c.command(ctx, c.leader, "snapshot", "save", file) }},
		{"restore-full", restore},
	} {
		if err := c.measure(ctx, step.name, step.do); err != nil {
			return fmt.Errorf("%s: %w", step.name, err)
		}
	}
	c.engines[c.follower].Kill()
	if err := c.restart(ctx, "start", c.follower); err != nil {
		return err
	}
	c.engines[c.follower].Kill()
	if err := os.RemoveAll(c.store(c.follower)); err != nil {
		return err
	}
	return c.restart(ctx, "catch-up", c.follower)
}

// A result is what was measured during one step.
type result struct {
	Step    string           `json:"step"`
	Keys    int              `json:"keys"`
	Value   int              `json:"value_bytes"`
	Took    time.Duration    `json:"took_ns"`
	Writes  pace.Summary     `json:"writes"`
	WorstAt time.Duration    `json:"worst_at_ns"`
	Bare    baredisk.Latency `json:"bare_disk"`
	Memory  int64            `json:"peak_memory_bytes"` // of the engine that had the most
	CPU     time.Duration    `json:"cpu_ns"`            // of all engines
}

func (o *options) report(r result) error {
	if r.Keys, r.Value = o.keys, o.value; o.json {
		return json.NewEncoder(os.Stdout).Encode(r)
	}
	_, err := fmt.Printf("%-16s %7.1fs %9d %7d %9v %9v %8.1fs %10v %9d MB %8.2fs\n", r.Step, r.Took.Seconds(), r.Writes.Acknowledged, r.Writes.Errors,
		r.Writes.P99.Round(time.Millisecond), r.Writes.Worst.Round(time.Millisecond), r.WorstAt.Seconds(), r.Bare.Worst.Round(time.Millisecond), r.Memory/1e6,
		r.CPU.Seconds())
	return err
}

// restart starts an engine that was killed, and measures the time until it has caught up. No client writes meanwhile.
func (c *cluster) restart(ctx context.Context, name string, i int) error {
	before, err := harness.Total(slices.Concat(c.engines[:i], c.engines[i+1:])...)
	if err != nil {
		return err
	}
	begun := time.Now()
	started, err := c.launch(i)
	if err != nil {
		return err
	}
	c.engines[i] = started
	_, err = wait.Poll(ctx, 20*time.Millisecond, 10*time.Minute, func(ctx context.Context) error { return ready(ctx, c.http[i]) })
	if err != nil {
		return fmt.Errorf("the restarted engine did not become ready: %w", err)
	}
	r := result{Step: name, Took: time.Since(begun)}
	if r.CPU, err = c.cpuSince(before); err != nil {
		return err
	}
	if r.Memory, err = peakMemory(started); err != nil {
		return err
	}
	return c.report(r)
}

// cpuSince returns the CPU time that the engines have used since an earlier total.
func (c *cluster) cpuSince(before harness.Usage) (time.Duration, error) {
	now, err := harness.Total(c.engines...)
	return now.CPU - before.CPU, err
}

func ready(ctx context.Context, address string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+"/_status/ready", nil)
	if err != nil {
		return err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return errors.New(resp.Status)
	}
	return nil
}

// measure calls do while clients write. It also reports the slowest sync of another file on the same disk.
func (c *cluster) measure(ctx context.Context, name string, do func(context.Context) error) error {
	if err := baredisk.Settle(ctx, c.dir); err != nil {
		return err
	}
	if err := resetPeakMemory(c.engines...); err != nil {
		return err
	}
	before, err := harness.Total(c.engines...)
	if err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	bare, err := baredisk.Watch(watching, c.dir)
	if err != nil {
		return err
	}
	var mu sync.Mutex
	var ops []pace.Op
	run := rand.Uint32()
	put := func(ctx context.Context, client, seq int) error {
		return c.api[client%len(c.api)].Put(ctx, fmt.Sprintf("live/%x/%d/%d", run, client, seq), []byte("v"), api.Write{})
	}
	l, err := pace.Start(ctx, pace.Plan{Clients: c.clients, Rate: c.rate, Timeout: 30 * time.Second}, put, func(o pace.Op) {
		mu.Lock()
		defer mu.Unlock()
		ops = append(ops, o)
	})
	if err != nil {
		return err
	}
	begun := time.Now()
	err = do(ctx)
	r := result{Step: name, Took: time.Since(begun)}
	l.Stop(time.Minute)
	stop()
	if r.Writes, r.Bare = pace.Summarize(ops), <-bare; err != nil {
		return err
	}
	for _, op := range ops {
		if op.Latency() == r.Writes.Worst {
			r.WorstAt = op.Due.Sub(begun)
		}
	}
	if r.CPU, err = c.cpuSince(before); err != nil {
		return err
	}
	if r.Memory, err = peakMemory(c.engines...); err != nil {
		return err
	}
	return c.report(r)
}

func pause(ctx context.Context, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// cluster is three engines.
type cluster struct {
	*options
	dir              string
	engines          []*harness.Process
	join, http       []string
	api              []*api.Client // each prefers a different engine
	leader, follower int
}

func (c *cluster) start(ctx context.Context) error {
	for i := range 3 {
		c.join = append(c.join, fmt.Sprintf("127.0.0.1:%d", c.port+i))
		c.http = append(c.http, fmt.Sprintf("127.0.0.1:%d", c.port+100+i))
	}
	for i := range 3 {
		p, err := c.launch(i)
		if err != nil {
			return err
		}
		c.engines = append(c.engines, p)
		client, err := api.New(api.Config{Addresses: append([]string{c.http[i]}, c.http...)})
		if err != nil {
			return err
		}
		c.api = append(c.api, client)
	}
	_, err := wait.Poll(ctx, 100*time.Millisecond, time.Minute, func(ctx context.Context) (err error) {
		c.leader, err = harness.AskLeader(ctx, c.api[0], c.join)
		return err
	})
	if err != nil {
		return fmt.Errorf("waiting for a leader: %w", err)
	}
	c.follower = (c.leader + 1) % 3
	return nil
}

func (c *cluster) store(i int) string { return filepath.Join(c.dir, fmt.Sprint("store", i)) }

func (c *cluster) launch(i int) (*harness.Process, error) {
	argv := harness.Holdfast{c.holdfast}.CockroachStyle("--store=path="+c.store(i), "--wal-failover=disabled",
		"--listen-addr="+c.join[i], "--http-addr="+c.http[i], "--join="+strings.Join(c.join, ","))
	return harness.Start(argv, harness.Options{Log: filepath.Join(c.dir, fmt.Sprint("log", i)), Append: true})
}

// stop kills the engines.
func (c *cluster) stop() {
	for _, e := range c.engines {
		e.Kill()
	}
}

// makeArchive fills a separate in-process engine with keys and saves its snapshot to file.
func makeArchive(ctx context.Context, o *options, dir, file string) error {
	path := filepath.Join(dir, "made")
	id := store.Identity{Cluster: "made", ClusterID: "5f1d3c52-0000-4000-8000-000000000001", Node: "a", NodeID: "a", StoreID: "a", New: true}
	if err := store.Create(path, id); err != nil {
		return err
	}
	n, err := node.Start(ctx, node.Config{
		Cluster: id.Cluster, ClusterID: id.ClusterID, Node: "a", NodeID: "a", Version: "test", BindAddress: "127.0.0.1", ServerPort: o.port + 200,
		HTTPAddress: "127.0.0.1:0", Stores: []node.Store{{Path: path, ID: "a"}},
		Servers: []node.Server{{Name: "a", Address: fmt.Sprintf("127.0.0.1:%d", o.port+200), Voter: true}},
	})
	if err != nil {
		return err
	}
	defer func() { _ = n.Shutdown(context.Background()) }() // its data is deleted anyway
	if err := fill(ctx, n, o); err != nil {
		return err
	}
	f, err := os.Create(file)
	if err != nil {
		return err
	}
	a, _, err := n.Archive(ctx, "", node.Default)
	if err == nil {
		_, err = a.WriteTo(f)
	}
	if err == nil {
		err = f.Sync() // otherwise writeback would distort the first restore
	}
	return errors.Join(err, f.Close())
}

func fill(ctx context.Context, n *node.Node, o *options) error {
	const writers = 512
	var next atomic.Int64
	errs := make(chan error, writers) // one per writer
	for range writers {
		go func() {
			for {
				i := next.Add(1)
				if i > int64(o.keys) {
					errs <- nil
					return
				}
				value := make([]byte, o.value+8)
				for at := 0; at < o.value; at += 8 {
					binary.LittleEndian.PutUint64(value[at:], rand.Uint64())
				}
				cmd := kv.Command{Op: kv.OpPut, Key: fmt.Sprintf("data/%02d/%08d", i%100, i), Value: value[:o.value]}
				if _, err := n.Apply(ctx, "default", cmd); err != nil {
					errs <- err
					return
				}
			}
		}()
	}
	var err error
	for range writers {
		err = errors.Join(err, <-errs)
	}
	return err
}

// command runs holdfast against one engine.
func (c *cluster) command(ctx context.Context, engine int, args ...string) error {
	cmd := exec.CommandContext(ctx, c.holdfast, args...)
	cmd.Env = append(os.Environ(), "HOLDFAST_HTTP_ADDR="+c.http[engine])
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, out)
	}
	return nil
}

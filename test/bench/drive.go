// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/stall"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/baredisk"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

var errFailed = errors.New("failed")

// errNoDisks is returned without root, because there are no file systems to freeze.
var errNoDisks = errors.New("stalls need root, for disks of their own and to freeze them: run `sudo make bench BENCH=stall`")

// measureStalls runs the scenarios, one system at a time and each on new disks.
func measureStalls(ctx context.Context, o options) (*stallReport, error) {
	if !inNamespace() {
		return nil, errNoDisks
	}
	thawer, err := attachThawer()
	if err != nil {
		return nil, err
	}
	defer func() {
		if err := thawer.Close(); err != nil {
			progress("%v", err)
		}
	}()
	work, remove, err := makeWork()
	if err != nil {
		return nil, err
	}
	defer remove()
	spare, err := makeDisk(ctx, o.dir, work, "control", sideSize)
	if err != nil {
		return nil, err
	}
	r := newStallReport(o)
	var fs unix.Statfs_t
	if err := unix.Statfs(o.dir, &fs); err != nil {
		return nil, err
	}
	r.Setup.InMemory = fs.Type == unix.TMPFS_MAGIC
	for i, s := range o.scenarios {
		if s.pairs > 0 {
			if err := r.healthy(ctx, o, s, work); err != nil {
				return nil, interrupted(ctx, err)
			}
			continue
		}
		runs := o.runs
		if len(s.stalls) == 0 {
			runs = 1 // one long measurement
		}
		for range runs {
			for j, name := range s.variants {
				if !slices.Contains(o.systems, name) || name == peers && !o.peers {
					continue
				}
				if err := r.measure(ctx, o, s, name, thawer, work, spare, uint64(100*i+j)); err != nil {
					return nil, interrupted(ctx, fmt.Errorf("%s, %s: %w", s.name, name, err))
				}
			}
		}
	}
	return r, nil
}

// measure runs one system through one scenario, and concurrently measures the latency of the bare disk.
func (r *stallReport) measure(ctx context.Context, o options, s scenario, name string, thawer *stall.Thawer, work, spare string, seed uint64) error {
	progress("%s: %s, about %v", s.name, name, s.length().Round(time.Second))
	sys := systemOf(o, name)
	defer sys.stop()
	if err := sys.start(ctx, o, work); err != nil {
		return err
	}
	if err := baredisk.Settle(ctx, o.dir); err != nil {
		return err
	}
	watching, stop := context.WithCancel(ctx)
	defer stop()
	bare, err := baredisk.Watch(watching, spare)
	if err != nil {
		return err
	}
	out, err := runScenario(ctx, o, s, sys, thawer, seed)
	stop()
	disk := <-bare
	if err != nil {
		return err
	}
	out.Control = disk
	progress("%s: %s: %d acknowledged, %d errors, worst %s, longest pause %s, %d lost; the bare disk's worst %s", s.name, name,
		out.All.Acknowledged, out.All.Errors, short(out.All.Worst), short(out.Pause), out.lost(), short(disk.Worst))
	r.Outcomes = append(r.Outcomes, *out)
	return nil
}

func systemOf(o options, name string) *system {
	switch name {
	case disabled:
		return disabledSystem(o)
	case atOnce:
		return atOnceSystem(o)
	case peers:
		return etcdSystem(o)
	}
	return failingOver(o)
}

// warmUp is the unmeasured start of a scenario, during which clients connect.
const warmUp = time.Second

// runScenario runs a started system through one scenario.
func runScenario(ctx context.Context, o options, s scenario, sys *system, thawer *stall.Thawer, seed uint64) (*outcome, error) {
	if err := sys.awaitArmed(ctx); err != nil {
		return nil, err
	}
	if sys.prepare != nil {
		if err := sys.prepare(ctx); err != nil {
			return nil, err
		}
	}
	out := &outcome{Scenario: s.name, System: sys.name}
	var err error
	if out.LeaderBefore, err = sys.leaderName(ctx); err != nil {
		return nil, err
	}
	argv, err := sys.loader()
	if err != nil {
		return nil, err
	}
	spec := load.Spec{
		Endpoints: sys.endpoints, Operation: load.Paced, Clients: o.clients, Connections: o.connections, Rate: o.rate,
		ValueSize: o.valueSize, Keys: 1, Seed: seed, Warmup: warmUp, Duration: s.length() - warmUp, Timeout: s.longest() + 30*time.Second,
	}
	loading, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(loading, argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	type loaded struct {
		load.Result
		error
	}
	done := make(chan loaded, 1) // receives the result of the goroutine below
	began := time.Now()
	go func() {
		r, err := load.Start(loading, cmd, spec)
		done <- loaded{r, err}
	}()
	err = out.hang(ctx, s, sys, thawer, began)
	if err != nil {
		cancel()
	}
	r := <-done
	if err := errors.Join(err, r.error, sys.check()); err != nil {
		return nil, err
	}
	if out.LeaderAfter, err = sys.leaderName(ctx); err != nil {
		return nil, err
	}
	for _, p := range sys.processes {
		out.Restarts += p.Restarts()
	}
	sys.account(ctx, out)
	out.analyse(r.Result)
	return out, nil
}

// hang injects the scenario's stalls in order.
func (out *outcome) hang(ctx context.Context, s scenario, sys *system, thawer *stall.Thawer, began time.Time) error {
	for _, h := range s.stalls {
		if err := pause(ctx, time.Until(began.Add(h.at))); err != nil {
			return err
		}
		leader, err := sys.leader(ctx, sys.endpoints)
		if err != nil {
			return fmt.Errorf("before a stall: %w", err)
		}
		victim := leader
		if s.victim == "follower" {
			victim = (leader + 1) % len(sys.disks)
		}
		disks, whose := []string{sys.disks[victim]}, nodeName(victim)
		if s.victim == "cluster" {
			disks, whose = sys.disks, "every node"
		}
		if s.both && len(sys.sides) > 0 {
			disks = append(disks, sys.sides[victim])
		}
		one, err := hangAll(ctx, thawer, disks, h.time)
		if err != nil {
			return err
		}
		one.Node, one.Role = whose, s.victim
		if one.Leader, err = sys.leaderName(ctx); err != nil {
			one.Leader = "none"
		}
		out.Stalls = append(out.Stalls, one)
	}
	return nil
}

// hangAll freezes the disks concurrently and returns when all are thawed.
func hangAll(ctx context.Context, thawer *stall.Thawer, disks []string, d time.Duration) (stallResult, error) {
	r := stallResult{began: time.Now()}
	results := make(chan error, len(disks)) // one result per disk
	for _, disk := range disks {
		go func() { results <- hangOne(ctx, thawer, disk, d) }()
	}
	var err error
	for range disks {
		err = errors.Join(err, <-results)
	}
	r.ended = time.Now()
	return r, err
}

func hangOne(ctx context.Context, thawer *stall.Thawer, disk string, d time.Duration) error {
	dir, err := os.Open(disk)
	if err != nil {
		return err
	}
	defer func() { _ = dir.Close() }() // nothing was written through it
	h, err := thawer.Hang(ctx, dir, d)
	if err != nil {
		return err
	}
	select {
	case <-h.Over():
		return h.Err()
	case <-ctx.Done():
		return errors.Join(ctx.Err(), h.Release())
	}
}

// leaderName returns the name of the leader, waiting up to 5 seconds for one.
func (s *system) leaderName(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for {
		i, err := s.leader(ctx, s.endpoints)
		if err == nil {
			return nodeName(i), nil
		}
		if pause(ctx, 50*time.Millisecond) != nil {
			return "", err
		}
	}
}

// awaitArmed waits until every log is ready to fail over. Otherwise a benchmark with failover accidentally off would
// report poor results instead of an error.
func (s *system) awaitArmed(ctx context.Context) error {
	if !s.withSides {
		return nil
	}
	_, err := wait.Poll(ctx, 100*time.Millisecond, 30*time.Second, func(ctx context.Context) error {
		for i, e := range s.endpoints {
			st, err := storesOf(ctx, e)
			for _, store := range st.Stores {
				if f := store.Failover; f.Off != "" || len(f.Sides) == 0 || !f.Sides[0].Armed {
					err = fmt.Errorf("its log does not fail over: mode %s, off %q, sides %+v", f.Mode, f.Off, f.Sides)
				}
			}
			if err != nil {
				return fmt.Errorf("%s %s: %w", s.name, nodeName(i), err)
			}
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("%w\n%s", err, s.logs())
	}
	return nil
}

// account adds the engines' failover counters to out. It does nothing for etcd.
func (s *system) account(ctx context.Context, out *outcome) {
	if s.name == peers {
		return
	}
	for i, e := range s.endpoints {
		st, err := storesOf(ctx, e)
		if err != nil {
			progress("%s %s does not say what its log did: %v", s.name, nodeName(i), err)
			continue
		}
		for _, store := range st.Stores {
			out.Switches += store.Failover.SwitchCount
			out.Hedges += store.Failover.HedgeCount
			for _, p := range store.Partitions {
				if len(out.Stalls) > 0 && out.Stalls[0].Node == nodeName(i) && p.Name == "default" {
					out.Victim = p.State
				}
			}
		}
	}
}

func storesOf(ctx context.Context, endpoint string) (api.NodeStores, error) {
	c, err := api.New(api.Config{Addresses: []string{endpoint}})
	if err != nil {
		return api.NodeStores{}, err
	}
	defer c.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	return c.Stores(ctx)
}

func pause(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

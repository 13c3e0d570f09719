// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/internal/harness"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// system is a cluster of one kind.
type system struct {
	name      string
	addresses []string
	ports     []int
	endpoints []string // node addresses in the client's format
	// command returns the command line of node i with its data in disk. work is for files that do not affect the
	// measurements.
	command func(i int, disk, work string) ([]string, error)
	loader  func() ([]string, error)
	leader  func(ctx context.Context, endpoints []string) (int, error)
	// prepare, which may be nil, is called once the nodes serve.
	prepare func(ctx context.Context) error
	// withSides gives each node a side disk.
	withSides bool

	disks     []string
	sides     []string // empty unless withSides is set
	processes []*harness.Process
}

// sideSize is plenty for the journals of one log.
const sideSize = 1 << 30

// start creates the disks, starts the nodes and waits for a leader.
func (s *system) start(ctx context.Context, o options, work string) error {
	for _, a := range s.addresses {
		for _, p := range s.ports {
			if err := harness.CheckUnused(net.JoinHostPort(a, strconv.Itoa(p))); err != nil {
				return fmt.Errorf("%s cannot use its address: %w: name another network with -net", s.name, err)
			}
		}
	}
	for i := range o.nodes {
		disk, err := makeDisk(ctx, o.dir, work, s.name+"-"+nodeName(i), o.diskSize)
		if err != nil {
			return fmt.Errorf("making the disk of %s %s: %w", s.name, nodeName(i), err)
		}
		s.disks = append(s.disks, disk)
		if !s.withSides {
			continue
		}
		side, err := makeDisk(ctx, o.dir, work, s.name+"-side-"+nodeName(i), sideSize)
		if err != nil {
			return fmt.Errorf("making the side disk of %s %s: %w", s.name, nodeName(i), err)
		}
		s.sides = append(s.sides, side)
	}
	if err := s.launch(o, work); err != nil {
		return err
	}
	return s.awaitLeader(ctx)
}

// launch starts a node on each disk.
func (s *system) launch(o options, work string) error {
	for i, disk := range s.disks {
		argv, err := s.command(i, disk, work)
		if err != nil {
			return err
		}
		log := filepath.Join(work, s.name+"-"+nodeName(i)+".log")
		p, err := harness.Start(argv, harness.Options{Log: log, Restart: len(o.scenarios) > 0})
		if err != nil {
			return fmt.Errorf("starting %s %s: %w", s.name, nodeName(i), err)
		}
		s.processes = append(s.processes, p)
	}
	return nil
}

// awaitLeader waits for a leader. It fails early if a node exits.
func (s *system) awaitLeader(ctx context.Context) error {
	_, err := wait.Poll(ctx, 100*time.Millisecond, time.Minute, func(ctx context.Context) error {
		if err := s.check(); err != nil {
			return wait.Permanent(err)
		}
		ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
		defer cancel()
		_, err := s.leader(ctx, s.endpoints)
		return err
	})
	if err != nil {
		return fmt.Errorf("%s has no leader: %w\n%s", s.name, err, s.logs())
	}
	return nil
}

// check returns an error if a node has exited.
func (s *system) check() error {
	for i, p := range s.processes {
		if err := p.Exited(); err != nil {
			return fmt.Errorf("%s %s: %w", s.name, nodeName(i), err)
		}
	}
	return nil
}

func (s *system) logs() string {
	var b strings.Builder
	for i, p := range s.processes {
		fmt.Fprintf(&b, "--- %s %s\n%s", s.name, nodeName(i), p.Tail())
	}
	return b.String()
}

// halt stops the nodes, and kills those that still run after 5 seconds.
func (s *system) halt() {
	for _, p := range s.processes {
		p.Stop()
	}
	patience, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, p := range s.processes {
		select {
		case <-p.Done():
		case <-patience.Done():
			p.Kill()
		}
	}
	s.processes = nil
}

// stop stops the nodes and removes their disks.
func (s *system) stop() {
	s.halt()
	for _, d := range slices.Concat(s.disks, s.sides) {
		if inNamespace() {
			_, _ = syscall.Unmount(d, 0), os.Remove(d) // anything left is released with the namespace
			continue
		}
		if err := os.RemoveAll(d); err != nil {
			progress("removing %s: %v", d, err)
		}
	}
}

// run measures one cell, including the nodes' CPU usage.
func (s *system) run(ctx context.Context, o options, spec load.Spec) (cell, error) {
	spec.Endpoints = s.endpoints
	if o.target == "leader" {
		i, err := s.leader(ctx, s.endpoints)
		if err != nil {
			return cell{}, err
		}
		spec.Endpoints = s.endpoints[i : i+1]
	}
	argv, err := s.loader()
	if err != nil {
		return cell{}, err
	}
	before, err := harness.Total(s.processes...)
	if err != nil {
		return cell{}, err
	}
	cmd := exec.CommandContext(ctx, argv[0], argv[1:]...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	began := time.Now()
	r, err := load.Start(ctx, cmd, spec)
	if err != nil {
		return cell{}, errors.Join(err, s.check())
	}
	if err := s.check(); err != nil {
		return cell{}, err
	}
	after, err := harness.Total(s.processes...)
	if err != nil {
		return cell{}, err
	}
	c := cell{System: s.name, Operation: spec.Operation, Consistency: spec.Consistency, Clients: spec.Clients, Result: r}
	c.Resident = after.Resident / int64(len(s.processes))
	// CPU time covers the whole run including the warm-up, so estimate the number of operations for the same period.
	active := spec.Warmup + spec.Duration // no operations are sent while the load generator starts and exits
	if spec.Operation == load.Fill {
		active = time.Since(began)
	}
	if total := r.Throughput * active.Seconds(); total > 0 {
		c.NodeCPU = time.Duration(float64(after.CPU-before.CPU) / total)
		c.WakeUps = float64(after.Sleeps-before.Sleeps) / total
		c.LoadCPU = time.Duration(float64(r.CPU) / total)
	}
	return c, nil
}

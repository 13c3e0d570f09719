// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package targets

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// The measurements on disks that all become slow at the same moment, side disks included.

func flushRows() (rows []Row) {
	for _, ms := range []int{50, 120, 250, 400, 1000} {
		flush := time.Duration(ms) * time.Millisecond
		kill := Row{
			Name: fmt.Sprintf("kill-%d", ms), Title: fmt.Sprintf("%v each, first write after the leader is killed", flush), Topology: cluster.Flushes,
			Unit: Seconds, Target: Target{Bound: 1, Relative: true}, measure: killOnSlowDisks(flush), concurrent: true, storage: cluster.SlowDisks, anyLeader: true,
		}
		disabled := kill
		disabled.Name, disabled.Title, disabled.noSideDisk = kill.Name+"-disabled", kill.Title+", no side disks", true
		rows = append(rows, Row{
			Name: fmt.Sprintf("flush-%d", ms), Title: fmt.Sprintf("%v each, writes beside a cluster without side disks", flush), Topology: cluster.Flushes,
			Unit: PerSecond, Target: Target{Bound: 0.9, AtLeast: true, Relative: true}, measure: writeOnSlowDisks(flush), concurrent: true,
			storage: cluster.SlowDisks, anyLeader: true, besideDisabled: true,
		}, kill, disabled)
	}
	return rows
}

// writeOnSlowDisks measures 16 clients that write through all servers. An election is a failure.
func writeOnSlowDisks(flush time.Duration) func(context.Context, *Plan, *cluster.Cluster) (Sample, error) {
	return func(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
		_, before, err := c.Leader(ctx)
		if err := errors.Join(err, c.DelayFlushes(flush)); err != nil {
			return Sample{}, err
		}
		r, err := load.Run(ctx, load.Spec{
			Operation: load.Put, Clients: 16, ValueSize: smallValue, Keys: keys, Duration: max(3*p.Duration, 30*flush), Timeout: writeTimeout,
		}, func(i int) load.Client { return c.Client(i % cluster.Size) })
		if err != nil {
			return Sample{}, err
		}
		s := Sample{Value: r.Throughput, Detail: percentiles(r.P50, r.P99)}
		switch _, after, err := c.Leader(ctx); {
		case err != nil:
			s.Failure = err.Error()
		case after.Term != before.Term:
			s.Failure = fmt.Sprintf("%d elections, %d failed writes", after.Term-before.Term, r.Errors)
		case r.Errors > 0:
			s.Failure = fmt.Sprintf("%d writes failed: %s", r.Errors, r.FirstError)
		}
		return s, nil
	}
}

// killOnSlowDisks measures the time from killing the leader until a write that was sent afterwards succeeds.
func killOnSlowDisks(flush time.Duration) func(context.Context, *Plan, *cluster.Cluster) (Sample, error) {
	return func(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
		w, err := startWriter(ctx, p, c, 30, cluster.A, cluster.B, cluster.C)
		if err != nil {
			return Sample{}, err
		}
		defer w.stop(0)
		if err := c.DelayFlushes(flush); err != nil {
			return Sample{}, err
		}
		sleep(ctx, p.Warmup+5*flush)
		var leader int
		if d, err := wait.Poll(ctx, 50*time.Millisecond, patience, func(ctx context.Context) (err error) {
			leader, _, err = c.Leader(ctx)
			return err
		}); err != nil {
			return timed(d, err), nil
		}
		killed := time.Now()
		c.Kill(leader)
		var first time.Duration
		if d, err := wait.Poll(ctx, 50*time.Millisecond, 2*patience, func(context.Context) error {
			for _, op := range w.since(killed) { // in the order of their completion
				if op.Err == nil && op.Sent.After(killed) {
					first = op.Ended.Sub(killed)
					return nil
				}
			}
			return errors.New("no write succeeded")
		}); err != nil {
			return timed(d, err), nil
		}
		return Sample{Value: first.Seconds()}, nil
	}
}

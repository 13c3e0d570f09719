// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package targets

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/hostagent/drill/pace"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
	"github.com/holdfastdb/terraform-provider-holdfast/test/wait"
)

// The measurements of faults.

// patience is how long a measurement waits for something that may never happen.
const patience = 20 * time.Second

// timed converts the results of wait.Poll to a sample.
func timed(d time.Duration, err error) Sample {
	if err != nil {
		return Sample{Value: d.Seconds(), Failure: fmt.Sprintf("not within %v: %v", d, err)}
	}
	return Sample{Value: d.Seconds()}
}

// killLeader measures the longest time in which no write through a follower succeeds.
func killLeader(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 100, cluster.B, cluster.C)
	if err != nil {
		return Sample{}, err
	}
	defer w.stop(0)
	if err := c.PlaceLeader(ctx); err != nil { // killing a follower would look like a fast election
		return Sample{}, err
	}
	c.Kill(cluster.A)
	killed := time.Now()
	s := timed(wait.Poll(ctx, 50*time.Millisecond, patience, func(context.Context) error {
		for _, op := range w.since(killed) {
			if op.Err == nil && op.Sent.After(killed) {
				return nil
			}
		}
		return errors.New("no write succeeded")
	}))
	_, gap := pace.Pause(w.since(killed), killed, time.Now())
	s.Value = gap.Seconds()
	return s, nil
}

// followerReturns kills B one second after C serves again, and measures the next write.
func followerReturns(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	const absence = 23 * time.Second // raft's backoff has reached its maximum of 10 s, and has just started again
	w, err := startWriter(ctx, p, c, 5, cluster.A)
	if err != nil {
		return Sample{}, err
	}
	defer w.stop(0)
	c.Kill(cluster.C)
	sleep(ctx, absence)
	if err := c.Start(cluster.C); err != nil {
		return Sample{}, err
	}
	if d, err := wait.Poll(ctx, 50*time.Millisecond, patience, func(ctx context.Context) error {
		return c.Client(cluster.C).Get(ctx, cluster.Marker, load.Default)
	}); err != nil {
		return timed(d, err), nil
	}
	sleep(ctx, time.Second)
	w.stop(writeTimeout)
	c.Kill(cluster.B)
	return timed(wait.Poll(ctx, 10*time.Millisecond, patience, func(ctx context.Context) error {
		return c.Client(cluster.A).Put(ctx, cluster.Marker, nil)
	})), nil
}

func diskHangs(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 200, cluster.A)
	if err != nil {
		return Sample{}, err
	}
	start := time.Now()
	err = c.Hang(ctx, cluster.A, p.Duration)
	w.stop(writeTimeout)
	writes, s := summarize(w.since(start))
	s.Value, s.Detail = roundTrips(writes.Worst, c), fmt.Sprintf("slowest %v, %s", writes.Worst.Round(time.Millisecond), percentiles(writes.P50, writes.P99))
	return s, err
}

func slowLeader(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 50, cluster.A, cluster.B, cluster.C)
	if err != nil {
		return Sample{}, err
	}
	defer w.stop(0)
	slow, _, err := c.Leader(ctx)
	if err != nil {
		return Sample{}, err
	}
	c.Shape(c.Topology.Slower(slow, 200*time.Millisecond))
	stays := fmt.Errorf("server %s is still the leader", cluster.Name(slow))
	return timed(wait.Poll(ctx, 100*time.Millisecond, patience, func(ctx context.Context) error {
		if leader, _, err := c.Leader(ctx); err != nil || leader == slow {
			return stays
		}
		return nil
	})), nil
}

// partialPartition cuts the link between A and B, and counts the failures of the writes through B that follow.
func partialPartition(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 20, cluster.B)
	if err != nil {
		return Sample{}, err
	}
	c.Drop(cluster.A, cluster.B, 1)
	start := time.Now()
	sleep(ctx, p.Duration)
	w.stop(writeTimeout)
	writes := pace.Summarize(w.since(start))
	return Sample{
		Value:  float64(writes.Errors),
		Detail: fmt.Sprintf("%d succeeded, slowest %v", writes.Acknowledged, writes.Worst.Round(time.Millisecond)),
	}, nil
}

// elections counts the terms that start during Plan.Soak, including those of leadership transfers.
func elections(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 200, cluster.A, cluster.B, cluster.C)
	if err != nil {
		return Sample{}, err
	}
	defer w.stop(0)
	_, before, err := c.Leader(ctx)
	if err != nil {
		return Sample{}, err
	}
	for i := range cluster.Size {
		c.Drop(i, (i+1)%cluster.Size, 0.05)
	}
	start := time.Now()
	sleep(ctx, p.Soak)
	w.stop(writeTimeout)
	after := before
	_, err = wait.Poll(ctx, 100*time.Millisecond, patience, func(ctx context.Context) (err error) {
		_, after, err = c.Leader(ctx)
		return err
	})
	writes := pace.Summarize(w.since(start))
	return Sample{
		Value:  float64(after.Term - before.Term),
		Detail: fmt.Sprintf("in %v; %d writes succeeded, %d failed, %s", p.Soak, writes.Acknowledged, writes.Errors, percentiles(writes.P50, writes.P99)),
	}, err
}

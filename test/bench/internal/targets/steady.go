// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package targets

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/internal/cluster"
	"github.com/holdfastdb/terraform-provider-holdfast/test/bench/load"
)

// The measurements of a healthy cluster. Clients write through the leader.

func roundTrips(d time.Duration, c *cluster.Cluster) float64 {
	return float64(d) / float64(c.Topology.QuorumRoundTrip())
}

func percentiles(p50, p99 time.Duration) string {
	return fmt.Sprintf("p50 %v, p99 %v", p50.Round(100*time.Microsecond), p99.Round(100*time.Microsecond))
}

func latency(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 200, cluster.A)
	if err != nil {
		return Sample{}, err
	}
	start := time.Now()
	sleep(ctx, p.Duration)
	w.stop(writeTimeout)
	writes, s := summarize(w.since(start))
	s.Value, s.Detail = roundTrips(writes.P50, c), percentiles(writes.P50, writes.P99)
	return s, nil
}

func throughput(clients, valueSize int) func(context.Context, *Plan, *cluster.Cluster) (Sample, error) {
	return func(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
		if err := prepare(ctx, c, c.Client(cluster.A)); err != nil {
			return Sample{}, err
		}
		var profiling sync.WaitGroup
		defer profiling.Wait()
		profiling.Go(func() {
			sleep(ctx, p.Warmup)
			if err := c.Profile(ctx, p.Duration); err != nil {
				p.Progress("%v", err)
			}
		})
		r, err := load.Run(ctx, load.Spec{
			Operation: load.Put, Clients: clients, ValueSize: valueSize, Keys: keys, Warmup: p.Warmup, Duration: p.Duration, Timeout: writeTimeout,
		}, func(int) load.Client { return c.Client(cluster.A) })
		s := Sample{Value: r.Throughput, Detail: percentiles(r.P50, r.P99)}
		if r.Errors > 0 {
			s.Failure = fmt.Sprintf("%d writes failed: %s", r.Errors, r.FirstError)
		}
		return s, err
	}
}

const memoryKeys = 100_000

func memory(ctx context.Context, _ *Plan, c *cluster.Cluster) (Sample, error) {
	spec := load.Spec{Operation: load.Fill, Clients: cluster.Connections, ValueSize: 1000, Keys: memoryKeys, Timeout: writeTimeout}
	r, err := load.Run(ctx, spec, func(int) load.Client { return c.Client(cluster.A) })
	if err != nil {
		return Sample{}, err
	}
	resident, err := c.Resident()
	s := Sample{Value: float64(resident) / 1e6}
	if r.Errors > 0 {
		s.Failure = fmt.Sprintf("%d writes failed: %s", r.Errors, r.FirstError)
	}
	return s, err
}

// memoryAfterReads lists all keys at each server, a thousand at a time, and measures a minute later.
func memoryAfterReads(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	const listed = 1000
	s, err := memory(ctx, p, c)
	if err != nil || s.Failure != "" {
		return s, err
	}
	for server := range cluster.Size {
		if _, err := c.Visible(ctx, cluster.A, server, patience); err != nil {
			return s, err
		}
		for first := 0; first < memoryKeys; first += listed {
			prefix := strings.TrimSuffix(load.Key(first), "000")
			n, err := c.Client(server).Count(ctx, prefix)
			if err != nil {
				return s, err
			}
			if n != listed {
				return s, fmt.Errorf("the prefix %s has %d keys, want %d", prefix, n, listed)
			}
		}
	}
	sleep(ctx, time.Minute)
	resident, err := c.Resident()
	return Sample{Value: float64(resident) / 1e6, Detail: fmt.Sprintf("%.0f MB before the reads", s.Value)}, err
}

// lag runs three times as long as other rows, because a follower that cannot keep up falls behind gradually.
func lag(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	w, err := startWriter(ctx, p, c, 2000, cluster.A)
	if err != nil {
		return Sample{}, err
	}
	start := time.Now()
	sleep(ctx, 3*p.Duration-time.Second)
	behind, unseen := medianVisibility(ctx, c, cluster.C, time.Second)
	took := time.Since(start)
	w.stop(writeTimeout)
	writes, s := summarize(w.since(start))
	s.Value, s.Detail = behind.Seconds(), fmt.Sprintf("%.0f writes/s, %s", float64(writes.Acknowledged)/took.Seconds(), percentiles(writes.P50, writes.P99))
	if unseen != nil {
		s.Failure = unseen.Error()
	}
	return s, nil
}

func visibility(ctx context.Context, p *Plan, c *cluster.Cluster) (Sample, error) {
	d, err := medianVisibility(ctx, c, cluster.B, p.Duration/2)
	s := Sample{Value: d.Seconds() * 1000}
	if err != nil {
		s.Failure = err.Error()
	}
	return s, nil
}

// medianVisibility measures repeatedly for a duration, and at least once.
func medianVisibility(ctx context.Context, c *cluster.Cluster, follower int, duration time.Duration) (time.Duration, error) {
	var all []time.Duration
	for start := time.Now(); len(all) == 0 || time.Since(start) < duration; sleep(ctx, 40*time.Millisecond) {
		d, err := c.Visible(ctx, cluster.A, follower, patience)
		if err != nil {
			return d, err
		}
		all = append(all, d)
	}
	return Median(all), nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

// The targets.
const (
	maxSlowdown = 5
	maxRefusal  = 100 * time.Millisecond
)

// A result is what was measured under one load.
type result struct {
	load         string
	idle, loaded time.Duration // median write of the second client
	refusal      time.Duration // median, or 0 if there was none
	statuses     map[int]int   // of the abusive client; 0 is a broken connection
	peakMiB      int
	failure      error
}

const resultHeader = "load           idle    loaded  slowdown   refusal  peak MiB  responses to the load, by status"

// String formats a line below resultHeader.
func (r *result) String() string {
	return fmt.Sprintf("%-11s %5.1fms  %6.1fms  %7.1fx  %6.1fms  %8d  %v",
		r.load, r.idle.Seconds()*1e3, r.loaded.Seconds()*1e3, float64(r.loaded)/float64(r.idle), r.refusal.Seconds()*1e3, r.peakMiB, r.statuses)
}

func (r *result) check() error {
	err := r.failure
	if r.loaded > maxSlowdown*r.idle {
		err = errors.Join(err, fmt.Errorf("the second client is more than %d times slower", maxSlowdown))
	}
	if r.refusal > maxRefusal {
		err = errors.Join(err, fmt.Errorf("a refusal takes more than %v", maxRefusal))
	}
	return err
}

// measure runs one load against a new cluster.
func measure(ctx context.Context, o options, l load) (*result, error) {
	c := &cluster{binary: o.holdfast, first: 1}
	defer c.stop()
	if err := c.start(ctx, caps, l.clientNode); err != nil {
		return nil, err
	}
	r := &result{load: l.name, statuses: map[int]int{}}
	term, err := c.term(ctx)
	if err != nil {
		return nil, err
	}
	if r.idle, err = c.probe(ctx, min(o.duration/2, 5*time.Second)); err != nil {
		return nil, err
	}

	loading, stop := context.WithTimeout(ctx, o.duration)
	defer stop()
	var wg sync.WaitGroup
	var statusErr error
	wg.Go(func() { r.refusal = c.flood(loading, l, r.statuses) })
	wg.Go(func() {
		for interval := min(o.duration/2, 5*time.Second); ; statusErr = cmp.Or(statusErr, c.status(ctx)) {
			if pause(loading, interval); loading.Err() != nil {
				return
			}
		}
	})
	r.loaded, err = c.probe(ctx, o.duration)
	wg.Wait()

	r.peakMiB, r.failure = c.peakMiB(), errors.Join(c.alive(), err, statusErr)
	if after, err := c.term(ctx); err != nil {
		r.failure = errors.Join(r.failure, err)
	} else if after != term {
		r.failure = errors.Join(r.failure, fmt.Errorf("an election changed the term from %d to %d", term, after))
	}
	return r, nil
}

// probe overwrites a small key through the servers in turn, with pauses. It returns the median latency and the first error.
func (c *cluster) probe(ctx context.Context, duration time.Duration) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, duration+time.Minute)
	defer cancel()
	var latencies []time.Duration
	var first error
	for end := time.Now().Add(duration); time.Now().Before(end) && ctx.Err() == nil; pause(ctx, 10*time.Millisecond) {
		start := time.Now()
		first = cmp.Or(first, c.second.call(ctx, http.MethodPut, c.address(len(latencies)%servers)+"/v1/kv/second", "value", nil))
		latencies = append(latencies, time.Since(start))
	}
	return median(latencies), first
}

// flood runs a load until ctx is done, and counts its responses in statuses. It returns the median latency of refusals.
func (c *cluster) flood(ctx context.Context, l load, statuses map[int]int) time.Duration {
	var (
		wg       sync.WaitGroup
		requests atomic.Int64
		mu       sync.Mutex // guards statuses and refusals
		refusals []time.Duration
	)
	for i := range l.workers {
		wg.Go(func() {
			for pause(ctx, l.backoff*time.Duration(i)/time.Duration(l.workers)); ; {
				start := time.Now()
				status, _ := l.request(ctx, c, int(requests.Add(1))) // an error has status 0
				if ctx.Err() != nil {
					return
				}
				mu.Lock()
				statuses[status]++
				if status == http.StatusBadRequest || status == http.StatusTooManyRequests || status == http.StatusInsufficientStorage {
					refusals = append(refusals, time.Since(start))
				}
				mu.Unlock()
				if status != http.StatusOK {
					pause(ctx, l.backoff)
				}
			}
		})
	}
	wg.Wait()
	return median(refusals)
}

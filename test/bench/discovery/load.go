// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// writers is the number of clients of the loads that measure the throughput of HTTP requests.
const writers = 64

// stride is a prime that spreads consecutive requests over keys or nodes.
const stride = 7919

// A load is a closed loop: each client sends its next request when the previous one has completed.
type load struct {
	clients int
	// payers are the nodes whose CPU time counts.
	payers []*node
	// throughput adds the rate and the 99th percentile to the CPU time per request.
	throughput bool
	// request sends a request and verifies the response. No two calls have the same number.
	request func(ctx context.Context, client, number int) error
}

// runLoad repeats a load. One request per client precedes the runs, to connect and to fill caches.
func (t *trial) runLoad(ctx context.Context, l load) error {
	var sent atomic.Int64
	if _, err := t.drive(ctx, l, &sent, 0); err != nil {
		return err
	}
	return t.repeat(ctx, func() error {
		var latencies []time.Duration
		var took time.Duration
		w, err := t.observe(ctx, func() (err error) {
			start := time.Now()
			latencies, err = t.drive(ctx, l, &sent, t.duration)
			took = time.Since(start)
			return err
		})
		if err != nil {
			return err
		}
		t.record(cpuPerRequest, w.net(l.payers...).cpu/float64(len(latencies)))
		if l.throughput {
			slices.Sort(latencies)
			t.record(rate, float64(len(latencies))/took.Seconds())
			t.record(p99, milliseconds(latencies[len(latencies)*99/100]))
		}
		return nil
	})
}

// drive runs a load for d, with at least one request per client. It returns the latencies of the successful requests,
// and an error if there is none.
func (t *trial) drive(ctx context.Context, l load, sent *atomic.Int64, d time.Duration) ([]time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, d+t.timeout)
	defer cancel()
	latencies, end := make([][]time.Duration, l.clients), time.Now().Add(d)
	var clients sync.WaitGroup
	for client := range l.clients {
		clients.Go(func() {
			for more := true; more; more = ctx.Err() == nil && time.Now().Before(end) {
				start := time.Now()
				if err := l.request(ctx, client, int(sent.Add(1))-1); err != nil {
					t.fail(err)
				} else {
					latencies[client] = append(latencies[client], time.Since(start))
				}
			}
		})
	}
	clients.Wait()
	all := slices.Concat(latencies...)
	if len(all) == 0 {
		return nil, errors.New("no request succeeded")
	}
	return all, nil
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// A workload is an ordinary use of the store, by 64 connections of one client.
type workload struct {
	name, method string
	size         int
}

var workloads = []workload{{"write 256 B", http.MethodPut, 256}, {"read 256 B", http.MethodGet, 0}, {"write 100 KB", http.MethodPut, 100_000}}

// compare runs two uncapped clusters without TLS, loads them in turn, and prints the ratios of their throughput.
func compare(ctx context.Context, o options) error {
	clusters := []*cluster{{binary: o.baseline, first: 11}, {binary: o.holdfast, first: 21}}
	for _, c := range clusters {
		defer c.stop() //nolint:gocritic,revive // both run until the end
		if err := c.start(ctx); err != nil {
			return err
		}
	}
	for _, w := range workloads {
		if !strings.Contains(w.name, o.workloads) {
			continue
		}
		var ratios []float64
		for pair := range max(o.pairs, 1) {
			var rates [2]float64
			for i := range rates {
				which := (i + pair) % 2 // neither always runs first
				var err error
				if rates[which], err = clusters[which].throughput(ctx, w, o.duration); err != nil {
					return err
				}
			}
			ratios = append(ratios, 100*rates[1]/rates[0])
		}
		low, high := medianInterval(ratios)
		fmt.Printf("%-13s %.1f %% of the baseline (median of %d pairs, 95 %% interval %.1f to %.1f)\n", w.name, median(ratios), len(ratios), low, high)
	}
	return nil
}

// medianInterval returns approximately the 95 % confidence interval of the median, from the ranks of at least six samples.
func medianInterval(all []float64) (low, high float64) {
	sorted, n := slices.Sorted(slices.Values(all)), float64(len(all))
	rank := max(int((n-1.96*math.Sqrt(n))/2+0.5)-1, 0)
	return sorted[rank], sorted[len(all)-1-rank]
}

// throughput returns the requests per second of one run.
func (c *cluster) throughput(ctx context.Context, w workload, duration time.Duration) (float64, error) {
	var wg sync.WaitGroup
	var requests atomic.Int64
	errs, start := make([]error, 64), time.Now()
	for i := range errs {
		wg.Go(func() {
			for errs[i] == nil && time.Since(start) < duration {
				target := fmt.Sprint(c.address(i%servers), "/v1/kv/k", i)
				if w.method == http.MethodPut {
					target += fmt.Sprint("?flags=", requests.Load()) // so that each write is a change
				}
				errs[i] = c.flooder.call(ctx, w.method, target, padding[:w.size], nil)
				requests.Add(1)
			}
		})
	}
	wg.Wait()
	return float64(requests.Load()) / time.Since(start).Seconds(), errors.Join(errs...)
}

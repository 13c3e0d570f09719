// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
)

// A workload is an ordinary use of the store, by 64 connections of one client.
type workload struct {
	name, method string
	size, keys   int
	// warmUp is the number of writes before the first pair. They create the keys and fill the history.
	warmUp int64
}

const workloadConnections = 64

var workloads = []workload{
	{name: "write 256 B", method: http.MethodPut, size: 256, keys: 50_000, warmUp: 250_000},
	{name: "read 256 B", method: http.MethodGet, size: 256, keys: 50_000, warmUp: 50_000},
	{name: "write 100 KB", method: http.MethodPut, size: 100_000, keys: workloadConnections, warmUp: 1000},
}

// settings are cluster settings by name.
type settings map[string]*string

// add parses the value of a flag.
func (s settings) add(text string) error {
	name, value, ok := strings.Cut(text, "=")
	if !ok {
		return errors.New("want NAME=VALUE")
	}
	s[name] = &value
	return nil
}

func (c *cluster) apply(ctx context.Context, s settings) error {
	if len(s) == 0 {
		return nil
	}
	admin, err := api.New(api.Config{Addresses: []string{c.address(0)}, Header: http.Header{"X-Consul-Token": {c.flooder.token}}})
	if err != nil {
		return err
	}
	defer admin.Close()
	return admin.SetSettings(ctx, s)
}

// compare runs two uncapped clusters without TLS, loads them in turn, and prints the ratios of their throughput.
func compare(ctx context.Context, o options) error {
	if o.pairs < 2 {
		return errors.New("-pairs must be at least 2, because one pair has no standard error")
	}
	clusters := [2]*cluster{{binary: o.baseline, first: 11}, {binary: o.holdfast, first: 21}}
	for i, c := range clusters {
		defer c.stop() // both run until the end
		if err := c.start(ctx); err != nil {
			return err
		}
		if err := c.apply(ctx, []settings{o.baselineSettings, o.settings}[i]); err != nil {
			return err
		}
	}
	for _, w := range workloads {
		if !strings.Contains(w.name, o.workloads) {
			continue
		}
		for _, c := range clusters {
			if err := c.warmUp(ctx, w); err != nil {
				return err
			}
		}
		if err := alternate(ctx, clusters, w, o); err != nil {
			return err
		}
	}
	return nil
}

// alternate measures one workload. A snapshot or a garbage collection that outlasts its cluster's turn slows the other
// cluster down, which the throughput hides. The CPU time therefore covers the turns of both.
func alternate(ctx context.Context, clusters [2]*cluster, w workload, o options) error {
	before, err := efforts(clusters)
	if err != nil {
		return err
	}
	pairs := make([][2]float64, o.pairs)
	for pair := range pairs {
		for i := range clusters {
			which := (i + pair) % 2 // neither always runs first
			pairs[pair][which], err = clusters[which].throughput(ctx, w, o.duration)
			if err != nil {
				return err
			}
		}
	}
	after, err := efforts(clusters)
	if err != nil {
		return err
	}
	ratio, margin := ratioOfTotals(pairs)
	cpu := after[1].perRequestSince(before[1]) / after[0].perRequestSince(before[0])
	fmt.Printf("%-13s %.1f %% ± %.1f of the baseline's throughput (%d pairs, two standard errors), and %.1f %% of its CPU time per request\n",
		w.name, 100*ratio, 100*margin, len(pairs), 100*cpu)
	return nil
}

// An effort is what the servers of a cluster have used and served since their start.
type effort struct {
	cpu      time.Duration
	requests int64
}

func efforts(clusters [2]*cluster) (all [2]effort, _ error) {
	for i, c := range clusters {
		all[i].requests = c.requests.Load()
		for _, node := range c.nodes {
			cpu, err := node.CPU()
			if err != nil {
				return all, err
			}
			all[i].cpu += cpu
		}
	}
	return all, nil
}

func (e effort) perRequestSince(earlier effort) float64 {
	return float64(e.cpu-earlier.cpu) / float64(e.requests-earlier.requests)
}

// ratioOfTotals returns the sum of the second values divided by that of the first, and twice its standard error.
// A median would hide costs that occur in few runs, such as snapshots and garbage collections.
func ratioOfTotals(pairs [][2]float64) (ratio, margin float64) {
	var first, second, squares float64
	for _, p := range pairs {
		first += p[0]
		second += p[1]
	}
	ratio = second / first
	for _, p := range pairs {
		residual := p[1] - ratio*p[0]
		squares += residual * residual
	}
	n := float64(len(pairs))
	return ratio, 2 * math.Sqrt(squares*n/(n-1)) / first
}

// warmUp prepares a workload. It prints the size of the history, which is what makes two clusters with one binary differ.
func (c *cluster) warmUp(ctx context.Context, w workload) error {
	w.method = http.MethodPut
	last := c.requests.Load() + w.warmUp
	if err := c.load(ctx, w, func() bool { return c.requests.Load() < last }); err != nil {
		return err
	}
	var status api.NodeStores
	if err := c.flooder.call(ctx, http.MethodGet, c.address(0)+"/_status/stores", "", &status); err != nil {
		return err
	}
	var history api.KVHistoryStatus
	if own := status.Stores[0].Partitions[0].KVHistory; own != nil {
		history = *own
	}
	fmt.Fprintf(os.Stderr, "%s: %s has a history of %d MiB, of at most %d\n", w.name, c.binary, history.Bytes>>20, history.LimitBytes>>20)
	return nil
}

// throughput returns the requests per second of one run.
func (c *cluster) throughput(ctx context.Context, w workload, duration time.Duration) (float64, error) {
	first, start := c.requests.Load(), time.Now()
	err := c.load(ctx, w, func() bool { return time.Since(start) < duration })
	return float64(c.requests.Load()-first) / time.Since(start).Seconds(), err
}

// load sends requests until more returns false.
func (c *cluster) load(ctx context.Context, w workload, more func() bool) error {
	const stride = 7919 // a prime, which visits all keys out of order
	var wg sync.WaitGroup
	errs := make([]error, workloadConnections)
	for i := range errs {
		wg.Go(func() {
			for errs[i] == nil && more() {
				number := c.requests.Add(1)
				target := fmt.Sprint(c.address(i%servers), "/v1/kv/k", number*stride%int64(w.keys))
				var body string
				if w.method == http.MethodPut {
					body = padding[:w.size]
					target += fmt.Sprint("?flags=", number) // so that each write is a change
				}
				errs[i] = c.flooder.call(ctx, w.method, target, body, nil)
			}
		})
	}
	wg.Wait()
	return errors.Join(errs...)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package main

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"time"
)

// writer starts every request at the first node, and moves on only when the connection is refused or closed.
type writer struct {
	endpoints []string
	client    *http.Client
}

type write struct {
	start   time.Time
	latency time.Duration
	err     error
}

func newWriter(endpoints []string) *writer {
	return &writer{endpoints, &http.Client{Timeout: 30 * time.Second, Transport: &http.Transport{MaxIdleConnsPerHost: 64}}}
}

// during starts a write every interval while work runs, whether or not earlier writes have returned.
func (w *writer) during(ctx context.Context, interval time.Duration, work func()) []*write {
	done := make(chan struct{})
	var wg sync.WaitGroup
	defer wg.Wait()
	wg.Go(func() { work(); close(done) })
	var writes []*write
	for due := time.Now(); ; due = due.Add(interval) {
		one, key := &write{start: due}, len(writes)
		writes = append(writes, one)
		wg.Go(func() {
			one.err = w.put(ctx, key)
			one.latency = time.Since(one.start)
		})
		select {
		case <-time.After(time.Until(due.Add(interval))):
		case <-done:
			return writes
		}
	}
}

func (w *writer) put(ctx context.Context, key int) error {
	var last error
	for _, endpoint := range w.endpoints {
		r, err := http.NewRequestWithContext(ctx, http.MethodPut, fmt.Sprint(endpoint, "/v1/kv/bench/", key), strings.NewReader("value"))
		if err != nil {
			return err
		}
		resp, err := w.client.Do(r)
		if last = err; os.IsTimeout(err) {
			break
		} else if err != nil {
			continue
		}
		body, err := io.ReadAll(resp.Body)
		_ = resp.Body.Close()
		if resp.StatusCode != http.StatusOK {
			return fmt.Errorf("%s: %s: %s", endpoint, resp.Status, body)
		}
		return err
	}
	return last
}

// report prints a summary and at most one miss per second. It returns how many writes failed or exceeded the limit.
func report(phase string, writes []*write, limit time.Duration) int {
	var latencies []time.Duration
	var printed time.Time
	failed, slow := 0, 0
	for _, w := range writes {
		latencies = append(latencies, w.latency.Round(100*time.Microsecond))
		switch {
		case w.err != nil:
			failed++
		case w.latency > limit:
			slow++
		default:
			continue
		}
		if w.start.Sub(printed) > time.Second {
			printed = w.start
			fmt.Fprintf(os.Stderr, "  %s took %v, error: %v\n", w.start.Format("15:04:05.000"), w.latency, w.err)
		}
	}
	slices.Sort(latencies)
	n := len(latencies)
	fmt.Printf("%-10s %6d writes, %d failed, %d above %v; p50 %v, p99 %v, max %v\n", phase, n, failed, slow, limit, latencies[n/2], latencies[n*99/100], latencies[n-1])
	return failed + slow
}

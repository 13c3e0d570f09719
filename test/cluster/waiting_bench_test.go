// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package cluster

import (
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"testing"
	"time"
)

const (
	waitingClients = 10_000
	waitAt         = "HOLDFAST_TEST_WAIT_AT" // environment variable with the address for TestWaitingProcess
)

// BenchmarkWaiting runs 10,000 blocking queries from another process against the leader, each on its own key, while
// other keys are written. It reports the engine's memory per blocked client, and the ratio of the p99 write latency
// with and without those clients.
func BenchmarkWaiting(b *testing.B) {
	const writes = 2000
	c := New(b, Options{Configure: production})
	leader := c.Leader("default")
	for i := range waitingClients {
		c.Put(leader, fmt.Sprintf("wait/%d", i), "v")
	}
	for b.Loop() {
		free := p99(c, leader, writes)
		before := inUse()
		clients := exec.CommandContext(b.Context(), os.Args[0], "-test.run=^TestWaitingProcess$")
		clients.Env = append(os.Environ(), waitAt+"="+c.Node(leader).HTTPAddr())
		clients.Stderr = os.Stderr
		end, err := clients.StdinPipe()
		if err == nil {
			err = clients.Start()
		}
		if err != nil {
			b.Fatal(err)
		}
		waiting := func(want int) {
			b.Helper()
			Eventually(b, "clients", func() error {
				if n := c.Node(leader).Waiting(); n != want {
					return fmt.Errorf("%d of %d wait", n, want)
				}
				return nil
			})
		}
		waiting(waitingClients)
		b.ReportMetric(float64(inUse()-before)/waitingClients, "bytes/client")
		b.ReportMetric(float64(p99(c, leader, writes))/float64(free), "p99-ratio")
		_ = end.Close()
		if err := clients.Wait(); err != nil {
			b.Fatal(err)
		}
		waiting(0)
	}
}

// TestWaitingProcess is the client process of BenchmarkWaiting. It runs until its standard input is closed.
func TestWaitingProcess(t *testing.T) {
	at := os.Getenv(waitAt)
	if at == "" {
		t.Skip("runs only as a subprocess of BenchmarkWaiting")
	}
	for i := range waitingClients {
		conn, err := net.Dial("tcp", at)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		if _, err := fmt.Fprintf(conn, "GET /v1/kv/wait/%d?index=1000000 HTTP/1.1\r\nHost: localhost\r\n\r\n", i); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := io.Copy(io.Discard, os.Stdin); err != nil {
		t.Fatal(err)
	}
}

// inUse returns the bytes of heap and stack memory in use.
func inUse() int64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return int64(m.HeapInuse + m.StackInuse)
}

// p99 returns the 99th percentile latency of writes to keys that no query watches.
func p99(c *Cluster, name string, writes int) time.Duration {
	took := make([]time.Duration, writes)
	for i := range took {
		begun := time.Now()
		c.Put(name, fmt.Sprintf("free/%d", i%100), "v")
		took[i] = time.Since(begun)
	}
	slices.Sort(took)
	return took[writes*99/100]
}

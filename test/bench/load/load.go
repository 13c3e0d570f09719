// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package load drives a key-value store in a closed loop: each client sends its next operation when the previous one
// has completed. [Paced] is a fixed-rate alternative for measuring stalls.
//
// The package is independent of the store. Each system's load generator links it, so all systems use the same clock,
// keys and histogram. The generator runs in its own process, separate from the nodes and the harness.
//
// A closed loop slows down with the system under test. While a node hangs, no new operations start, so a stall counts
// only once per client and shows only in max and p99.9. Operations in flight at the end of the window are awaited and
// counted with their full latency.
package load

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// Kinds of operations.
const (
	Fill = "fill" // every key in turn
	Put  = "put"
	Get  = "get"
)

// Consistency of reads. Each system translates them; see the README.
const (
	Default    = "default"
	Consistent = "consistent"
	Stale      = "stale"
)

// Spec is one cell of the benchmark.
type Spec struct {
	Endpoints   []string      `json:"endpoints"`
	Operation   string        `json:"operation"`
	Consistency string        `json:"consistency,omitempty"`
	Clients     int           `json:"clients"`
	Connections int           `json:"connections,omitempty"` // number of shared client objects, if the system has them
	Plain       bool          `json:"plain,omitempty"`       // Holdfast only: use net/http's transport
	ValueSize   int           `json:"value_size"`
	Keys        int           `json:"keys"`
	Writes      int           `json:"writes,omitempty"` // writes of a fill, if more than Keys
	Seed        uint64        `json:"seed"`
	Warmup      time.Duration `json:"warmup"`
	Duration    time.Duration `json:"duration"`
	// Rate is the total number of operations per second of a paced load.
	Rate float64 `json:"rate,omitempty"`
	// Timeout bounds each operation.
	Timeout time.Duration `json:"timeout"`
}

// Result holds the measurements of a cell. Latencies cover the successful operations that started in the window, and
// Throughput those that completed in it.
type Result struct {
	Operations int64         `json:"operations"`
	Errors     int64         `json:"errors"`
	FirstError string        `json:"first_error,omitempty"`
	Throughput float64       `json:"ops_per_second"`
	Mean       time.Duration `json:"mean_ns"`
	P50        time.Duration `json:"p50_ns"`
	P99        time.Duration `json:"p99_ns"`
	P999       time.Duration `json:"p999_ns"`
	Max        time.Duration `json:"max_ns"`
	// CPU is the CPU time of the load generator's whole process.
	CPU time.Duration `json:"cpu_ns"`
	// Trace is set only for a paced load.
	Trace *Trace `json:"trace,omitempty"`
}

// Client runs one operation at a time.
type Client interface {
	Put(ctx context.Context, key string, value []byte) error
	Get(ctx context.Context, key, consistency string) error
}

// Key returns the i-th key.
func Key(i int) string { return fmt.Sprintf("bench/%08d", i) }

// ErrSpec is returned for a cell that cannot be run.
var ErrSpec = errors.New("load: invalid cell")

// Run runs a cell. client returns the client that the i-th goroutine uses; it
// may return the same one to several.
func Run(ctx context.Context, spec Spec, client func(i int) Client) (Result, error) {
	if spec.Clients < 1 || spec.Keys < 1 || spec.ValueSize < 0 {
		return Result{}, fmt.Errorf("%w: %d clients, %d keys, %d bytes", ErrSpec, spec.Clients, spec.Keys, spec.ValueSize)
	}
	switch spec.Operation {
	case Fill:
		return fill(ctx, spec, client)
	case Put, Get:
		return loop(ctx, spec, client)
	case Paced:
		return runPaced(ctx, spec, client)
	}
	return Result{}, fmt.Errorf("%w: operation %q", ErrSpec, spec.Operation)
}

// fill writes every key once, and starts over until spec.Writes is reached.
func fill(ctx context.Context, spec Spec, client func(int) Client) (Result, error) {
	m := newMeter(time.Now(), time.Now().Add(365*24*time.Hour))
	var wg sync.WaitGroup
	for i := range spec.Clients {
		c := client(i)
		value := randomValue(spec, i)
		wg.Go(func() {
			for k := i; k < max(spec.Keys, spec.Writes) && ctx.Err() == nil; k += spec.Clients {
				one(ctx, spec.Timeout, m, func(ctx context.Context) error { return c.Put(ctx, Key(k%spec.Keys), Varied(value)) })
			}
		})
	}
	wg.Wait()
	return m.result(time.Since(m.from)), ctx.Err()
}

// loop keeps every client busy from now until the window is over.
func loop(ctx context.Context, spec Spec, client func(int) Client) (Result, error) {
	from := time.Now().Add(spec.Warmup)
	until := from.Add(spec.Duration)
	m := newMeter(from, until)
	var wg sync.WaitGroup
	for i := range spec.Clients {
		c := client(i)
		value := randomValue(spec, i)
		keys := rand.New(rand.NewPCG(spec.Seed, uint64(i)))
		wg.Go(func() {
			for time.Now().Before(until) && ctx.Err() == nil {
				key := Key(keys.IntN(spec.Keys))
				one(ctx, spec.Timeout, m, func(ctx context.Context) error {
					if spec.Operation == Put {
						return c.Put(ctx, key, Varied(value))
					}
					return c.Get(ctx, key, spec.Consistency)
				})
			}
		})
	}
	wg.Wait()
	return m.result(spec.Duration), ctx.Err()
}

func one(ctx context.Context, timeout time.Duration, m *meter, operation func(context.Context) error) {
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	began := time.Now()
	err := operation(ctx)
	m.record(began, time.Now(), err)
}

// randomValue returns an incompressible value that differs for each client.
func randomValue(spec Spec, i int) []byte {
	r := rand.NewChaCha8([32]byte{byte(spec.Seed), byte(i), byte(i >> 8)})
	value := make([]byte, spec.ValueSize)
	_, _ = r.Read(value) // never fails
	return value
}

// meter records the measurements of all clients. One lock suffices, because it is held for a few hundred nanoseconds at
// tens of thousands of calls per second.
type meter struct {
	from, until time.Time
	mu          struct {
		sync.Mutex
		histogram *hdrhistogram.Histogram // nanoseconds
		ended     int64                   // operations completed in the window
		failed    int64
		first     error
	}
}

// The histogram covers one microsecond to five minutes with three significant digits.
const shortest, longest, digits = int64(time.Microsecond), int64(5 * time.Minute), 3

func newMeter(from, until time.Time) *meter {
	m := &meter{from: from, until: until}
	m.mu.histogram = hdrhistogram.New(shortest, longest, digits)
	return m
}

func (m *meter) record(began, ended time.Time, err error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if began.Before(m.from) && ended.Before(m.from) {
		return // warming up
	}
	if err != nil {
		m.mu.failed++
		if m.mu.first == nil {
			m.mu.first = err
		}
		return
	}
	if !ended.Before(m.from) && !ended.After(m.until) {
		m.mu.ended++
	}
	if !began.Before(m.from) {
		latency := min(max(int64(ended.Sub(began)), shortest), longest)
		_ = m.mu.histogram.RecordValue(latency) // clamped to the histogram's range
	}
}

func (m *meter) result(window time.Duration) Result {
	m.mu.Lock()
	defer m.mu.Unlock()
	h := m.mu.histogram
	r := Result{
		Operations: m.mu.ended,
		Errors:     m.mu.failed,
		Mean:       time.Duration(h.Mean()),
		P50:        time.Duration(h.ValueAtQuantile(50)),
		P99:        time.Duration(h.ValueAtQuantile(99)),
		P999:       time.Duration(h.ValueAtQuantile(99.9)),
		Max:        time.Duration(h.Max()),
	}
	if window > 0 {
		r.Throughput = float64(m.mu.ended) / window.Seconds()
	}
	if m.mu.first != nil {
		r.FirstError = m.mu.first.Error()
	}
	return r
}

// Varied returns a copy of a value that starts with random bytes. A store can skip the write of an unchanged value.
func Varied(value []byte) []byte {
	varied := bytes.Clone(value)
	copy(varied, binary.BigEndian.AppendUint64(nil, rand.Uint64()))
	return varied
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package pace issues operations at a steady rate, whether or not earlier ones have completed, and measures the latency
// that a user would see.
//
// Every client has its own schedule, and latency is measured from the scheduled time. A client that was blocked for
// five seconds still performs every operation that became due meanwhile, and each counts as late. This avoids
// coordinated omission: a load that sends the next operation only after the previous response records a single slow
// operation, and misses the stall that it is meant to measure.
//
// The package does no disk I/O and is independent of the store.
package pace

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Plan is a steady load.
type Plan struct {
	Clients int           // each does one operation at a time
	Rate    float64       // total operations per second
	Timeout time.Duration // per operation, from when it is sent; 0 for no timeout
}

// Validate returns an error for the first invalid field.
func (p Plan) Validate() error {
	switch {
	case p.Clients < 1 || p.Clients > 10000:
		return fmt.Errorf("%d clients: must be between 1 and 10000", p.Clients)
	case !(p.Rate > 0) || p.Rate > 1e6:
		return fmt.Errorf("%v operations per second: must be greater than 0 and at most one million", p.Rate)
	case p.Timeout < 0:
		return fmt.Errorf("timeout %v: must not be negative", p.Timeout)
	}
	return nil
}

// interval is the time between two operations of one client.
func (p Plan) interval() time.Duration {
	return time.Duration(float64(p.Clients) / p.Rate * float64(time.Second))
}

// Op is a completed operation.
type Op struct {
	Client, Seq int
	Due         time.Time // the scheduled time
	Sent        time.Time // when the client started it
	Ended       time.Time
	Err         error
}

// Latency returns the time from the scheduled start to completion.
func (o Op) Latency() time.Duration { return o.Ended.Sub(o.Due) }

// Load is a running load.
//
// It runs one goroutine per client until Stop is called or the context is done. Stop waits for them.
type Load struct {
	plan   Plan
	start  time.Time
	cancel context.CancelFunc // cancels the operations
	do     func(ctx context.Context, client, seq int) error
	done   func(Op)
	stop   chan struct{}  // closed by Stop
	end    atomic.Int64   // when Stop was called, as an offset from start; later operations are skipped
	due    []atomic.Int64 // per client, when its current or next operation is due, as an offset from start
	wg     sync.WaitGroup
}

// Start starts a load. It calls do with the client's number and a sequence number that starts at 0, and then calls done
// with the completed operation. Both are called concurrently.
func Start(ctx context.Context, p Plan, do func(ctx context.Context, client, seq int) error, done func(Op)) (*Load, error) {
	if err := p.Validate(); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	l := &Load{plan: p, start: time.Now(), cancel: cancel, do: do, done: done, stop: make(chan struct{}), due: make([]atomic.Int64, p.Clients)}
	for i := range p.Clients {
		// The clients' schedules are spread evenly over one interval.
		first := l.plan.interval() * time.Duration(i) / time.Duration(p.Clients)
		l.due[i].Store(int64(first))
		l.wg.Go(func() { l.client(ctx, i, first) })
	}
	return l, nil
}

func (l *Load) client(ctx context.Context, i int, first time.Duration) {
	for seq := 0; ; seq++ {
		offset := first + time.Duration(seq)*l.plan.interval()
		l.due[i].Store(int64(offset))
		if !l.await(ctx, offset) {
			return
		}
		op := Op{Client: i, Seq: seq, Due: l.start.Add(offset), Sent: time.Now()}
		op.Err = l.one(ctx, i, seq)
		op.Ended = time.Now()
		l.done(op)
	}
}

// await waits for the scheduled time, and reports whether the operation should run.
func (l *Load) await(ctx context.Context, offset time.Duration) bool {
	if wait := time.Until(l.start.Add(offset)); wait > 0 {
		timer := time.NewTimer(wait)
		defer timer.Stop()
		select {
		case <-timer.C:
		case <-l.stop: // an operation that was already due still runs; see below
		case <-ctx.Done():
			return false
		}
	}
	select {
	case <-l.stop:
		return ctx.Err() == nil && offset <= time.Duration(l.end.Load())
	default:
		return ctx.Err() == nil
	}
}

func (l *Load) one(ctx context.Context, client, seq int) error {
	if l.plan.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, l.plan.Timeout)
		defer cancel()
	}
	return l.do(ctx, client, seq)
}

// Waiting returns the age of the oldest pending operation.
func (l *Load) Waiting() time.Duration {
	oldest := l.due[0].Load()
	for i := range l.due {
		oldest = min(oldest, l.due[i].Load())
	}
	return max(0, time.Since(l.start)-time.Duration(oldest))
}

// Stop stops the load after all operations that are already due have completed, or when the grace period expires. It
// returns the number of operations that were due but never sent. It must be called only once.
func (l *Load) Stop(grace time.Duration) (unsent int) {
	end := time.Since(l.start)
	l.end.Store(int64(end))
	close(l.stop)
	timer := time.AfterFunc(grace, l.cancel)
	l.wg.Wait()
	timer.Stop()
	l.cancel()
	for i := range l.due {
		if late := end - time.Duration(l.due[i].Load()); late >= 0 {
			unsent += 1 + int(late/l.plan.interval())
		}
	}
	return unsent
}

// Summary holds statistics of a set of operations. Latencies cover only successful ones.
type Summary struct {
	Acknowledged int           `json:"acknowledged"`
	Errors       int           `json:"errors"`
	P50          time.Duration `json:"p50_ns"`
	P99          time.Duration `json:"p99_ns"`
	P999         time.Duration `json:"p999_ns"`
	Worst        time.Duration `json:"worst_ns"`
}

// Summarize summarizes operations in any order.
func Summarize(ops []Op) Summary {
	var s Summary
	latencies := make([]time.Duration, 0, len(ops))
	for _, o := range ops {
		if o.Err != nil {
			s.Errors++
			continue
		}
		latencies = append(latencies, o.Latency())
	}
	s.Acknowledged = len(latencies)
	if s.Acknowledged == 0 {
		return s
	}
	slices.Sort(latencies)
	s.P50, s.P99, s.P999 = quantile(latencies, 500), quantile(latencies, 990), quantile(latencies, 999)
	s.Worst = latencies[len(latencies)-1]
	return s
}

// quantile returns the smallest latency that perMille thousandths of the values do not exceed.
func quantile(sorted []time.Duration, perMille int) time.Duration {
	rank := (len(sorted)*perMille + 999) / 1000
	return sorted[max(rank, 1)-1]
}

// Pause returns the longest time within [from, until) in which no operation
// succeeded, and when it began.
func Pause(ops []Op, from, until time.Time) (began time.Time, longest time.Duration) {
	var ends []time.Time
	for _, o := range ops {
		if o.Err == nil && !o.Ended.Before(from) && o.Ended.Before(until) {
			ends = append(ends, o.Ended)
		}
	}
	slices.SortFunc(ends, time.Time.Compare)
	last := from
	for _, e := range append(ends, until) {
		if gap := e.Sub(last); gap > longest {
			began, longest = last, gap
		}
		last = e
	}
	return began, longest
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// An output is a sink's destination. Its methods are called from a single goroutine, and any of them may block.
type output interface {
	// open prepares for the first write. If it fails, write tries again.
	open(ctx context.Context) error
	// write delivers lines in order, and returns how many were certainly delivered. After an error, it may be called
	// again with the remaining lines. errRejected indicates that a retry would not help.
	write(ctx context.Context, batch []record) (int, error)
	// reopen makes the next write reopen the destination, as SIGHUP requires after an external rotation.
	reopen()
	close() error
}

// errRejected is returned for lines that a server will never accept.
var errRejected = errors.New("the server rejected it")

// Retry limits for one batch. The attempts for a server span about half a minute.
const (
	fileAttempts   = 3
	serverAttempts = 8
	firstBackoff   = 250 * time.Millisecond
)

// sink is a queue and the goroutine that empties it.
type sink struct {
	Sink
	// key identifies the destination if two sinks must not write to it concurrently.
	key      string
	out      output
	attempts int
	// optional is set if the process starts even if the output cannot be opened. It describes that failure, except for the reason.
	optional *api.Problem
	// limit is the longest time that one write may take, or 0 for no limit. stalled is called when it is exceeded.
	limit   time.Duration
	stalled func(*sink)
	// busySince is when the running call of the output started, or nil.
	busySince atomic.Pointer[time.Time]
	// failure is the error of the last call of the output, or nil.
	failure atomic.Pointer[error]
	// failed is called for the first error after a success.
	failed func(*sink, error)

	dropped, errs, buffered *telemetry.Series

	// wake signals the goroutine after any state change. One buffered token is enough. It is never closed.
	wake chan struct{}
	// opened receives the result of the first open.
	opened chan error
	done   chan struct{} // closed when the goroutine exits

	mu struct {
		sync.Mutex
		queue
		flushes []chan struct{} // closed when the queue is empty
		closing bool
		reopen  bool
	}
}

func newSink(s Sink, out output, attempts int, metrics *telemetry.Sink) *sink {
	label := telemetry.Label{Name: "sink", Value: s.Name}
	n := &sink{
		Sink: s, out: out, attempts: attempts,
		dropped: metrics.Counter("log.messages.dropped", label), errs: metrics.Counter("log.sink.errors", label),
		buffered: metrics.Gauge("log.buffered.bytes", label),
		wake:     make(chan struct{}, 1), opened: make(chan error, 1), done: make(chan struct{}),
		failed: func(*sink, error) {}, stalled: func(*sink) {},
	}
	n.mu.Buffering = s.Buffering
	return n
}

// takes reports whether a line of this level is for the sink.
func (s *sink) takes(level hclog.Level) bool {
	if level == hclog.NoLevel {
		level = hclog.Info
	}
	return level >= s.Filter
}

// offer enqueues a line. It blocks only on the lock, which is never held during I/O.
func (s *sink) offer(r record) {
	s.mu.Lock()
	if s.mu.closing {
		s.mu.Unlock()
		s.dropped.Add(1)
		return
	}
	dropped := s.mu.put(r)
	due, _ := s.mu.due(r.at)
	first := len(s.mu.records) == 1 // the goroutine must start the staleness timer
	s.measureLocked()
	s.mu.Unlock()
	if dropped > 0 {
		s.dropped.Add(float64(dropped))
	}
	if due || first {
		s.notify()
	}
}

func (s *sink) notify() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *sink) measureLocked() { s.buffered.Set(float64(s.mu.queued + s.mu.inFlight)) }

// flush waits until all offered lines have been written or dropped.
func (s *sink) flush(ctx context.Context) error {
	done := make(chan struct{})
	s.mu.Lock()
	s.mu.flushes = append(s.mu.flushes, done)
	s.mu.Unlock()
	s.notify()
	select {
	case <-done:
	case <-s.done:
	case <-ctx.Done():
		return ctx.Err()
	}
	return nil
}

// close stops accepting lines and returns immediately. The goroutine writes the remaining lines without retries, and
// exits.
func (s *sink) close() {
	s.mu.Lock()
	s.mu.closing = true
	s.mu.Unlock()
	s.notify()
}

func (s *sink) reopen() {
	s.mu.Lock()
	s.mu.reopen = true
	s.mu.Unlock()
}

func (s *sink) ended() bool {
	select {
	case <-s.done:
		return true
	default:
		return false
	}
}

// run is the sink's goroutine. It first waits for the channels in after, which belong to previous sinks with the same
// destination. It exits after the sink is closed. Canceling ctx aborts its network calls.
func (s *sink) run(ctx context.Context, after []<-chan struct{}) {
	defer close(s.done)
	s.busySince.Store(new(time.Now())) // a predecessor may be blocked
	for _, c := range after {
		<-c
	}
	err := s.watched(func() error { return s.out.open(ctx) })
	healthy := err == nil
	if !healthy && s.optional != nil {
		s.failed(s, err)
	}
	s.opened <- err
	for {
		batch, ok := s.next()
		if !ok {
			break
		}
		healthy = s.deliver(ctx, batch, healthy)
	}
	if err := s.out.close(); err != nil {
		s.errs.Add(1)
	}
}

// next waits until a batch is due; ok is false once the sink is closed and empty.
func (s *sink) next() (batch []record, ok bool) {
	for {
		s.mu.Lock()
		due, wait := s.mu.due(time.Now())
		empty := len(s.mu.records) == 0
		if empty {
			for _, f := range s.mu.flushes {
				close(f)
			}
			s.mu.flushes = nil
		}
		closing := s.mu.closing
		if !empty && (due || closing || len(s.mu.flushes) > 0) {
			batch = s.mu.take()
			again := s.mu.reopen
			s.mu.reopen = false
			s.mu.Unlock()
			if again {
				s.out.reopen()
			}
			return batch, true
		}
		s.mu.Unlock()
		if empty && closing {
			return nil, false
		}
		s.pause(wait)
	}
}

// pause waits for a wake-up, or at most d if d is positive.
func (s *sink) pause(d time.Duration) {
	if d <= 0 {
		<-s.wake
		return
	}
	select {
	case <-s.wake:
	case <-time.After(d):
	}
}

// deliver writes a batch, preceded by a note about any lines dropped before it. It returns whether the sink is healthy.
func (s *sink) deliver(ctx context.Context, batch []record, healthy bool) bool {
	backoff := firstBackoff
	// Lines dropped after this point are newer than the batch, and belong to the next note.
	note, told := s.note()
	for attempt := 1; len(batch) > 0; attempt++ {
		all := batch
		if told > 0 {
			all = append([]record{note}, batch...)
		}
		var n int
		err := s.watched(func() (err error) {
			n, err = s.out.write(ctx, all)
			return err
		})
		if told > 0 && n > 0 {
			n--
			s.markReported(told)
			told = 0
		}
		s.settle(batch[:n])
		batch = batch[n:]
		if err == nil {
			return true
		}
		s.errs.Add(1)
		if healthy {
			healthy = false
			s.failed(s, err)
		}
		if attempt >= s.attempts || errors.Is(err, errRejected) || s.closed() {
			s.giveUp(batch)
			return false
		}
		if !s.sleep(backoff) {
			continue // the sink is closing, so make one last attempt immediately
		}
		backoff *= 2
	}
	return healthy
}

// watched runs one call of the output, and reports a stall if it exceeds the limit.
func (s *sink) watched(call func() error) error {
	s.busySince.Store(new(time.Now()))
	defer s.busySince.Store(nil)
	if s.limit > 0 {
		defer time.AfterFunc(s.limit, func() { s.stalled(s) }).Stop()
	}
	err := call()
	if err != nil {
		s.failure.Store(&err)
		return err
	}
	s.failure.Store(nil)
	return nil
}

// sleep waits for d. It returns false early if the sink is closed.
func (s *sink) sleep(d time.Duration) bool {
	for end := time.Now().Add(d); ; {
		left := time.Until(end)
		if s.closed() {
			return false
		}
		if left <= 0 {
			return true
		}
		s.pause(left)
	}
}

func (s *sink) closed() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.closing
}

func (s *sink) settle(batch []record) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.settle(batch)
	s.measureLocked()
}

// giveUp drops lines that could not be delivered.
func (s *sink) giveUp(batch []record) {
	s.settle(batch)
	s.mu.Lock()
	s.mu.unreported += int64(len(batch))
	s.mu.Unlock()
	s.dropped.Add(float64(len(batch)))
}

// note returns the line that reports dropped lines, and their number.
func (s *sink) note() (record, int64) {
	s.mu.Lock()
	n := s.mu.unreported
	s.mu.Unlock()
	if n == 0 {
		return record{}, 0
	}
	var line bytes.Buffer
	hclog.New(&hclog.LoggerOptions{Name: "log", Output: &line, JSONFormat: s.Format == JSON}).
		Warn("log lines were dropped here: the sink did not accept them in time", "sink", s.Name, "dropped", n)
	return record{level: hclog.Warn, at: time.Now(), line: line.Bytes()}, n
}

func (s *sink) markReported(n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.unreported -= n
}

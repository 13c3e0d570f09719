// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// unanswered is a future that raft left in its queue when it shut down.
type unanswered struct{ never chan struct{} }

func (f unanswered) Error() error  { <-f.never; return nil }
func (f unanswered) Response() any { return nil }
func (f unanswered) Index() uint64 { return 0 }

// serial keeps one entry in flight.
var serial = pacing{least: 1, most: 1}

type submitter struct {
	t  *testing.T
	co *coalescer
}

func (s submitter) Serve(_ forward.Kind, cmd []byte, to forward.Sink) {
	if err := s.co.submit(cmd, 0, nil, to); err != nil {
		s.t.Fatal(err)
	}
}

// Raft never completes futures that are queued at its shutdown. The reaper still exits, and reports an unknown outcome.
func TestReapAfterRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never := make(chan struct{})
		stats := newStats(telemetry.New(), "default")
		co := newCoalescer(func([]byte) raft.ApplyFuture { return unanswered{never} }, serial, stats)
		stop, reaped := make(chan struct{}), make(chan struct{})
		go func() { co.reap(stop); close(reaped) }()
		c := new(forward.Calls).Write(&kv.Command{ID: kv.ID{Origin: 1, Seq: 1, Floor: 1}, Op: kv.OpPut, Key: "k"}, time.Minute)
		c.Serve(submitter{t, co})
		synctest.Wait()
		co.close()
		close(stop) // raft has shut down
		synctest.Wait()
		select {
		case <-reaped:
		default:
			t.Error("the reaper is blocked on an abandoned future")
		}
		select {
		case <-c.Done:
			if c.Reply.Outcome != forward.Unknown {
				t.Errorf("outcome %v", c.Reply.Outcome)
			}
		default:
			t.Error("the write got no reply")
		}
		close(never)
	})
}

// Small commands overtake a backlog of large ones, but cannot starve it.
func TestExpressEntries(t *testing.T) {
	co := newCoalescer(nil, serial, nil)
	queue := func(sizes ...int) {
		for _, size := range sizes {
			e, err := co.entryLocked(size, 0)
			if err != nil {
				t.Fatal(err)
			}
			e.data, e.sinks = append(e.data, make([]byte, size)...), append(e.sinks, forward.Sink{})
		}
	}
	expect := func(commands, bytes int) {
		t.Helper()
		if e := co.nextLocked(); len(e.sinks) != commands || len(e.data)-len(kv.AppendBatchHeader(nil)) != bytes {
			t.Fatalf("an entry of %d commands and %d bytes, want %d and %d", len(e.sinks), len(e.data), commands, bytes)
		}
	}
	queue(50_000, 10)
	expect(2, 50_010) // without a backlog, all share one entry
	queue(400_000, 400_000, 400_000, 10, 20)
	expect(2, 30)
	queue(40)
	expect(2, 800_000)
	expect(1, 40)
	expect(1, 400_000)
	for range contendedEntries/2 - 1 { // entries are smaller for a while
		queue(400_000, 400_000)
		expect(1, 400_000)
		expect(1, 400_000)
	}
	queue(400_000)
	expect(1, 400_000)
	queue(400_000, 400_000)
	expect(2, 800_000)
	if co.nextLocked() != nil || co.mu.bytes != 0 {
		t.Error("the queue is not empty")
	}
}

// Short transactions that read a lot do not share an entry, and other writes overtake them.
func TestWorkLimitsEntries(t *testing.T) {
	co := newCoalescer(nil, serial, nil)
	for _, work := range []int{1 << 20, 1 << 20, 1 << 20, 0, 0} {
		e, err := co.entryLocked(50, work)
		if err != nil {
			t.Fatal(err)
		}
		e.data, e.work, e.sinks = append(e.data, make([]byte, 50)...), e.work+work, append(e.sinks, forward.Sink{})
	}
	for i, want := range []int{2, 1, 1, 1} {
		if e := co.nextLocked(); len(e.sinks) != want {
			t.Fatalf("entry %d has %d commands, want %d", i, len(e.sinks), want)
		}
	}
	if co.mu.work != 0 {
		t.Errorf("the empty queue has the work %d", co.mu.work)
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/forward"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
)

// unanswered is a future that raft left in its queue when it ended.
type unanswered struct{ never chan struct{} }

func (f unanswered) Error() error  { <-f.never; return nil }
func (f unanswered) Response() any { return nil }
func (f unanswered) Index() uint64 { return 0 }

type submitter struct {
	t  *testing.T
	co *coalescer
}

func (s submitter) Serve(_ forward.Kind, cmd []byte, to forward.Sink) {
	if err := s.co.submit(cmd, to); err != nil {
		s.t.Fatal(err)
	}
}

// Raft never completes futures that are queued at its shutdown. The reaper still exits, and reports an unknown outcome.
func TestReapAfterRaft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		never := make(chan struct{})
		stats := newStats(telemetry.New(), "default")
		co := newCoalescer(func([]byte) raft.ApplyFuture { return unanswered{never} }, 1, stats)
		stop, reaped := make(chan struct{}), make(chan struct{})
		go func() { co.reap(stop); close(reaped) }()
		c := new(forward.Calls).Write(&kv.Command{ID: kv.ID{Origin: 1, Seq: 1, Floor: 1}, Op: kv.OpPut, Key: "k"}, time.Minute)
		c.Serve(submitter{t, co})
		synctest.Wait()
		co.close()
		close(stop) // raft has ended
		synctest.Wait()
		select {
		case <-reaped:
		default:
			t.Error("the reaper waits for an answer that does not come")
		}
		select {
		case <-c.Done:
			if c.Reply.Outcome != forward.Unknown {
				t.Errorf("outcome %v", c.Reply.Outcome)
			}
		default:
			t.Error("the write was not answered")
		}
		close(never)
	})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package replica

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"
)

// Resign stops serving reads and gives leadership away, where this node has
// it and somebody else could: clients of other nodes then wait for
// milliseconds and not for an election.
func (r *Replica) Resign(ctx context.Context) {
	r.viewMu.Lock()
	r.handingOver = true
	v := r.view.Load()
	if v.Self {
		// The next leader may be elected while this one still believes in its
		// lease: a transfer does not wait for it to end.
		r.publishLocked(&View{Addr: v.Addr, ID: v.ID, Term: v.Term, Self: true})
	}
	r.viewMu.Unlock()
	if !v.Self || len(r.running.Servers()) < 2 || r.failure.Load() != nil {
		return
	}
	done := make(chan error, 1)
	r.Spawn(func() { done <- r.Wait(r.raft.LeadershipTransfer()) })
	select {
	case err := <-done:
		if err != nil {
			r.log.Warn("leadership could not be handed over: there will be an election", "error", err)
		}
	case <-ctx.Done():
	}
}

// handOverTime is how long a shutdown waits for another server to take over:
// while the log hangs raft does not answer.
const handOverTime = 2 * time.Second

// Shutdown stops the partition. The order:
//
//  1. leadership is handed over, reads and new writes end;
//  2. waiting calls, links and forwarding connections end;
//  3. raft stops, its connections are closed;
//  4. goroutines end; verification ends, then the log is closed.
//
// While a disk hangs, 3 and 4 do; after ctx they are left behind, and the
// process's end is what ends them.
func (r *Replica) Shutdown(ctx context.Context) error {
	handing, cancel := context.WithTimeout(ctx, handOverTime)
	r.Resign(handing)
	cancel()
	r.stopping.Store(true)
	r.mu.Lock()
	r.mu.closed = true
	r.mu.Unlock()
	r.coalescer.close()
	close(r.stopped)
	r.cancel()
	r.conns.Close()
	done := make(chan error, 1)
	go func() {
		r.starting <- struct{}{}
		var err error
		if rf := r.running.Load(); rf != nil {
			f := rf.Shutdown()
			close(r.ending)
			_ = r.trans.Close() // always nil
			err = f.Error()
		}
		close(r.stopCh)
		r.wg.Wait()
		done <- errors.Join(err, r.checkpoints.Close(), r.opts.Log.Close(ctx))
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("partition %q did not stop in time: does its disk hang? %w", r.name, ctx.Err())
	}
}

// Sever closes every connection of the partition.
func (r *Replica) Sever() {
	r.conns.Close()
	r.cancel()
	if r.Running() {
		_ = r.trans.Close()
	}
}

// Quarantine makes the replica refuse all requests from now on. It does not block.
func (r *Replica) Quarantine() { r.quarantined.Store(true) }

// Halt stops raft in a quarantined replica that is running, and closes its connections. It does not transfer leadership
// first, because the leader could send its snapshot to a follower meanwhile. The future completes when raft has stopped.
func (r *Replica) Halt() raft.Future {
	stopped := r.raft.Shutdown()
	r.refreshView()
	r.coalescer.close()
	r.conns.Close()
	_ = r.trans.Close() // always nil
	return stopped
}

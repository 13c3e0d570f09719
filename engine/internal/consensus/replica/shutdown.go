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

// resignTimeout limits how long Shutdown waits for the transfer: raft does not respond while the log hangs.
const resignTimeout = 2 * time.Second

// Resign stops serving reads and, if this server leads and is not the only voter, transfers leadership. Clients of other nodes
// then wait for milliseconds instead of an election.
func (r *Replica) Resign(ctx context.Context) {
	defer r.leaderInfo.stopReads()
	if !r.leaderInfo.Load().Self || len(r.followingVoters()) == 0 || r.failure.Load() != nil {
		return
	}
	err := r.requestTransfer(ctx, Transfer{Why: "this server is stopping", Prepare: func(raft.Server) error {
		r.leaderInfo.stopReads()
		return nil
	}})
	if err != nil && r.leads() {
		r.log.Warn("could not transfer leadership: an election will follow", "error", err)
	}
}

// Shutdown stops the replica. It may be called once. In this order:
//
//  1. It transfers leadership, and refuses reads and new writes.
//  2. It fails waiting calls, and closes links and forwarding connections.
//  3. It waits for a Start in progress, stops raft and closes its connections.
//  4. It waits for the goroutines, stops log verification and closes the log.
//
// Steps 3 and 4 block while a disk hangs. When ctx is done they are abandoned, and last until the process exits.
func (r *Replica) Shutdown(ctx context.Context) error {
	resigning, cancel := context.WithTimeout(ctx, resignTimeout)
	r.Resign(resigning)
	cancel()
	r.stopping.Store(true)
	r.tasks.close()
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
			close(r.raftStopping)
			_ = r.trans.Close() // always nil
			err = f.Error()
		}
		close(r.raftStopped)
		r.tasks.wait()
		done <- errors.Join(err, r.checkpoints.Close(), r.opts.Log.Close(ctx))
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return fmt.Errorf("partition %q did not stop in time, and its disk may be stalled: %w", r.name, ctx.Err())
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

// Quarantine makes the replica refuse all requests from now on, with the given reason. It does not block.
func (r *Replica) Quarantine(reason string) {
	r.quarantined.Store(&reason)
	r.leaderInfo.wakeWatcher()
}

// Halt stops raft in a quarantined replica that is running, and closes its connections. It does not transfer leadership
// first, because the leader could send its snapshot to a follower meanwhile. The future completes when raft has stopped.
func (r *Replica) Halt() raft.Future {
	stopped := r.raft.Shutdown()
	r.refreshLeader()
	r.coalescer.close()
	r.conns.Close()
	_ = r.trans.Close() // always nil
	return stopped
}

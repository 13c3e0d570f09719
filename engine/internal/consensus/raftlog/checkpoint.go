// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"fmt"
	"math"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/options"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/verify"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Checkpoints implements raft_logstore.verification for a partition: the layer that computes and compares checksums, and
// the leader's checkpoints. It is nil if verification is off; the state machine still skips other nodes' checkpoints.
type Checkpoints struct {
	log       *verify.Log
	interval  time.Duration
	snaps     raft.SnapshotStore
	logger    hclog.Logger
	applied   atomic.Uint64 // checkpoints that the state machine has skipped
	requested chan struct{} // Request → Run; depth 1; never closed
	corrupt   func(error)

	mu struct {
		sync.Mutex
		unrepaired map[string]uint64 // read failures by corrupt file
		repaired   uint64
	}
}

// checkpointData is the Data of a checkpoint: an empty batch, which does not advance the state machine's index in any
// version.
var checkpointData = kv.AppendBatchHeader(nil)

// NewCheckpoints adds verification to a log store. It returns nil if verification is off. corrupt receives the errors that
// name a corrupt file, and may be nil.
func NewCheckpoints(partition string, o options.Verification, log hclog.Logger, logs raft.LogStore, snaps raft.SnapshotStore, corrupt func(error)) *Checkpoints {
	if !o.Enabled {
		return nil
	}
	// Consul's users search for this log line, so its prefix must be the logger's name and not a field.
	logger := log.Named("raft.logstore.verifier")
	c := &Checkpoints{interval: o.Every(), snaps: snaps, logger: logger, requested: make(chan struct{}, 1), corrupt: corrupt}
	c.mu.unrepaired = map[string]uint64{}
	verifierMetrics.IncrementCounter(repairedFailures, 0) // the alert compares it with the failures
	c.log = verify.New(logs, verify.Options{Logger: logger, Partition: partition, Metrics: verifierMetrics, Watcher: c})
	return c
}

const (
	verifierMetrics  = Metrics("raft.logstore.verifier.")
	repairedFailures = "repaired_failures"
)

// Unreadable implements verify.Watcher. It requests the repair of a corrupt file.
func (c *Checkpoints) Unreadable(err error) {
	if file, ok := errors.AsType[*vfs.CorruptError](err); ok && c.corrupt != nil {
		c.mu.Lock()
		c.mu.unrepaired[file.Path]++
		c.mu.Unlock()
		c.corrupt(err)
	}
}

// Repaired records that a file is no longer corrupt. A mismatch that the file's own checksums did not show has another
// cause, and is never repaired.
func (c *Checkpoints) Repaired(path string) {
	if c == nil {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	verifierMetrics.IncrementCounter(repairedFailures, c.mu.unrepaired[path])
	c.mu.repaired += c.mu.unrepaired[path]
	delete(c.mu.unrepaired, path)
}

// Wrap returns the store that raft must write to: the verifying layer, or logs if verification is off.
func (c *Checkpoints) Wrap(logs raft.LogStore) raft.LogStore {
	if c == nil {
		return logs
	}
	return c.log
}

// Close implements io.Closer. It waits for a read in progress.
func (c *Checkpoints) Close() error {
	if c == nil {
		return nil
	}
	return c.log.Close()
}

// Passed records that the state machine has skipped a checkpoint.
func (c *Checkpoints) Passed() {
	if c != nil {
		c.applied.Add(1)
	}
}

// Restored records that the state machine has loaded the newest snapshot.
func (c *Checkpoints) Restored() {
	if c == nil {
		return
	}
	index := uint64(math.MaxUint64) // unknown: no entry is reported as lost
	if list, err := c.snaps.List(); err == nil && len(list) > 0 {
		index = list[0].Index
	} else {
		c.logger.Warn("cannot list the snapshots: until the next start, missing entries cannot be distinguished from compacted ones", "error", err)
	}
	c.log.Restored(index)
}

// checkpointTimeout is how long a checkpoint may be pending in raft before the next is written. Raft's queue is short, and
// filling it while a disk hangs would block writes.
const checkpointTimeout = time.Minute

// pendingCheckpoint is the last checkpoint that was passed to raft.
type pendingCheckpoint struct {
	term    uint64
	applied uint64 // Checkpoints.applied when it was submitted
	at      time.Time
}

// outstanding reports whether the checkpoint may still be in raft's queue or waiting for the disk.
func (r pendingCheckpoint) outstanding(term, applied uint64, now time.Time) bool {
	return term == r.term && applied == r.applied && now.Sub(r.at) < checkpointTimeout
}

// Request triggers a checkpoint before it is due.
func (c *Checkpoints) Request() {
	if c == nil {
		return
	}
	select {
	case c.requested <- struct{}{}:
	default:
	}
}

// Run writes a checkpoint at every interval and on Request while this server leads, until stop is closed.
func (c *Checkpoints) Run(stop <-chan struct{}, r *raft.Raft) {
	if c == nil {
		return
	}
	tick := time.NewTicker(c.interval)
	defer tick.Stop()
	var last pendingCheckpoint
	for {
		select {
		case <-tick.C:
		case <-c.requested:
		case <-stop:
			return
		}
		term, applied, now := r.CurrentTerm(), c.applied.Load(), time.Now()
		if r.State() != raft.Leader || last.outstanding(term, applied, now) {
			continue
		}
		last = pendingCheckpoint{term: term, applied: applied, at: now}
		// The future is not needed: the state machine calls Passed.
		r.ApplyLog(c.log.Checkpoint(checkpointData), c.interval)
	}
}

// Verified reports whether a range of the log has been verified since the start. c must not be nil.
func (c *Checkpoints) Verified() bool { return c.log.Status().Last != nil }

// Status returns the verification's part of /_status/stores, or nil if verification is off.
func (c *Checkpoints) Status() *api.Verification {
	if c == nil {
		return nil
	}
	c.mu.Lock()
	repaired := c.mu.repaired // read before the failures, so that it cannot exceed their count
	c.mu.Unlock()
	s := c.log.Status()
	v := &api.Verification{
		Interval: c.interval.String(), CheckpointsWritten: s.Counters.CheckpointsWritten, RangesVerified: s.Counters.RangesVerified,
		ReadChecksumFailures: s.Counters.ReadChecksumFailures, WriteChecksumFailures: s.Counters.WriteChecksumFailures,
		RepairedFailures: repaired, DroppedReports: s.Counters.DroppedReports, Skipped: make(map[string]uint64, len(s.Counters.Skipped)),
		LastReport: report(s.Last), LastFailure: report(s.LastFailure),
	}
	for reason, n := range s.Counters.Skipped {
		v.Skipped[string(reason)] = n
	}
	return v
}

func report(r *verify.Report) *api.VerificationReport {
	if r == nil {
		return nil
	}
	out := &api.VerificationReport{
		At: r.At, Result: string(r.Result), RangeStart: r.Start, RangeEnd: r.End,
		LeaderChecksum: checksum(r.Leader), WriteChecksum: checksum(r.Written), ReadChecksum: checksum(r.Read),
		Entry: r.Entry, ElapsedNS: r.Elapsed.Nanoseconds(),
	}
	if r.Err != nil {
		out.Error = fmt.Sprint(r.Err)
	}
	return out
}

func checksum(s verify.Sum) string {
	if !s.Known {
		return ""
	}
	return s.String()
}

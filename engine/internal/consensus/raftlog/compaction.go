// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package raftlog contains the layers between raft and its log and snapshot stores.
//
// Guard corrects raft where its memory and its log disagree, and intercepts corrupt entries. Checkpoints
// verifies the log against the leader's. Snapshots verifies the files of snapshots. Compactor limits the log in bytes,
// writes and restores snapshots, and refuses new data before the disk is full.
package raftlog

import (
	"cmp"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/telemetry"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
)

// Raft compacts its log by the number of entries, but an entry may hold 1 MiB. The compactor also limits the log in bytes.
// It requests a snapshot when the log has grown by its limit, and makes raft retain that much before the snapshot, from
// which a lagging follower catches up. It also scales raft's own threshold with the bytes of the state, so that small writes
// do not rewrite much data.

const (
	// checkInterval is how often the size of the log and the free space are checked.
	checkInterval = 250 * time.Millisecond
	// fullSnapshotInterval is the minimum time between snapshots on a full disk, where every deletion triggers one,
	// and between snapshots of an unchanged state.
	fullSnapshotInterval = 10 * time.Second
)

// A Disk is the data disk of a log.
type Disk interface {
	// Plan adds the disk's state to what the compactor knows, and returns the resulting budget. It may block.
	Plan(*space.Usage) space.Budget
}

// logSizes tracks the size of the log by index.
type logSizes struct {
	sync.Mutex
	total, snapshot int64  // bytes since the start, and how many of them are in the newest snapshot
	state           int64  // bytes of that snapshot
	marks           []mark // one per markEvery, oldest first
}

// A mark records the bytes that preceded an entry.
type mark struct {
	index uint64
	total int64
}

const markEvery = 1 << 20

// add counts an entry that was applied.
func (a *logSizes) add(index uint64, size int) {
	a.Lock()
	defer a.Unlock()
	if n := len(a.marks); n == 0 || a.total-a.marks[n-1].total >= markEvery {
		a.marks = append(a.marks, mark{index, a.total})
	}
	a.total += int64(size)
}

// bytes returns the bytes applied since the start.
func (a *logSizes) bytes() int64 {
	a.Lock()
	defer a.Unlock()
	return a.total
}

// saved records a snapshot that covers the first total bytes.
func (a *logSizes) saved(total, size int64) {
	a.Lock()
	defer a.Unlock()
	a.snapshot, a.state = total, size
}

// restored records that a snapshot has replaced the state, and that the log starts after it.
func (a *logSizes) restored(size int64) {
	a.Lock()
	defer a.Unlock()
	a.snapshot, a.state, a.marks = a.total, size, nil
}

// trailing returns how many entries up to last hold about keep bytes. It is at least 1, because an empty log looks like a
// lost one. Entries from before this process started have an unknown size and are excluded.
func (a *logSizes) trailing(last uint64, keep int64) uint64 {
	a.Lock()
	defer a.Unlock()
	for len(a.marks) > 1 && a.total-a.marks[0].total > keep {
		a.marks = a.marks[1:]
	}
	if len(a.marks) == 0 || last <= a.marks[0].index {
		return 1
	}
	return last - a.marks[0].index
}

// A Compactor limits the size of a partition's log.
type Compactor struct {
	dir     string
	disk    Disk
	data    func() int64
	logger  hclog.Logger
	log     logSizes
	full    atomic.Pointer[api.Problem] // why new data is refused, or nil
	spare   atomic.Int64                // space.Budget.Spare
	busy    atomic.Bool                 // a snapshot is in progress
	written atomic.Int64                // the bytes of the snapshot that is being persisted
	purge   atomic.Bool                 // Purge is in progress
	next    time.Time                   // the earliest next snapshot on a full disk
}

// NewCompactor returns the compactor of the log in dir. data returns the size of the state in memory.
func NewCompactor(dir string, disk Disk, data func() int64, logger hclog.Logger) *Compactor {
	return &Compactor{dir: dir, disk: disk, data: data, logger: logger}
}

// Applied counts an entry that the state machine applies.
func (c *Compactor) Applied(e *raft.Log) { c.log.add(e.Index, len(e.Data)) }

// Full returns why the disk accepts no new data, or nil.
func (c *Compactor) Full() *api.Problem { return c.full.Load() }

// Spare returns space.Budget.Spare as of the last check, or 0 before the first.
func (c *Compactor) Spare() int64 { return c.spare.Load() }

// Refuses returns why a command is refused, or the empty string. Commands that add no data are always accepted.
func (c *Compactor) Refuses(m *kv.StateMachine, cmd []byte) string {
	if full := c.full.Load(); full != nil && m.AddsData(cmd) {
		return full.String()
	}
	return ""
}

// Reload changes raft's configuration, which has other writers too.
type Reload func(change func(*raft.ReloadableConfig)) error

// Counts are the limits of a log that are configured in entries.
type Counts struct {
	Trailing  uint64 // the most that are retained before a snapshot
	Threshold uint64 // between two snapshots; 0 leaves that to the disk's budget
}

// Run checks the log periodically until stop is closed. await waits for a future, or until stop is closed.
func (c *Compactor) Run(stop <-chan struct{}, r *raft.Raft, reload Reload, counts Counts, await func(raft.Future) error) {
	var snapshot sync.WaitGroup
	defer snapshot.Wait()
	// All servers reach the limit with the same entry. With package alignedtick, they would all take their snapshots at once.
	tick := time.NewTicker(checkInterval)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			if c.check(r, reload, counts, now) {
				snapshot.Go(func() {
					defer c.busy.Store(false)
					_ = await(r.Snapshot()) // raft logs the result, and the next check retries
				})
			}
		case <-stop:
			return
		}
	}
}

// Purge takes a snapshot and deletes all entries that it covers, except the last one of the log.
func (c *Compactor) Purge(r *raft.Raft, reload Reload, await func(raft.Future) error) error {
	c.purge.Store(true)
	defer c.purge.Store(false) // the next check restores the length of the log
	if err := reload(c.retain(1)); err != nil {
		return err
	}
	return await(r.Snapshot())
}

// retain returns the change that makes raft keep a number of entries before a snapshot, unless Purge is in progress.
func (c *Compactor) retain(entries uint64) func(*raft.ReloadableConfig) {
	return func(rc *raft.ReloadableConfig) {
		if rc.TrailingLogs = entries; c.purge.Load() {
			rc.TrailingLogs = 1
		}
	}
}

// check adjusts the length of the log, and reports whether the caller must take a snapshot.
func (c *Compactor) check(rf *raft.Raft, reload Reload, counts Counts, now time.Time) bool {
	was := c.full.Load()
	u := space.Usage{Data: c.data(), Written: c.written.Load(), WasFull: was != nil}
	c.log.Lock()
	u.Snapshot = c.log.state
	u.Since = c.log.total - c.log.snapshot
	c.log.Unlock()
	budget := c.disk.Plan(&u)
	c.spare.Store(budget.Spare)
	switch {
	case budget.Full && was == nil:
		full := &api.Problem{
			What: "the disk of " + c.dir + " is nearly full and takes no new data",
			Why:  fmt.Sprintf("%d MB are free, and the log and its next snapshot need %d", u.Free>>20, budget.Need>>20),
			Next: health.Next(health.RemedyDiskFull), Failing: true,
		}
		c.full.Store(full)
		c.logger.Error(full.What, "why", full.Why, "next", full.Next)
	case !budget.Full && was != nil:
		c.full.Store(nil)
		c.logger.Info("the disk has free space again: accepting new data", "free_mb", u.Free>>20)
	}
	rc := rf.ReloadableConfig()
	if keep := min(counts.Trailing, c.log.trailing(rf.LastIndex(), budget.Keep)); keep != rc.TrailingLogs {
		if err := reload(c.retain(keep)); err != nil {
			c.logger.Error("could not set the number of trailing log entries", "entries", keep, "error", err)
		}
	}
	if threshold := cmp.Or(counts.Threshold, budget.Entries); threshold != rc.SnapshotThreshold {
		err := reload(func(rc *raft.ReloadableConfig) { rc.SnapshotThreshold = threshold })
		if err != nil {
			c.logger.Error("could not set the number of log entries between snapshots", "entries", threshold, "error", err)
		}
	}
	tooSoon := (budget.Full || u.Since == 0) && now.Before(c.next)
	if !budget.SnapshotDue || tooSoon || !c.busy.CompareAndSwap(false, true) {
		return false
	}
	c.next = now.Add(fullSnapshotInterval)
	return true
}

// Metrics records a log store's metrics under a prefix.
type Metrics string

// IncrementCounter implements logstore.Metrics.
func (s Metrics) IncrementCounter(name string, delta uint64) {
	telemetry.Process().Counter(string(s) + name).Add(float64(delta))
}

// SetGauge implements logstore.Metrics.
func (s Metrics) SetGauge(name string, val uint64) {
	telemetry.Process().Gauge(string(s) + name).Set(float64(val))
}

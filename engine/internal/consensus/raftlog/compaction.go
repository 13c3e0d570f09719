// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package raftlog contains the layers between raft and its log and snapshot stores.
//
// Cache keeps the newest entries in memory.
// Guard corrects raft where its memory and its log disagree, and intercepts corrupt entries. Checkpoints
// verifies the log against the leader's. Snapshots verifies the files of snapshots. Compactor limits the log in bytes,
// writes and restores snapshots, admits those that fit, and reports when the disk has no space for new data.
package raftlog

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/consensus/space"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/health"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/telemetry"
)

// Raft compacts its log by the number of entries, but an entry may hold 1 MiB. The compactor also limits the log in bytes.
// It requests a snapshot when the log has grown by its limit, and makes raft retain that much before the snapshot, from
// which a lagging follower catches up. It also scales raft's own threshold with the bytes of the state, so that small writes
// do not rewrite much data.

const (
	// checkInterval is how often the size of the log and the free space are checked.
	checkInterval = alignedtick.Rest
	// fullSnapshotInterval is the minimum time between snapshots on a full disk, where every deletion triggers one,
	// and between snapshots of an unchanged state or after a failure.
	fullSnapshotInterval = 10 * time.Second
)

// A Disk is the data disk of a log.
type Disk interface {
	// Plan adds the disk's state to what the compactor knows, and returns the resulting budget. It may block.
	Plan(*space.Usage) space.Budget
	// Budget returns the latest budget, from memory.
	Budget() space.Budget
	// QuerySize returns the current size. It may block.
	QuerySize() space.Size
}

// logSizes tracks the size of the log by index.
type logSizes struct {
	sync.Mutex
	total, snapshot int64  // bytes since the start, and how many of them are in the newest snapshot
	state           int64  // bytes of that snapshot
	keeps, retained int64  // bytes of the log that the next snapshot leaves, and that the newest has left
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
	a.retained = a.keeps
}

// restored records that a snapshot has replaced the state, and that the log starts after it.
func (a *logSizes) restored(size int64) {
	a.Lock()
	defer a.Unlock()
	a.snapshot, a.state, a.marks = a.total, size, nil
	a.retained = 0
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

// keep records that the next snapshot leaves that many entries up to last.
func (a *logSizes) keep(last, entries uint64) {
	a.Lock()
	defer a.Unlock()
	a.keeps = 0
	if i := slices.IndexFunc(a.marks, func(m mark) bool { return m.index+entries >= last }); i >= 0 {
		a.keeps = a.total - a.marks[i].total
	}
}

// A Compactor limits the size of a partition's log.
type Compactor struct {
	dir    string
	disk   Disk
	files  *Snapshots
	data   func() int64
	logger hclog.Logger
	log    logSizes
	full   atomic.Pointer[api.Problem] // why new data is refused, or nil
	spare  atomic.Int64                // space.Budget.Spare
	busy   atomic.Bool                 // a snapshot is in progress
	purge  atomic.Bool                 // Purge is in progress
	next   time.Time                   // the earliest next snapshot on a full disk

	incoming    atomic.Int64 // space.Usage.Incoming
	refused     atomic.Int64 // space.Usage.Refused
	closing     atomic.Int64 // the size of a written snapshot, until the oldest has been freed
	savedData   atomic.Int64 // the result of data at the newest snapshot
	undelivered atomic.Bool  // a follower has failed to receive the newest snapshot
}

// NewCompactor returns the compactor of the log in dir. data returns the size of the state in memory.
func NewCompactor(dir string, disk Disk, files *Snapshots, data func() int64, logger hclog.Logger) *Compactor {
	return &Compactor{dir: dir, disk: disk, files: files, data: data, logger: logger}
}

// Applied counts an entry that the state machine applies.
func (c *Compactor) Applied(e *raft.Log) {
	c.log.add(e.Index, len(e.Data))
	c.incoming.Store(0) // a server that receives entries needs no snapshot
}

// LogBytes returns the size of all entries that were applied since the start.
func (c *Compactor) LogBytes() int64 { return c.log.bytes() }

// Full returns why the disk accepts no new data, or nil.
func (c *Compactor) Full() *api.Problem { return c.full.Load() }

// Spare returns space.Budget.Spare as of the last check, or 0 before the first.
func (c *Compactor) Spare() int64 { return c.spare.Load() }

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
	schedule := newCheckSchedule()
	for {
		select {
		case now := <-time.After(schedule.pause(c.log.bytes())):
			if budget, due := c.check(r, reload, counts, now); due {
				snapshot.Go(func() {
					defer c.busy.Store(false)
					c.compact(r, budget, await)
				})
			}
		case <-stop:
			return
		}
	}
}

// A checkSchedule times the checks of a log. While the log does not grow, they share the wake-ups of an idle server. Otherwise
// each server has its own phase, because all reach the limit with the same entry, and would take their snapshots at once.
type checkSchedule struct {
	phase time.Duration
	bytes int64 // of the log at the last check
}

func newCheckSchedule() checkSchedule { return checkSchedule{phase: rand.N(checkInterval)} }

// pause returns the time until the next check, which is at most checkInterval.
func (s *checkSchedule) pause(bytes int64) time.Duration {
	aligned := alignedtick.Until(checkInterval)
	if bytes == s.bytes {
		return aligned
	}
	s.bytes = bytes
	if aligned > s.phase {
		return aligned - s.phase
	}
	return aligned - s.phase + checkInterval
}

// compact frees the space for the next snapshot, and takes it if it is due. The next check retries what fails.
func (c *Compactor) compact(r *raft.Raft, budget space.Budget, await func(raft.Future) error) {
	c.files.tidy()
	if budget.DropOlder {
		if err := c.files.dropOlder(); err != nil {
			c.logger.Warn("keeping the older snapshot, because the newest could not be verified", "error", err)
		}
	}
	if budget.SnapshotDue {
		_ = await(r.Snapshot()) // raft logs the result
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

// usage returns what the compactor knows about the contents of the disk.
func (c *Compactor) usage() space.Usage {
	u := space.Usage{
		Data: c.data(), Written: max(c.files.written(), c.closing.Load()), Incoming: c.incoming.Load(), Refused: c.refused.Load(),
		WasFull: c.full.Load() != nil, Failed: c.SnapshotFacts().WriteError != "",
	}
	u.SmallerWanted = c.undelivered.Load() && c.shrunk()
	if _, older, ok := c.files.newestTwo(); ok {
		u.Older = older.meta.Size
	}
	c.log.Lock()
	defer c.log.Unlock()
	u.Retained = c.log.retained
	u.Snapshot = c.log.state
	u.Since = c.log.total - c.log.snapshot
	return u
}

// check adjusts the length of the log, and reports whether the caller must call compact.
func (c *Compactor) check(rf *raft.Raft, reload Reload, counts Counts, now time.Time) (_ space.Budget, due bool) {
	was := c.full.Load()
	u := c.usage()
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
	last := rf.LastIndex()
	keep := min(counts.Trailing, c.log.trailing(last, budget.Keep))
	c.log.keep(last, keep)
	if keep != rc.TrailingLogs {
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
	tooSoon := (budget.Full || u.Since == 0 || u.Failed || u.Refused > 0) && now.Before(c.next)
	due = budget.SnapshotDue || budget.DropOlder
	if !due || tooSoon || !c.busy.CompareAndSwap(false, true) {
		return budget, false
	}
	c.next = now.Add(fullSnapshotInterval)
	return budget, true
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

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/api"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv"
)

// Raft compacts its log by the number of entries, and an entry may hold a MiB.
// The compactor bounds it in bytes as well: it asks raft for a snapshot once the
// log has grown by its limit, and has raft keep that much behind the snapshot,
// which is what a follower that was away catches up from.

const (
	// compactEvery is how often a partition looks at its log, and at the room that
	// is left for it.
	compactEvery = 250 * time.Millisecond
	// fullRest is the least time between two snapshots on a full disk, where each
	// key that is deleted asks for one.
	fullRest = 10 * time.Second
	// smallState is what the log may grow by although the state is smaller. A log
	// that may grow as large as its state costs one more write of each byte.
	smallState = 256 << 20
	// logShare is the part of the disk that the log may grow by, whatever its state.
	logShare = 16
	// segmentBytes is what a log wants at once to go on in the next segment.
	segmentBytes = 64 << 20
)

// usage is what the limit of a log follows from, in bytes.
type usage struct {
	total, free int64 // of the disk; 0: not known yet
	state       int64 // the newest snapshot
	since       int64 // of the log, after it
	full        bool  // what was decided last
}

// compaction is what follows from it.
type compaction struct {
	keep     int64 // of the log, behind a snapshot
	snapshot bool  // one is due
	full     bool  // no new data is taken
	need     int64 // what has to stay free
}

// decide bounds the log. What has to stay free is one more snapshot and one more
// segment: without them the log could be neither compacted nor written. As that
// comes near the log gets shorter, and then what would only make it worse is refused.
func (r usage) decide() compaction {
	c := compaction{keep: smallState, need: r.state + r.since + segmentBytes}
	if r.total > 0 {
		c.keep = min(max(smallState, r.state), r.total/logShare)
		if r.full {
			c.need += c.need / 8 // so that it does not come and go with every write
		}
		switch c.full = r.free < c.need; {
		case c.full:
			c.keep = 0
		case r.free < 2*c.need:
			c.keep /= 8
		}
	}
	c.snapshot = r.since > c.keep
	return c
}

// logSizes knows how many bytes of the log follow each part of it.
type logSizes struct {
	sync.Mutex
	total, snapshot int64  // bytes since the start, and how many of them are in the newest snapshot
	state           int64  // bytes of that snapshot
	marks           []mark // one per markEvery, oldest first
}

// mark says how many bytes there were before an entry.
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

// bytes are those since the start.
func (a *logSizes) bytes() int64 {
	a.Lock()
	defer a.Unlock()
	return a.total
}

// saved notes a snapshot of the first total bytes.
func (a *logSizes) saved(total, size int64) {
	a.Lock()
	defer a.Unlock()
	a.snapshot, a.state = total, size
}

// restored notes that the state is that of a snapshot, which the log begins behind.
func (a *logSizes) restored(size int64) {
	a.Lock()
	defer a.Unlock()
	a.snapshot, a.state, a.marks = a.total, size, nil
}

// trailing is how many entries up to last have about keep bytes: one at least, for
// an empty log looks like a lost one. What was there before this process has an
// unknown size and is not among them.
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

// Compactor bounds a partition's log.
type Compactor struct {
	dir    string
	size   func() (total, free int64) // of the disk; 0 if unknown
	logger hclog.Logger
	log    logSizes
	full   atomic.Pointer[api.Problem] // why no new data is taken; nil while it is
	busy   atomic.Bool                 // a snapshot was asked for
	next   time.Time                   // when the next one may be on a full disk
}

// NewCompactor returns the compactor of the log in dir. size returns the disk's capacity and free space, or zeros.
func NewCompactor(dir string, size func() (total, free int64), logger hclog.Logger) *Compactor {
	return &Compactor{dir: dir, size: size, logger: logger}
}

// Applied counts an entry that the state machine applies.
func (c *Compactor) Applied(e *raft.Log) { c.log.add(e.Index, len(e.Data)) }

// Full returns why the disk accepts no new data, or nil.
func (c *Compactor) Full() *api.Problem { return c.full.Load() }

// Refuses says why a command is not taken, "" where it is. What frees room
// always is.
func (c *Compactor) Refuses(m *kv.StateMachine, cmd []byte) string {
	if full := c.full.Load(); full != nil && m.AddsData(cmd) {
		return full.String()
	}
	return ""
}

// Run checks the log periodically until stop is closed. It keeps at most the given number of entries behind a snapshot.
// await waits for a future, or until stop is closed.
func (c *Compactor) Run(stop <-chan struct{}, r *raft.Raft, most uint64, await func(raft.Future) error) {
	var snapshot sync.WaitGroup
	defer snapshot.Wait()
	tick := time.NewTicker(compactEvery)
	defer tick.Stop()
	for {
		select {
		case now := <-tick.C:
			if c.check(r, most, now) {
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

// check adjusts the length of the log, and reports whether the caller must take a snapshot.
func (c *Compactor) check(rf *raft.Raft, most uint64, now time.Time) bool {
	was := c.full.Load()
	total, free := c.size()
	c.log.Lock()
	r := usage{total: total, free: free, state: c.log.state, since: c.log.total - c.log.snapshot, full: was != nil}
	c.log.Unlock()
	d := r.decide()
	switch {
	case d.full && was == nil:
		full := &api.Problem{
			What: "the disk of " + c.dir + " is nearly full and takes no new data",
			Why:  fmt.Sprintf("%d MB are free, and the log and its next snapshot need %d", r.free>>20, d.need>>20),
			Next: "Delete keys or other files, or enlarge the disk", Failing: true,
		}
		c.full.Store(full)
		c.logger.Error(full.What, "why", full.Why, "next", full.Next)
	case !d.full && was != nil:
		c.full.Store(nil)
		c.logger.Info("there is room on the disk again: new data is taken", "free_mb", r.free>>20)
	}
	rc := rf.ReloadableConfig()
	if keep := min(most, c.log.trailing(rf.LastIndex(), d.keep)); keep != rc.TrailingLogs {
		rc.TrailingLogs = keep
		if err := rf.ReloadConfig(rc); err != nil {
			c.logger.Error("the length of the log could not be set", "entries", keep, "error", err)
		}
	}
	if !d.snapshot || d.full && now.Before(c.next) || !c.busy.CompareAndSwap(false, true) {
		return false
	}
	c.next = now.Add(fullRest)
	return true
}

// counted counts the bytes of a snapshot that is read.
type counted struct {
	io.Reader
	n int64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += int64(n)
	return n, err
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"io/fs"
	"slices"
	"time"
)

// A journal may always grow to its log's JournalBudget. If the log has a MemoryBudget, the journal may also use the side
// disk's headroom, which all logs share. Surplus files are removed once the fence has passed their records.

const (
	// removeRate is how many surplus files of a journal are removed per sideCheckInterval. Freeing many blocks delays
	// syncs.
	removeRate = 16
	// maxPacedSync is the side disk latency above which a new file is written with one sync instead of many small ones.
	maxPacedSync = 20 * time.Millisecond
	// maxTimeLeft caps the estimate for a journal that hardly grows.
	maxTimeLeft = 30 * 24 * time.Hour
)

// SetHeadroom sets how many more bytes the journals may allocate on the side disk, which is its free space minus a
// reserve. Call it periodically. It applies to logs with a MemoryBudget.
func (s *Side) SetHeadroom(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.headroom = bytes
}

// SetFree sets the free space of the side disk. Call it periodically, so that Status reports no budget that the disk
// cannot provide. It limits no write.
func (s *Side) SetFree(bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.free = &bytes
}

// chargeLocked accounts for a file until the caller reports the disk's space again. bytes is negative for a removal.
func (s *Side) chargeLocked(bytes int64) {
	s.mu.headroom -= bytes
	if s.mu.free != nil {
		*s.mu.free -= bytes
	}
}

// limitLocked returns how many files the journal may have.
func (j *journal) limitLocked(s *Side) int {
	if !j.grows {
		return j.maxFiles
	}
	return max(j.maxFiles, len(j.files)+int(max(s.mu.headroom, 0)/j.fileSize))
}

// spareLocked returns the files that the writer can continue in.
func (j *journal) spareLocked() []*journalFile {
	var spare []*journalFile
	for _, f := range j.files {
		if f != j.current && f.free(j.fenced) {
			spare = append(spare, f)
		}
	}
	return spare
}

// requestFileLocked requests another file unless the journal is at its limit, and reports whether it did.
func (j *journal) requestFileLocked(s *Side) bool {
	return len(j.files) < j.limitLocked(s) && j.callAllocatorLocked(s)
}

func (j *journal) callAllocatorLocked(s *Side) bool {
	if j.allocating || j.closed {
		return false
	}
	select {
	case s.allocRequests <- j:
		j.allocating = true
	default: // the allocator's queue is full; a later call retries
	}
	return j.allocating
}

// prepare registers the journal with the side disk and has files created, so that the first epoch finds them.
func (j *journal) prepare(s *Side, fenced seq) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.mu.journals[j], j.fenced = struct{}{}, fenced
	j.planLocked(s)
}

// planLocked calls the allocator if the journal has too few or too many files.
func (j *journal) planLocked(s *Side) {
	switch spare := len(j.spareLocked()); {
	case len(j.files) < preparedFiles || spare < spareFiles:
		j.requestFileLocked(s)
	case spare > preparedFiles && j.removals > 0:
		j.callAllocatorLocked(s)
	}
}

// resize creates or removes one file. It runs on the allocator. A failure shows in the status until a later call
// succeeds.
func (j *journal) resize(s *Side) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var err error
	switch spare := j.spareLocked(); {
	case j.closed:
	case len(spare) > preparedFiles:
		err = j.shrinkLocked(s, spare[len(spare)-1])
	case len(j.files) < j.limitLocked(s):
		err = j.growLocked(s)
	}
	j.allocating, j.allocErr = false, sideAdvice(j.dir, err)
	s.allocated.Broadcast()
	if err == nil {
		j.planLocked(s)
	}
}

// growLocked adds a file. It releases the mutex meanwhile.
func (j *journal) growLocked(s *Side) error {
	num := j.nextNumber()
	inv := inventoryOf(j.files)
	s.mu.Unlock()
	f, err := createJournalFile(j.fs, j.dir, num, j.fileSize, j.header, func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		return !j.closed && len(j.spareLocked()) > 0 && s.mu.health.syncs.sustained() <= maxPacedSync
	})
	if err == nil {
		inv.Sizes[num] = f.size
		err = j.saveInventory(inv)
		if err != nil {
			err = errors.Join(err, f.file.Close()) // the file stays, because it may be listed
		}
	}
	s.mu.Lock()
	if err == nil {
		j.files = append(j.files, f)
		s.chargeLocked(f.size)
	}
	return err
}

// shrinkLocked removes a free file, which is harmless if it reappears after a crash. It releases the mutex meanwhile.
func (j *journal) shrinkLocked(s *Side, f *journalFile) error {
	j.files = slices.DeleteFunc(j.files, func(other *journalFile) bool { return other == f })
	j.removals--
	f.removed = true
	inv := inventoryOf(j.files)
	s.mu.Unlock()
	err := j.saveInventory(inv)
	if err == nil {
		err = j.fs.Remove(f.path)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	err = errors.Join(err, f.file.Close())
	s.mu.Lock()
	if err == nil {
		s.chargeLocked(-f.size)
	}
	return err
}

// A growth measures how fast the backlog of a log grows.
type growth struct {
	at    time.Time
	bytes int64
	rate  float64 // bytes per second, averaged over about eight samples; negative while the primary catches up
}

func (g *growth) sample(now time.Time, bytes int64) {
	if elapsed := now.Sub(g.at).Seconds(); !g.at.IsZero() && elapsed > 0 {
		if rate := float64(bytes-g.bytes) / elapsed; g.rate == 0 {
			g.rate = rate
		} else {
			g.rate += (rate - g.rate) / 8
		}
	}
	g.at, g.bytes = now, bytes
}

// reportSpaceLocked reports the log's growth and its fence to the side disk, which then releases surplus files.
func (l *Log) reportSpaceLocked(now time.Time) {
	if l.mu.mode.failedOver && l.mu.queue.bytes > 0 {
		l.mu.growth.sample(now, l.mu.queue.bytes)
	} else {
		l.mu.growth = growth{}
	}
	j, s := l.mu.side.journal, l.side
	if j == nil || !l.mu.side.armed {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	j.growth, j.fenced, j.removals = max(l.mu.growth.rate, 0), max(j.fenced, l.mu.tracker.fenced), removeRate
	if len(j.spareLocked()) > preparedFiles {
		j.callAllocatorLocked(s)
	}
}

// budgetLocked returns how many bytes the log may hold back from the primary.
func (l *Log) budgetLocked() int64 {
	j := l.mu.side.journal
	if j == nil || !j.grows {
		return l.cfg.JournalBudget
	}
	l.side.mu.Lock()
	defer l.side.mu.Unlock()
	return max(l.cfg.JournalBudget, int64(j.limitLocked(l.side))*j.fileSize)
}

// capacityLocked returns the part of the budget for which the side disk has space.
func (l *Log) capacityLocked() int64 {
	budget := l.budgetLocked()
	j := l.mu.side.journal
	if j == nil || !l.mu.side.armed || l.mu.closed {
		return budget
	}
	l.side.mu.Lock()
	defer l.side.mu.Unlock()
	if l.side.mu.free == nil {
		return budget
	}
	files := int64(len(j.files)) + max(*l.side.mu.free, 0)/j.fileSize
	return min(budget, files*j.fileSize)
}

func (l *Log) overBudgetLocked() bool {
	return l.mu.queue.bytes > l.cfg.JournalBudget && l.mu.queue.bytes > l.budgetLocked()
}

// timeLeftLocked estimates when the budget is used up, or returns 0 if the backlog does not grow. Logs that share the
// headroom use it up together.
func (l *Log) timeLeftLocked(b Budget) time.Duration {
	rate, own := l.mu.growth.rate, l.mu.side.journal
	if rate < 1 || own == nil {
		return 0
	}
	l.side.mu.Lock()
	defer l.side.mu.Unlock()
	for j := range l.side.mu.journals {
		if j != own && j.grows && b.Bytes != l.cfg.JournalBudget {
			rate += j.growth
		}
	}
	seconds := min(float64(b.Bytes-b.Used)/rate, maxTimeLeft.Seconds())
	return max(time.Duration(seconds*float64(time.Second)), time.Nanosecond)
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A side disk is armed while the record on the primary names it. An armed disk may hold the only copy of an operation,
// so the log cannot start without it. An unhealthy side disk is therefore disarmed as soon as no epoch is open, and
// armed again once it is healthy (rule 8).
//
//	       healthy, journal open            recorded
//	idle ─────────────────────▶ wanted ─────────────────▶ armed
//	 ▲                                                      │ unhealthy, or its journal
//	 └────────── recorded ◀──────────── disarmed ◀──────────┘ failed; no epoch open
//
// A failing side disk may have been detached. All its files are closed so that it can be unmounted, and the journal is
// later reopened by path. The same happens when the path leads to a different file system than before (probe.go).
//
// The armer makes these decisions and opens journals, so a stalled side disk may block it. The applier writes the
// record between two operations, because only it writes to the primary's disk.

// An armState is the arming state of a log's side disk. The log's mutex guards it.
type armState struct {
	journal *journal // nil if it is not open
	stale   bool     // journal must be reopened: a write failed, or its file system was replaced
	mounts  uint64   // Side.mounts when journal was opened
	epoch   uint64   // the highest epoch in the journal's files, or 0
	armed   bool     // the journal may be written
	want    bool     // the state that the applier should record
	err     error    // why the disk is not armed; nil while it is

	corrupt    *vfs.CorruptError // the file of journal in which a scrub has found damage
	unrecorded error             // why the record could not be updated; nil after a successful write
}

// A latch announces an event that several goroutines may report.
type latch struct {
	once sync.Once
	done chan struct{} // closed by the first call of set
}

func (l *latch) set() { l.once.Do(func() { close(l.done) }) }

const (
	// sideCheckInterval is the interval at which the armer checks the side disk.
	sideCheckInterval = time.Second
	// reopenJournalAfter is the delay before a failed attempt to open the journal is repeated.
	reopenJournalAfter = 10 * time.Second
	// armTimeout bounds how long Open waits for the side disk to be armed, and how long Close waits for a stalled one.
	armTimeout = 2 * time.Second
)

// runArmer arms and disarms the side disk according to its health. It returns when stop is closed, unless a call on
// that disk is stalled.
func (l *Log) runArmer() {
	t := time.NewTimer(probeTimeout)
	defer t.Stop()
	probed := l.side.probed
	for {
		select {
		case <-probed:
			probed = nil // only the first probe wakes the armer
		case <-t.C:
		case <-l.stop:
			return
		}
		t.Reset(l.checkSide())
	}
}

// checkSide checks the side disk once, and returns the delay until the next check.
func (l *Log) checkSide() time.Duration {
	l.mu.Lock()
	now := l.clock.now()
	// Disarming costs the primary two syncs. The side disk is therefore disarmed only if it is also much slower than the
	// primary's call in progress.
	limit := max(l.sideLimitLocked(), lateFactor*min(l.mu.call.age(now), maxSlow))
	if l.slownessLocked() > 0 {
		l.side.remeasure()
	}
	l.reportSpaceLocked(now)
	l.mu.Unlock()
	trouble, mounts := l.side.check(limit), l.side.mounts()

	l.mu.Lock()
	a := &l.mu.side
	if elsewhere := l.checkMountLocked(mounts); trouble == nil && elsewhere != nil && !l.mu.tracker.open {
		a.stale = true
		l.disarmLocked(elsewhere)
	}
	switch {
	case l.mu.closed:
	case trouble != nil && !l.mu.tracker.open:
		l.disarmLocked(trouble)
		if !errors.Is(trouble, ErrHung) {
			old := a.journal
			a.journal = nil
			l.mu.Unlock()
			l.closeJournal(old)
			return sideCheckInterval
		}
	case trouble == nil && !a.want:
		if a.journal == nil || a.stale {
			old := a.journal
			a.journal = nil
			l.mu.Unlock()
			return l.reopenJournal(old, mounts)
		}
		a.want = true
		l.wakeApplier()
	}
	l.mu.Unlock()
	return sideCheckInterval
}

// checkMountLocked returns an error if a restart would not find the open journal, because another file system is now at
// its path. mounts is the current value of Side.mounts.
func (l *Log) checkMountLocked(mounts uint64) error {
	if a := &l.mu.side; a.journal == nil || a.mounts == mounts {
		return nil
	}
	return fmt.Errorf("%w: %s is now on a different file system than the open journal. The journal is reopened as soon as none of its records are needed; until then, "+
		"a restart requires the previous file system to be mounted there", ErrSideUnusable, l.side.Dir())
}

// closeJournal closes the journal of a disarmed side disk, whose records are not needed. It returns false if the disk is
// stalled.
func (l *Log) closeJournal(old *journal) bool {
	if old == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), armTimeout)
	defer cancel()
	err := l.side.closeJournal(ctx, old)
	if errors.Is(err, ErrHung) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.mu.side.journal, l.mu.side.stale = old, true // its lock is still held
		return false
	}
	return true // other errors concern files that are never read again
}

// reopenJournal closes old and opens the journal of a disarmed side disk again. mounts is the value of Side.mounts before the
// call. It returns the delay until the next check.
func (l *Log) reopenJournal(old *journal, mounts uint64) time.Duration {
	if !l.closeJournal(old) {
		return sideCheckInterval
	}
	l.mu.Lock()
	found := l.mu.side.corrupt
	l.mu.side.corrupt = nil
	l.mu.Unlock()
	if found != nil && !errors.Is(found, fs.ErrNotExist) {
		l.setAside(found) // the page cache may hide the damage from lockJournal
	}
	j, runs, err := lockJournal(l.fs, sideDir(l.side.Dir(), l.id.Store, l.id.Partition), l.id, &l.cfg, false, func() {})
	if corrupt, ok := errors.AsType[*vfs.CorruptError](err); ok && l.setAside(corrupt) {
		return 0
	}
	// The log may have been replaced while this disk was not mounted.
	foreign, ok := errors.AsType[*foreignError](err)
	if ok && foreign.ofPredecessor() && abandonFile(l.fs, foreign.path) == nil {
		l.cfg.Logger.Warn("renamed a journal file of the log that this one has replaced", "path", foreign.path)
		return 0
	}
	l.mu.Lock()
	if err == nil && l.mu.closed {
		l.mu.Unlock() // the side disk may block
		_ = j.Close() // it has no needed records, and Log.Close does not know about this journal
		return sideCheckInterval
	}
	defer l.mu.Unlock()
	if err != nil {
		l.disarmLocked(err)
		return reopenJournalAfter
	}
	a := &l.mu.side
	*a = armState{journal: j, mounts: mounts, want: true}
	for _, r := range runs {
		a.epoch = max(a.epoch, r.epoch)
		r.file.newest = 0 // the disk is disarmed, so the fence has passed all its records
	}
	j.prepare(l.side, l.mu.tracker.fenced)
	l.wakeApplier()
	return sideCheckInterval
}

// setAside renames a corrupt file of a journal that is not armed, and reports whether that succeeded. None of its records
// is needed. It stays for inspection.
func (l *Log) setAside(corrupt *vfs.CorruptError) bool {
	dir, name := filepath.Split(corrupt.Path)
	if !strings.HasSuffix(name, journalSuffix) {
		return false // the directory is unreadable
	}
	to := filepath.Join(dir, asideName("corrupt", name))
	if err := l.fs.Rename(corrupt.Path, to); err != nil {
		l.cfg.Logger.Warn("cannot rename a corrupt journal file", "path", corrupt.Path, "error", err)
		return false
	}
	l.cfg.Logger.Warn("renamed a corrupt journal file that held no needed records", "to", to, "error", corrupt)
	return true // opening the journal syncs the directory
}

// asideName returns the name under which a journal file is kept for inspection.
func asideName(why, name string) string {
	return why + "-" + time.Now().UTC().Format("20060102T150405Z") + "-" + strings.TrimSuffix(name, journalSuffix)
}

// disarmLocked stops using the side disk and records why. No epoch may be open.
func (l *Log) disarmLocked(why error) {
	a := &l.mu.side
	if a.err == nil || a.err.Error() != why.Error() {
		l.cfg.Logger.Error("the side disk is unavailable: the log runs without failover until it is healthy", "side", l.side.Dir(), "error", why)
	}
	a.armed, a.want, a.err = false, false, why
	l.settled.set()
	l.wakeApplier()
}

// sideBrokenLocked is called at the end of an epoch in which the journal failed.
func (l *Log) sideBrokenLocked(err error) {
	if errors.Is(err, ErrJournalFull) {
		return // the journal has free space again
	}
	l.mu.side.stale = true
	l.disarmLocked(err)
}

// armingLocked reports whether the applier has a record to write.
func (l *Log) armingLocked() bool {
	a := &l.mu.side
	return l.side != nil && (a.want != a.armed || a.want != (len(l.record.Armed) > 0)) && !l.mu.tracker.open
}

// writeArmed updates the record on the primary to the state that the armer wants. It runs on the applier. A failure,
// such as a data disk without space for a new file, is retried later and is never fatal, because the log still accepts
// writes.
func (l *Log) writeArmed() {
	l.mu.Lock()
	a := &l.mu.side
	want, journal, rec := a.want, a.journal, logRecord{Log: l.record.Log}
	if want {
		rec.arm(l.side.Dir(), journal)
	}
	l.mu.Unlock()

	start := l.begin(true)
	err := l.raiseEpoch(want)
	if err == nil && !rec.equal(l.record) {
		err = writeRecord(l.fs, l.cfg.Dir, rec)
	}
	l.cfg.Metrics.PrimarySync(l.clock.since(start))
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.unrecordedLocked(fmt.Errorf("recording the armed side disks in %s: %w", l.cfg.Dir, diskAdvice(err)))
		return
	}
	l.record = rec
	l.endLocked(l.clock.now())
	a.unrecorded = nil
	if a.want != want || a.journal != journal {
		return // the armer's decision has changed during the write
	}
	a.armed = want
	if want {
		a.err = nil
		l.settled.set()
	}
}

// raiseEpoch moves the log's epoch above all epochs in the journal that is about to be armed. That journal was written under
// an older fence, and its records must sort before all future ones.
func (l *Log) raiseEpoch(want bool) error {
	l.mu.Lock()
	held := l.mu.side.epoch
	at := fence{epoch: l.mu.tracker.epoch, seq: l.mu.tracker.applied}
	l.mu.Unlock()
	if !want || held < at.epoch {
		return nil
	}
	at.epoch = nextEpochRange(held)
	if err := l.fence.writeBoth(at); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.tracker.epoch = at.epoch // no epoch is open while the side disk is disarmed
	l.mu.tracker.onFenced(at.seq)
	return nil
}

// unrecordedLocked records that the record of armed side disks could not be written, and schedules a retry.
func (l *Log) unrecordedLocked(err error) {
	a := &l.mu.side
	if a.unrecorded == nil || a.unrecorded.Error() != err.Error() {
		l.cfg.Logger.Error("cannot write the record of armed side disks; retrying while the log accepts writes", "error", err)
	}
	now := l.clock.now()
	a.unrecorded, l.armAfter = err, now.Add(sideCheckInterval)
	l.mu.choreEnd, l.mu.call = now, call{}
	l.settled.set()
}

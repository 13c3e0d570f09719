// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A side is armed while the record on the primary names it: it may hold what is
// nowhere else, and no start goes past it. So a side that is not well is disarmed
// as soon as no epoch is open, and armed again when it is well (rule 8).
//
//	        well, journal open              recorded
//	idle ─────────────────────▶ wanted ─────────────────▶ armed
//	 ▲                                                      │ not well, or its journal
//	 └────────── recorded ◀──────────── disarmed ◀──────────┘ failed; no epoch open
//
// A side that fails may be a disk that was unplugged: nothing of it is kept open, so that
// it can be unmounted, and what is mounted in its place later is opened by its path. So is the
// journal of a side whose path leads to another file system than before (probe.go).
//
// The armer decides and makes journals, which the side may hold for as long as
// it hangs. The applier writes the record, since nothing else touches the
// primary, between two operations.

// An armament is how far a log's side is armed. The log's mutex guards it.
type armament struct {
	journal *journal // nil: not opened
	stale   bool     // a write to journal failed, or its path leads elsewhere: it is closed and opened again
	mounts  uint64   // Side.mounts when journal was opened
	epoch   uint64   // the newest that the journal's files hold; 0: unknown to be above the log's
	armed   bool     // it may be written
	want    bool     // what the applier is to bring about
	err     error    // why it is not armed; nil while it is

	unrecorded error // why the record does not say what want does; nil since it was written
}

const (
	// tendEvery is how often the armer looks at the side.
	tendEvery = time.Second
	// remakeAfter is how long it waits to open a journal that it could not open.
	remakeAfter = 10 * time.Second
	// armPatience is how long Open waits for the side to be armed, and Close for
	// a side that hangs.
	armPatience = 2 * time.Second
)

// runArmer looks after the side of a log. It ends when stop is closed, or later
// when the side hangs.
func (l *Log) runArmer() {
	t := time.NewTimer(probePatience)
	defer t.Stop()
	probed := l.side.probed
	for {
		select {
		case <-probed:
			probed = nil // once
		case <-t.C:
		case <-l.stop:
			return
		}
		t.Reset(l.tend())
	}
}

// tend looks once, and returns when to look again.
func (l *Log) tend() time.Duration {
	l.mu.Lock()
	now := l.clock.now()
	// Disarming costs the primary two syncs, so the side disk must be much slower than its call in progress too.
	limit := max(l.sideLimitLocked(), lateFactor*min(l.mu.call.age(now), maxSlow))
	if l.slownessLocked() > 0 {
		l.side.remeasure()
	}
	l.tendSpaceLocked(now)
	l.mu.Unlock()
	trouble, mounts := l.side.trouble(limit), l.side.mounts()

	l.mu.Lock()
	a := &l.mu.side
	if elsewhere := l.elsewhereLocked(mounts); trouble == nil && elsewhere != nil && !l.mu.led.open {
		a.stale = true
		l.disarmLocked(elsewhere)
	}
	switch {
	case l.mu.closed:
	case trouble != nil && !l.mu.led.open:
		l.disarmLocked(trouble)
		if !errors.Is(trouble, ErrHung) {
			old := a.journal
			a.journal = nil
			l.mu.Unlock()
			l.letGoOf(old)
			return tendEvery
		}
	case trouble == nil && !a.want:
		if a.journal == nil || a.stale {
			old := a.journal
			a.journal = nil
			l.mu.Unlock()
			return l.remake(old, mounts)
		}
		a.want = true
		l.poke()
	}
	l.mu.Unlock()
	return tendEvery
}

// elsewhereLocked is why the open journal is not the one that a start would find; nil where it is.
// mounts is what Side.mounts says.
func (l *Log) elsewhereLocked(mounts uint64) error {
	if a := &l.mu.side; a.journal == nil || a.mounts == mounts {
		return nil
	}
	return fmt.Errorf("%w: %s is now on a different file system than the open journal. The journal is reopened as soon as none of its records are needed; until then, "+
		"a restart requires the previous file system to be mounted there", ErrSideUnusable, l.side.Dir())
}

// letGoOf closes the journal of a side that is not armed, and reports whether the side
// let it. Nothing in it is needed.
func (l *Log) letGoOf(old *journal) bool {
	if old == nil {
		return true
	}
	ctx, cancel := context.WithTimeout(context.Background(), armPatience)
	defer cancel()
	err := l.side.forget(ctx, old)
	if errors.Is(err, ErrHung) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.mu.side.journal, l.mu.side.stale = old, true // its lock is held still
		return false
	}
	return true // any other error is of files that nobody reads again
}

// remake opens the journal of a side that is not armed, in place of one that failed. mounts
// is Side.mounts of before.
func (l *Log) remake(old *journal, mounts uint64) time.Duration {
	if !l.letGoOf(old) {
		return tendEvery
	}
	j, runs, err := lockJournal(l.fs, sideDir(l.side.Dir(), l.id.Store, l.id.Partition), l.id, &l.cfg, func() {})
	if corrupt, ok := errors.AsType[*vfs.CorruptError](err); ok && l.setAside(corrupt) {
		return 0
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if err != nil {
		l.disarmLocked(err)
		return remakeAfter
	}
	if l.mu.closed {
		_ = j.Close() // nothing is in it; Close does not know of it
		return tendEvery
	}
	a := &l.mu.side
	*a = armament{journal: j, mounts: mounts, want: true}
	for _, r := range runs {
		a.epoch = max(a.epoch, r.epoch)
		r.file.newest = 0 // not armed: the fence has passed all that was ever needed
	}
	j.prepare(l.side, l.mu.led.fenced)
	l.poke()
	return tendEvery
}

// setAside renames a corrupt file of a journal that is not armed, and reports whether that succeeded. None of its records
// is needed. It stays for inspection.
func (l *Log) setAside(corrupt *vfs.CorruptError) bool {
	dir, name := filepath.Split(corrupt.Path)
	to := filepath.Join(dir, "corrupt-"+time.Now().UTC().Format("20060102T150405Z")+"-"+strings.TrimSuffix(name, journalSuffix))
	if err := l.fs.Rename(corrupt.Path, to); err != nil {
		l.cfg.Logger.Warn("cannot rename a corrupt journal file", "path", corrupt.Path, "error", err)
		return false
	}
	l.cfg.Logger.Warn("renamed a corrupt journal file that held no needed records", "to", to, "error", corrupt)
	return true // opening the journal syncs the directory
}

// disarmLocked takes the side out of use, for a reason. No epoch is open.
func (l *Log) disarmLocked(why error) {
	a := &l.mu.side
	if a.err == nil || a.err.Error() != why.Error() {
		l.cfg.Logger.Error("the side disk is unavailable: the log runs without failover until it is healthy", "side", l.side.Dir(), "error", why)
	}
	a.armed, a.want, a.err = false, false, why
	l.settle.Do(func() { close(l.settled) })
	l.poke()
}

// sideBrokenLocked is called at the end of an epoch whose journal failed.
func (l *Log) sideBrokenLocked(err error) {
	if errors.Is(err, ErrJournalFull) {
		return // it is empty now
	}
	l.mu.side.stale = true
	l.disarmLocked(err)
}

// armingLocked reports whether the applier has a record to write.
func (l *Log) armingLocked() bool {
	a := &l.mu.side
	return l.side != nil && (a.want != a.armed || a.want != (len(l.record.Armed) > 0)) && !l.mu.led.open
}

// writeArmed makes the record say what the armer wants. The applier calls it. Nobody waits for
// it: what fails is tried again later, and is no reason to end a process whose log takes writes.
// So is a data disk that has no room for a new file.
func (l *Log) writeArmed() {
	l.mu.Lock()
	a := &l.mu.side
	want, journal, rec := a.want, a.journal, logRecord{Log: l.record.Log}
	if want {
		rec.arm(l.side.Dir(), journal)
	}
	l.mu.Unlock()

	start := l.begin(true)
	err := l.raise(want)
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
	if a.unrecorded = nil; a.want != want || a.journal != journal {
		return // the armer changed its mind meanwhile
	}
	a.armed = want
	if want {
		a.err = nil
		l.settle.Do(func() { close(l.settled) })
	}
}

// raise brings the log's epochs above those of a journal that is to be armed: its files are of
// an older fence, and what is in them must stay below every epoch to come.
func (l *Log) raise(want bool) error {
	l.mu.Lock()
	held := l.mu.side.epoch
	at := fence{epoch: l.mu.led.epoch, seq: l.mu.led.applied}
	l.mu.Unlock()
	if !want || held < at.epoch {
		return nil
	}
	at.epoch = nextLife(held)
	if err := l.fence.settle(at); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.led.epoch = at.epoch // none is open: the side is not armed
	l.mu.led.onFenced(at.seq)
	return nil
}

// unrecordedLocked notes that the record could not be written, and when to try again.
func (l *Log) unrecordedLocked(err error) {
	a := &l.mu.side
	if a.unrecorded == nil || a.unrecorded.Error() != err.Error() {
		l.cfg.Logger.Error("cannot write the record of armed side disks; retrying while the log accepts writes", "error", err)
	}
	now := l.clock.now()
	a.unrecorded, l.armAfter = err, now.Add(tendEvery)
	l.mu.choreEnd, l.mu.call = now, call{}
	l.settle.Do(func() { close(l.settled) })
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// A scrubber is a Store that can verify its files. It must tolerate concurrent writes and Close.
type scrubber interface {
	Scrub(ctx context.Context, pace func(bytes int) error) error
}

// Scrub verifies the checksums of the log's files: the fence, failover.json, the journal's headers, the records that a
// restart would need, and the primary if it has a method of the same signature. It calls pace with the size of each
// read, and stops if that returns an error. It delays no write, but waits for a stalled disk.
//
// It returns a vfs.CorruptError for the first damaged file. After any other error, the check is incomplete.
func (l *Log) Scrub(ctx context.Context, pace func(bytes int) error) error {
	step := func(bytes int) error {
		if err := ctx.Err(); err != nil {
			return err
		}
		return pace(bytes)
	}
	if err := l.scrubMetadata(step); err != nil {
		return err
	}
	if err := l.scrubJournal(step); err != nil {
		return err
	}
	primary := l.primary.peek() // acquiring it for the whole scrub would delay a reopening, and with it all reads
	if primary == nil {
		return fmt.Errorf("cannot verify the log in %s: it is not open", l.cfg.Dir)
	}
	if s, ok := primary.(scrubber); ok {
		return s.Scrub(ctx, pace)
	}
	return nil
}

func (l *Log) openUncached(path string) (vfs.File, error) { return vfs.OpenUncached(l.fs, path) }

func (l *Log) scrubMetadata(pace func(int) error) error {
	read := func(path string) ([]byte, error) {
		b, err := readFile(l.openUncached, path)
		if err != nil {
			return nil, inFile(path, vfs.RequiredError(path, err))
		}
		return b, pace(len(b))
	}
	path := filepath.Join(l.cfg.Dir, recordName)
	b, err := read(path)
	if err != nil {
		return err
	}
	if _, err := decodeLogRecord(path, b); err != nil {
		return ownFile(path, err)
	}
	writes := l.fence.writes.Load()
	if b, err = read(l.fence.path); err != nil || writes%2 == 1 || l.fence.writes.Load() != writes {
		return err
	}
	if len(b) < 2*fenceSlot {
		return inFile(l.fence.path, damaged("the file has only %d bytes", len(b)))
	}
	for slot := range 2 {
		if _, _, err := decodeFence(b[slot*fenceSlot:], l.fence.sum); err != nil {
			return ownFile(l.fence.path, err)
		}
	}
	return nil
}

// ownFile classifies a decoding error in a file that this process has read or written before. Even an unknown version is
// damage there.
func ownFile(path string, err error) error {
	if _, ok := errors.AsType[*vfs.CorruptError](err); ok {
		return err
	}
	return inFile(path, damage{err})
}

func (l *Log) scrubJournal(pace func(int) error) error {
	l.mu.Lock()
	j := l.mu.side.journal
	armed := l.mu.side.armed && l.mu.sideErr == nil // a failed journal is about to be disarmed
	l.mu.Unlock()
	if !armed {
		return nil
	}
	l.side.mu.Lock()
	files := slices.Clone(j.files)
	l.side.mu.Unlock()
	for _, f := range files {
		end, uses := l.neededPart(f)
		if end == 0 {
			continue
		}
		err := l.scrubJournalFile(f, end, j.sum, pace)
		// A file that was reused or removed during the read is not needed any more.
		if endNow, usesNow := l.neededPart(f); err != nil && usesNow == uses && endNow >= end {
			l.noteCorrupt(j, err)
			return err
		}
	}
	return nil
}

// noteCorrupt remembers a corrupt file of a journal for renewJournal.
func (l *Log) noteCorrupt(j *journal, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	corrupt, ok := errors.AsType[*vfs.CorruptError](err)
	if ok && l.mu.side.journal == j {
		l.mu.side.corrupt = corrupt
	}
}

// renewJournal treats a journal with a corrupt file like one whose write has failed: the side disk is disarmed once the
// primary has all records, and the armer then replaces the file. Writes wait for the primary meanwhile, so it must not lag.
func (l *Log) renewJournal() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	corrupt := l.mu.side.corrupt
	switch {
	case corrupt == nil || !l.mu.side.armed:
	case !l.mu.tracker.open:
		l.sideBrokenLocked(corrupt)
	case len(l.mu.queue.ops) > 0 && l.clock.since(l.mu.queue.ops[0].since) > l.sideLimitLocked():
		return fmt.Errorf("cannot replace %s until the log in %s has caught up with it", corrupt.Path, l.cfg.Dir)
	default:
		l.sideFailedLocked(corrupt)
	}
	return nil
}

// scrubJournalFile verifies the size and the first bytes of a file, which it reads in steps.
func (l *Log) scrubJournalFile(file *journalFile, bytes int64, sum uint32, pace func(int) error) error {
	path := file.path
	f, err := l.openUncached(path)
	if err != nil {
		return inFile(path, vfs.RequiredError(path, err))
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return inFile(path, err)
	}
	if size < file.size {
		return errTruncated(path, file.size, size)
	}
	b := make([]byte, bytes)
	at := int64(0)
	for part := range slices.Chunk(b, maxExtent) {
		if err := readExactly(f, part, at); err != nil {
			return inFile(path, err)
		}
		at += int64(len(part))
		if err := pace(len(part)); err != nil {
			return err
		}
	}
	if err := verifyJournalFile(b, sum); err != nil {
		return inFile(path, err)
	}
	return nil
}

// neededPart returns how many bytes of a journal file a restart would rely on, and how often the file has been used.
func (l *Log) neededPart(f *journalFile) (end int64, uses int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.side.mu.Lock()
	defer l.side.mu.Unlock()
	if f.removed {
		return 0, f.uses
	}
	if f.newest <= l.mu.tracker.fenced {
		return journalStart, f.uses
	}
	return max(f.synced, journalStart), f.uses
}

// verifyJournalFile checks that b is a header and complete records.
func verifyJournalFile(b []byte, sum uint32) error {
	if _, err := decodeHeader(b); err != nil {
		return damage{err}
	}
	for at := journalStart; at < len(b); {
		r, err := decodeRecord(b[at:], sum)
		if err != nil {
			return damaged("at byte %d: %w", at, err)
		}
		at += r.op.size
	}
	return nil
}

// RewriteMetadata replaces the fence and failover.json with what the log has in memory, which repairs any damage to them.
// They are durable when it returns. It also starts to replace a journal file in which Scrub has found damage.
func (l *Log) RewriteMetadata(ctx context.Context) error {
	done := make(chan error, 1) // sent by the applier, once
	for requests := l.rewrites; ; requests = nil {
		select {
		case requests <- done:
			l.wakeApplier()
		case err := <-done:
			return err
		case <-l.drained:
			return ErrClosed
		case <-ctx.Done():
			return fmt.Errorf("rewriting the metadata of the log %s: %w", l.cfg.Dir, ctx.Err())
		}
	}
}

// rewriteMetadata runs on the applier.
func (l *Log) rewriteMetadata() error {
	l.begin(true)
	defer l.abandonCall()
	if err := writeRecord(l.fs, l.cfg.Dir, l.record); err != nil {
		return err
	}
	return errors.Join(l.fence.replace(), l.renewJournal())
}

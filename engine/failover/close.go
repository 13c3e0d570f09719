// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// A shutdown ensures that the log's resources are released once, however often Close is called.
type shutdown struct {
	begin sync.Once
	done  chan struct{} // closed after err is set
	err   error
}

// Close stops the log. A clean stop drains the journal, writes the fence and disarms the side disk, so that the next
// start does not need that disk. If the primary is stalled, Close returns ErrHung once ctx is done and the side disk
// stays armed; the process should then exit. Close may be called again. Waiting operations fail with ErrClosed, and
// their outcome is unknown. A backlog that exceeds Config.Room stays on the side disk, which stays armed.
//
// The applier drains its queue and stops first, then the watcher and the armer. The files are closed next, and the lock
// is released last.
func (l *Log) Close(ctx context.Context) error {
	l.mu.Lock()
	if !l.mu.closed {
		l.mu.closed = true
		l.mu.mode.why = "the log is being closed"
		l.mu.tracker.startClosing()
	}
	l.mu.Unlock()
	l.wakeApplier()

	var late error
	select {
	case <-l.drained:
	case <-ctx.Done():
		late = fmt.Errorf("%w: closing the log %s: %w", ErrHung, l.cfg.Dir, ctx.Err())
		if err := l.primaryErr(); err != nil {
			late = errors.Join(late, err)
		}
	}
	l.halt.Do(func() {
		close(l.stop)
		l.clock.stop()
	})
	if late != nil {
		// The applier stops promptly if the primary is failing rather than stalled.
		select {
		case <-l.drained:
		case <-time.After(100 * time.Millisecond):
			return late
		}
	}
	l.shutdown.begin.Do(func() {
		go func() {
			l.shutdown.err = l.releaseAll()
			close(l.shutdown.done)
		}()
	})
	select {
	case <-l.shutdown.done:
		return errors.Join(late, l.shutdown.err)
	case <-time.After(armTimeout):
	}
	select {
	case <-l.shutdown.done:
		return errors.Join(late, l.shutdown.err)
	case <-ctx.Done():
		return fmt.Errorf("%w: closing the files of the log %s: %w", ErrHung, l.cfg.Dir, ctx.Err())
	}
}

func (l *Log) primaryErr() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.mu.primaryErr
}

// releaseAll releases all resources of the log. The applier must have stopped.
func (l *Log) releaseAll() error {
	l.owned.Wait()
	l.mu.Lock()
	tracker, journal := l.mu.tracker, l.mu.side.journal
	for _, o := range l.mu.unacked {
		o.done <- ErrClosed
	}
	l.mu.unacked = nil
	l.mu.Unlock()

	var errs []error
	if tracker.pending() == 0 {
		errs = append(errs, l.disarm(tracker))
	} else {
		errs = append(errs, l.primary.corruption)
		if tracker.open {
			l.cfg.Logger.Warn("the side disk has the only copy of some writes: the next start needs it", "dir", l.cfg.Dir, "side", l.side.Dir())
		}
	}
	errs = append(errs, l.primary.close())
	errs = append(errs, l.fence.Close())
	if journal != nil {
		// A stalled side disk must not delay the release of the log's lock.
		ctx, cancel := context.WithTimeout(context.Background(), armTimeout)
		defer cancel()
		errs = append(errs, l.side.closeJournal(ctx, journal))
	}
	return errors.Join(append(errs, l.release())...)
}

// disarm fences all applied operations and records that no side disk is needed.
func (l *Log) disarm(tracker opTracker) error {
	if tracker.open {
		if err := l.fence.writeBoth(fence{epoch: tracker.epoch, seq: tracker.applied}); err != nil {
			return err
		}
	}
	if len(l.record.Armed) == 0 {
		return nil
	}
	return writeRecord(l.fs, l.cfg.Dir, logRecord{Log: l.record.Log})
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// After an error, the primary is closed and reopened, because a failed handle is not safe to use. Readers wait
// meanwhile, as they do for a stalled disk, and do not receive the error. Raft exits if it cannot read an entry that it
// must apply, which would defeat the failover.

// acquirePrimary waits until the primary is open, and returns it with primaryM held shared. The caller must call
// primaryM.RUnlock. It fails if the log is stopping or corrupt.
func (l *Log) acquirePrimary() (Store, error) {
	for {
		l.primaryM.RLock()
		if l.primary != nil {
			return l.primary, nil
		}
		back := l.back
		l.primaryM.RUnlock()
		select {
		case <-back:
		case <-l.corrupt:
			return nil, l.corruption
		case <-l.stop:
			return nil, ErrClosed
		}
	}
}

// reopen closes and reopens the primary, which must still have all entries up to keep. It retries until it succeeds,
// and returns false if the log is stopping or corrupt.
func (l *Log) reopen(keep uint64) bool {
	for l.pause() {
		l.begin(false)
		err := l.reopenOnce(keep)
		if err == nil {
			return true
		}
		l.failed(fmt.Errorf("reopening the primary in %s: %w", l.cfg.Dir, err))
		if l.stopIfCorrupt(err) {
			break
		}
	}
	return false
}

// stopIfCorrupt stops the applier and calls Fatal if err reports a corrupt file, which no retry repairs. It waits
// for as long as Outlast keeps the log on the side disk.
func (l *Log) stopIfCorrupt(err error) bool {
	expired := l.gaveUp.Load() && errors.Is(err, vfs.ErrUnreadable) // the log must be able to close for the repair
	if !permanent(err) && !expired {
		return false
	}
	l.corruption = err
	close(l.corrupt) // nothing reopens the primary, so readers must not wait for that
	for l.outlastsCorruption() {
		if !l.pause() {
			break
		}
	}
	close(l.broken) // the watcher calls Fatal
	return true
}

// outlastsCorruption reports whether the log may continue without its primary. It cannot without its journal.
func (l *Log) outlastsCorruption() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.gaveUp.Load() && !l.mu.closed && !l.mu.call.readsJournal && l.mayOutlastLocked(l.clock.now())
}

func (l *Log) reopenOnce(keep uint64) error {
	l.closeFailed()
	primary, err := l.cfg.Open()
	if err != nil {
		return err
	}
	first, last, err := bounds(primary)
	if err == nil && last < keep {
		err = inFile(l.cfg.Dir, damaged("the log ends at %d, but %d was durable", last, keep))
	}
	if err != nil {
		return errors.Join(err, primary.Close())
	}
	l.primaryM.Lock()
	defer l.primaryM.Unlock()
	l.primary, l.pFirst, l.pLast = primary, first, last
	close(l.back)
	l.back = nil
	return nil
}

// closeFailed waits for all readers of the primary, and closes it if it is open.
func (l *Log) closeFailed() {
	l.primaryM.Lock()
	failed := l.primary
	if failed != nil {
		l.primary, l.back = nil, make(chan struct{})
	}
	l.primaryM.Unlock()
	if failed == nil {
		return
	}
	if err := failed.Close(); err != nil {
		l.cfg.Logger.Warn("closing the failed primary log", "dir", l.cfg.Dir, "error", err)
	}
}

// bounds returns a store's first and last index.
func bounds(s raft.LogStore) (first, last uint64, err error) {
	if first, err = s.FirstIndex(); err != nil {
		return 0, 0, err
	}
	if last, err = s.LastIndex(); err != nil {
		return 0, 0, err
	}
	return first, last, nil
}

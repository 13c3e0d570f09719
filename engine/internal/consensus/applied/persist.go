// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package applied

import (
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/base/alignedtick"
)

const (
	// writeInterval is how far the file lags after a kill, and syncInterval how far after a power failure.
	writeInterval = 100 * time.Millisecond
	syncInterval  = time.Second
	// A call of the log that takes lateCall postpones the next sync, which would take a slow disk away from the log.
	lateCall = 50 * time.Millisecond
	// maxSyncDelay limits that postponement.
	maxSyncDelay = 30 * time.Second
	// finalWait is how long a stalled data disk delays a shutdown.
	finalWait = 250 * time.Millisecond
)

// Persist keeps the file current until stop is closed, and then saves it once more. It sleeps while the file covers the whole
// log. A write that hangs is abandoned; what it may store later is still true. callAge returns how long the log's current
// call on the same disk has taken.
func (t *Tracker) Persist(stop <-chan struct{}, file File, callAge func() time.Duration, log hclog.Logger) {
	done := make(chan struct{}) // closed by the writer
	go func() {
		defer close(done)
		t.keepSaving(stop, file, callAge, log)
	}()
	<-stop
	select {
	case <-done:
	case <-time.After(finalWait):
	}
}

func (t *Tracker) keepSaving(stop <-chan struct{}, file File, callAge func() time.Duration, log hclog.Logger) {
	t.mu.Lock()
	written, synced := t.mu.applied, t.mu.applied
	t.mu.Unlock()
	var nextSync time.Time
	current := time.Now() // when the synced file last had every applied entry
	for final := false; !final; {
		if synced == written && t.endsBy(synced) {
			t.awaitEntries(stop)
			current = time.Now()
		}
		select {
		case <-alignedtick.Next(writeInterval):
		case <-stop:
			final = true
		}
		if callAge() >= lateCall && time.Since(current) < maxSyncDelay {
			nextSync = time.Now().Add(syncInterval)
		}
		index := t.raft.Applied()
		sync := index > synced && (final || !time.Now().Before(nextSync))
		if sync || index <= synced {
			current = time.Now()
		}
		if index <= written && !sync {
			continue
		}
		err := file.write(t.record(), sync)
		written = index
		if sync {
			nextSync = time.Now().Add(syncInterval)
		}
		if err != nil { // the log's own writes report a failing disk
			log.Debug("failed to save the applied index", "error", err)
		} else if sync {
			synced = index
		}
	}
}

// endsBy reports whether the log has no entry after an index, so that applying more cannot add to its record.
func (t *Tracker) endsBy(index uint64) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.mu.log.end() <= index
}

// awaitEntries returns when the log may have changed, or stop is closed.
func (t *Tracker) awaitEntries(stop <-chan struct{}) {
	select {
	case <-t.grown:
	case <-stop:
	}
}

// wakeWriter ends awaitEntries. It does not block.
func (t *Tracker) wakeWriter() {
	select {
	case t.grown <- struct{}{}:
	default:
	}
}

func (t *Tracker) record() record {
	t.mu.Lock()
	defer t.mu.Unlock()
	index, term := t.progressLocked()
	return record{log: t.mu.log.through(index), term: term}
}

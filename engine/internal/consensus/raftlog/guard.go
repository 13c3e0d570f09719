// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// Guard is the log store that raft uses. It corrects two cases in which raft's memory and its log disagree:
//
//   - A configuration that the log refused stays active on the leader, even after another server is elected, and ends up in
//     its snapshots. So such an append does not return: the engine exits, and the next process reads the log.
//   - After a snapshot has replaced the log, raft still remembers later entries that only this server had. It then rejects
//     every append, and the leader resends the same snapshot forever. So an empty log reports such an entry as present,
//     with a term that no entry has, and raft overwrites it like any other conflicting entry.
//
// It also intercepts corrupt entries, on which raft would panic or retry without a pause.
type Guard struct {
	raft.LogStore
	Snapshots raft.SnapshotStore
	Leads     func() bool // whether raft is the leader; called from its main loop
	// Refused stops the engine, and returns only when raft can no longer act.
	Refused func(error)
	Applied func() uint64   // raft's applied index
	Inspect func(*raft.Log) // sees every entry that is read; may be nil
	Running func() bool     // whether raft has started
	Corrupt func(error)     // receives the error of every read that finds corruption; may be nil
	Tracker Tracker         // may be nil
	OnStore func()          // precedes every append, and does not block; may be nil
	pending pendingReads
}

// A Tracker follows the changes of a log, and protects its applied entries. Its methods do not block.
type Tracker interface {
	Storing([]*raft.Log)
	MayDelete() error
}

// Stalled returns how long the oldest read of an entry that is due to be applied has been waiting.
func (l *Guard) Stalled() time.Duration { return l.pending.longest() }

// IsMonotonic implements raft.MonotonicLogStore.
func (l *Guard) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// StoreLogs implements raft.LogStore.
func (l *Guard) StoreLogs(entries []*raft.Log) error {
	if l.Tracker != nil {
		l.Tracker.Storing(entries)
	}
	if l.OnStore != nil {
		l.OnStore()
	}
	err := l.LogStore.StoreLogs(entries)
	if err != nil && l.Leads() && slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }) {
		l.Refused(fmt.Errorf("the log failed to store a membership change that raft would keep using: %w", err))
	}
	return err
}

// GetLog implements raft.LogStore.
func (l *Guard) GetLog(index uint64, e *raft.Log) error {
	if index > l.Applied() {
		l.pending.begin(e)
		defer l.pending.end(e)
	}
	err := l.LogStore.GetLog(index, e)
	if err == nil && l.Inspect != nil {
		l.Inspect(e)
	}
	if errors.Is(err, vfs.ErrCorrupt) && l.Corrupt != nil {
		return l.contain(index, err)
	}
	if !errors.Is(err, raft.ErrLogNotFound) || !l.empty() {
		return err
	}
	list, lerr := l.Snapshots.List() // newest first
	if lerr != nil || len(list) == 0 || index < list[0].Index {
		return err
	}
	*e = raft.Log{Index: index}
	if index == list[0].Index {
		e.Term = list[0].Term
	}
	return nil
}

// contain returns the error that raft gets for a corrupt entry. If the entry is not applied yet, it does not return.
func (l *Guard) contain(index uint64, err error) error {
	l.Corrupt(err)
	switch {
	case !l.Running():
		return err
	case index > l.Applied():
		l.Refused(fmt.Errorf("log entry %d cannot be applied: %w", index, err))
		runtime.Goexit() // raft would panic over an error, and must not continue without the entry
	case !l.Leads():
		return err
	}
	if list, lerr := l.Snapshots.List(); lerr == nil && len(list) > 0 && index <= list[0].Index {
		return raft.ErrLogNotFound // the follower receives that snapshot instead
	}
	time.Sleep(corruptPause)
	return err
}

// DeleteRange implements raft.LogStore.
func (l *Guard) DeleteRange(first, last uint64) error {
	if l.Tracker != nil {
		if err := l.Tracker.MayDelete(); err != nil {
			return err
		}
	}
	if l.empty() {
		return nil // the entries exist only in raft's memory
	}
	return l.LogStore.DeleteRange(first, last)
}

func (l *Guard) empty() bool {
	last, err := l.LastIndex()
	return err == nil && last == 0
}

// pendingReads are the reads in progress of entries that are due to be applied. They block raft's main loop, so while the
// disk does not respond the server cannot lead, although no write is late.
type pendingReads struct {
	mu struct {
		sync.Mutex
		since map[*raft.Log]time.Time // by the read's destination
	}
}

func (a *pendingReads) begin(e *raft.Log) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.mu.since == nil {
		a.mu.since = map[*raft.Log]time.Time{}
	}
	a.mu.since[e] = time.Now()
}

func (a *pendingReads) end(e *raft.Log) {
	a.mu.Lock()
	defer a.mu.Unlock()
	delete(a.mu.since, e)
}

// longest returns how long the oldest read has been waiting.
func (a *pendingReads) longest() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	var longest time.Duration
	for _, since := range a.mu.since {
		longest = max(longest, time.Since(since))
	}
	return longest
}

// DropIfOutdated removes a log that ends before the newest snapshot. Raft removes the log after it installs a leader's
// snapshot, but may have been killed in between. It could then only append at the old end.
func DropIfOutdated(logs raft.LogStore, snaps raft.SnapshotStore) error {
	list, err := snaps.List() // newest first
	if err != nil || len(list) == 0 {
		return err
	}
	first, err := logs.FirstIndex()
	if err != nil {
		return err
	}
	last, err := logs.LastIndex()
	if err != nil || last == 0 || last >= list[0].Index {
		return err
	}
	return logs.DeleteRange(first, last)
}

// DropCovered removes the entries that the newest snapshot covers, except the last one of the log. They may reappear
// after a crash, and raft compacts again only once it has applied a new entry.
func DropCovered(logs raft.LogStore, snaps raft.SnapshotStore) error {
	list, err := snaps.List() // newest first
	if err != nil || len(list) == 0 {
		return err
	}
	last, err := logs.LastIndex()
	if err != nil || last == 0 {
		return err
	}
	return logs.DeleteRange(0, min(list[0].Index, last-1))
}

// LastConfiguration returns the server's newest raft configuration, committed or not.
func LastConfiguration(logs raft.LogStore, snaps raft.SnapshotStore) (c raft.Configuration, err error) {
	from := uint64(1)
	list, err := snaps.List() // newest first
	if err != nil {
		return c, err
	}
	if len(list) > 0 {
		c, from = list[0].Configuration, list[0].Index+1
	}
	first, err := logs.FirstIndex()
	if err != nil {
		return c, err
	}
	last, err := logs.LastIndex()
	if err != nil {
		return c, err
	}
	for i := max(from, first, 1); i <= last; i++ {
		var e raft.Log
		if err := logs.GetLog(i, &e); err != nil {
			return c, err
		}
		if e.Type == raft.LogConfiguration {
			c = raft.DecodeConfiguration(e.Data)
		}
	}
	return c, nil
}

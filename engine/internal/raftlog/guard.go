// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
)

// Guard is the log as raft takes it. It makes good what raft gets wrong
// where its memory and its log come apart:
//
//   - A configuration that the log refused stays in force on the leader, also
//     after another one leads, and gets into its snapshots. So such an append
//     does not return; the engine ends, and the next one reads the log.
//   - Behind a snapshot that replaced the log, raft still believes in entries
//     beyond it that only this server had. It refuses every append then, and
//     the leader sends the same snapshot again and again. So an entry that an
//     empty log does not have is said to be there, of a term that no entry
//     has: raft replaces it, like any other that its leader does not know.
type Guard struct {
	raft.LogStore
	Snapshots raft.SnapshotStore
	Leads     func() bool // raft is the leader; asked by its main loop
	// Refused ends the engine, and returns once raft can do nothing any more.
	Refused func(error)
	Applied func() uint64   // raft's applied index
	Inspect func(*raft.Log) // sees every entry that is read; may be nil
	awaited pendingReads
}

// pendingReads are the reads under way of entries that are to be applied. Raft's main loop makes
// them, and does nothing else meanwhile: while the log's disk does not answer it leads nobody,
// though no write is late.
type pendingReads struct {
	mu struct {
		sync.Mutex
		since map[*raft.Log]time.Time // by where the entry goes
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

// longest is for how long the oldest of them has been waiting.
func (a *pendingReads) longest() time.Duration {
	a.mu.Lock()
	defer a.mu.Unlock()
	var longest time.Duration
	for _, since := range a.mu.since {
		longest = max(longest, time.Since(since))
	}
	return longest
}

// Stalled returns how long the oldest read of an entry that is due to be applied has been waiting.
func (l *Guard) Stalled() time.Duration { return l.awaited.longest() }

// IsMonotonic implements raft.MonotonicLogStore.
func (l *Guard) IsMonotonic() bool {
	m, ok := l.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// StoreLogs implements raft.LogStore.
func (l *Guard) StoreLogs(entries []*raft.Log) error {
	err := l.LogStore.StoreLogs(entries)
	if err != nil && l.Leads() && slices.ContainsFunc(entries, func(e *raft.Log) bool { return e.Type == raft.LogConfiguration }) {
		l.Refused(fmt.Errorf("the log refused a change of the cluster's servers, which raft would hold on to: %w", err))
	}
	return err
}

// GetLog implements raft.LogStore.
func (l *Guard) GetLog(index uint64, e *raft.Log) error {
	if index > l.Applied() {
		l.awaited.begin(e)
		defer l.awaited.end(e)
	}
	err := l.LogStore.GetLog(index, e)
	if err == nil && l.Inspect != nil {
		l.Inspect(e)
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

// DeleteRange implements raft.LogStore.
func (l *Guard) DeleteRange(first, last uint64) error {
	if l.empty() {
		return nil // what raft believes to be there
	}
	return l.LogStore.DeleteRange(first, last)
}

func (l *Guard) empty() bool {
	last, err := l.LastIndex()
	return err == nil && last == 0
}

// DropIfOutdated removes a log that ends before the newest snapshot. Raft does so
// when it has installed one that a leader sent, and was killed in between: it
// could only append behind the old end then.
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

// LastConfiguration is the newest that the server has, committed or not.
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

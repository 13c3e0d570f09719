// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Wait blocks until the answer to q may have an index greater than after, and returns immediately if it already has. It
// returns the index of the state at that point. If the answer turns out to be unchanged, the caller can wait again from
// that index. The only error is ctx.Err().
//
// Only changes to the subject of q wake the caller. Writes pay nothing while there are no waiters, and otherwise a few
// lookups per changed key.
func (m *StateMachine) Wait(ctx context.Context, q Query, after uint64) (seen uint64, err error) {
	m.waits.n.Add(1)
	defer m.waits.n.Add(-1)
	var changed []<-chan struct{}
	for _, part := range slices.Collect(q.parts) {
		w := m.waits.enter(part)
		defer m.waits.leave(part, w)
		changed = append(changed, w.changed)
	}
	// Check after registering, so that no change can be missed in between.
	if v := m.state.Load(); v.changedSince(q, after) {
		return v.seen(q), nil
	}
	if !awaitAny(ctx, changed) {
		return after, ctx.Err()
	}
	return m.state.Load().seen(q), nil
}

// awaitAny reports whether one of the channels was closed before ctx was done.
func awaitAny(ctx context.Context, channels []<-chan struct{}) bool {
	if len(channels) == 1 {
		select {
		case <-channels[0]:
			return true
		case <-ctx.Done():
			return false
		}
	}
	cases := []reflect.SelectCase{{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(ctx.Done())}}
	for _, c := range channels {
		cases = append(cases, reflect.SelectCase{Dir: reflect.SelectRecv, Chan: reflect.ValueOf(c)})
	}
	chosen, _, _ := reflect.Select(cases)
	return chosen > 0
}

// Waiting returns the number of callers in Wait.
func (m *StateMachine) Waiting() int { return int(m.waits.n.Load()) }

// seen returns the state's position in the index that q uses: the catalog's or the partition's.
func (v *state) seen(q Query) uint64 {
	if q.Kind.Op() >= OpCatalog {
		return v.news().changed
	}
	return v.index
}

// changedSince reports whether the answer to q has an index greater than after.
func (v *state) changedSince(q Query, after uint64) bool {
	switch {
	case q.Kind.Op() >= OpCatalog:
		return v.catalogIndex(q) > after
	case q.Kind.table() != noTable:
		return v.tables[q.Kind.table()].changed > after
	case v.changed <= after: // the common case
		return false
	case q.Kind == QueryGet:
		return v.get(q.Key).Index > after
	}
	return v.prefixIndex(q.Key) > after
}

// A subject is the target of a blocking query: a key, a prefix or a table.
type subject struct {
	kind QueryKind // QueryGet, QueryList, QuerySession, a table's query, or a catalog query
	key  string
}

func subjectOf(q Query) subject {
	switch {
	case q.Kind == QuerySession:
		return subject{QuerySession, q.Key}
	case q.Kind.table() != noTable:
		return subject{kind: tableDefs[q.Kind.table()].query}
	case q.Kind.Op() >= OpCatalog:
		return subject{q.Kind, lower(q.Key)}
	case q.Kind == QueryGet:
		return subject{QueryGet, q.Key}
	}
	return subject{QueryList, q.Key}
}

// subjectWaiters holds the waiters of one subject.
type subjectWaiters struct {
	changed chan struct{} // closed by the next change
	clients int
}

// waits is the registry of blocking queries.
type waits struct {
	n  atomic.Int32 // number of waiters, readable without the lock
	mu struct {
		sync.Mutex
		subjects map[subject]*subjectWaiters // a subject is removed when it changes
		lengths  map[int]int                 // number of prefixes by their length
	}
}

func (w *waits) enter(q Query) *subjectWaiters {
	s := subjectOf(q)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.mu.subjects == nil {
		w.mu.subjects, w.mu.lengths = map[subject]*subjectWaiters{}, map[int]int{}
	}
	one := w.mu.subjects[s]
	if one == nil {
		one = &subjectWaiters{changed: make(chan struct{})}
		w.mu.subjects[s] = one
		if s.kind == QueryList {
			w.mu.lengths[len(s.key)]++
		}
	}
	one.clients++
	return one
}

func (w *waits) leave(q Query, one *subjectWaiters) {
	s := subjectOf(q)
	w.mu.Lock()
	defer w.mu.Unlock()
	if one.clients--; one.clients == 0 && w.mu.subjects[s] == one {
		w.removeLocked(s)
	}
}

func (w *waits) removeLocked(s subject) {
	delete(w.mu.subjects, s)
	if s.kind != QueryList {
		return
	}
	if n := len(s.key); w.mu.lengths[n] == 1 {
		delete(w.mu.lengths, n)
	} else {
		w.mu.lengths[n]--
	}
}

// changes records what a log entry changed.
type changes struct {
	noted  bool     // there were waiters when the entry started; otherwise keys and news are not recorded
	all    bool     // wake all waiters
	keys   [][]byte // written or deleted keys; they alias the entry
	trees  [][]byte // prefixes of deleted trees
	tables [tables]bool
	news   []string // the kind and the name of other changed subjects, like the rows of tableNews

	permissions bool // wake all waiters except those of a single key, whose index stays
}

// wake wakes the waiters of all changed subjects. The new state must already be published.
func (w *waits) wake(c *changes) {
	if w.n.Load() == 0 {
		return
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if c.all || !c.noted {
		for s := range w.mu.subjects {
			w.wakeLocked(s)
		}
		return
	}
	if c.permissions {
		for s := range w.mu.subjects {
			if s.kind != QueryGet {
				w.wakeLocked(s)
			}
		}
	}
	for _, k := range c.keys {
		if one := w.mu.subjects[subject{QueryGet, string(k)}]; one != nil { // looked up without a copy of the key
			w.wakeLocked(subject{QueryGet, string(k)})
		}
		for n := range w.mu.lengths {
			if n > len(k) {
				continue
			}
			if one := w.mu.subjects[subject{QueryList, string(k[:n])}]; one != nil {
				w.wakeLocked(subject{QueryList, string(k[:n])})
			}
		}
	}
	for t, changed := range c.tables {
		if changed {
			w.wakeLocked(subject{kind: tableDefs[t].query})
		}
	}
	for _, name := range c.news {
		w.wakeLocked(subject{QueryKind(name[0]), name[1:]})
	}
	for _, prefix := range c.trees {
		for s := range w.mu.subjects {
			if s.kind > QueryList {
				continue // a table
			}
			if strings.HasPrefix(s.key, string(prefix)) || s.kind == QueryList && strings.HasPrefix(string(prefix), s.key) {
				w.wakeLocked(s)
			}
		}
	}
}

func (w *waits) wakeLocked(s subject) {
	if one := w.mu.subjects[s]; one != nil {
		close(one.changed)
		w.removeLocked(s)
	}
}

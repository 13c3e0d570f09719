// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"errors"
	"math"
	"sync"
	"sync/atomic"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/keylist"
)

// maxRetained limits the bytes of overwritten or deleted keys that open scans may retain. If the current keys take more
// memory, their size is the limit instead. The number of scans does not matter, because they share the retained memory.
const maxRetained = 256 << 20

// ErrOutrun is returned by Scan.Next if the scan was aborted because it retained too much memory.
var ErrOutrun = errors.New("the list was aborted: concurrent writes exceeded the memory that it may retain")

// A Scan returns the answer to a list query in pages, all from one state. Only Close is safe for concurrent use.
type Scan struct {
	machine *StateMachine
	// at is nil once the scan is closed or aborted.
	at atomic.Pointer[cursor]
}

// Scan starts a QueryList or QueryKeys at the last applied entry. It returns immediately. A caller that calls Next must
// also call Close.
func (m *StateMachine) Scan(q Query) *Scan {
	s := &Scan{machine: m}
	s.at.Store(newCursor(m.state.Load(), q))
	return s
}

// Next returns the next page: as many keys as fit in size bytes, but at least one if any remain. Found and Index
// describe the whole answer. more reports whether further pages follow. The only error is ErrOutrun.
func (s *Scan) Next(size int) (piece Answer, more bool, err error) {
	c := s.at.Load()
	if c == nil {
		return Answer{}, false, ErrOutrun
	}
	first := c.index == 0
	if piece, more = c.next(size); !more {
		s.Close()
	} else if first {
		s.machine.scans.add(s)
	}
	return piece, more, nil
}

// Close releases the state. It is idempotent and may be called at any time.
func (s *Scan) Close() {
	s.at.Store(nil)
	s.machine.scans.remove(s)
}

// A scanSet tracks the open scans, which keep older states in memory.
type scanSet struct {
	n  atomic.Int32 // len(mu.open), readable without the lock
	mu struct {
		sync.Mutex
		open map[*Scan]struct{}
	}
}

func (o *scanSet) add(s *Scan) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.mu.open == nil {
		o.mu.open = make(map[*Scan]struct{})
	}
	o.mu.open[s] = struct{}{}
	o.n.Store(int32(len(o.mu.open)))
}

func (o *scanSet) remove(s *Scan) {
	o.mu.Lock()
	defer o.mu.Unlock()
	delete(o.mu.open, s)
	o.n.Store(int32(len(o.mu.open)))
}

// outrun aborts the scans that retain too much memory. This needs no cooperation from their readers: a reader that is
// blocked on its client holds no reference to the state.
func (o *scanSet) outrun(now *state) {
	if o.n.Load() == 0 {
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	for s := range o.mu.open {
		if c := s.at.Load(); c == nil || now.replaced-c.state.replaced > max(maxRetained, now.bytes) {
			s.at.Store(nil)
			delete(o.mu.open, s)
		}
	}
	o.n.Store(int32(len(o.mu.open)))
}

// A cursor iterates over the answer to a list query.
type cursor struct {
	state *state
	q     Query
	keys  *btree.Walk
	names keylist.Listing
	// ahead is the key that did not fit in the previous page.
	ahead struct {
		key  string
		item btree.Item
		ok   bool
	}
	index uint64 // index of the whole answer; 0 before the first page
}

func newCursor(v *state, q Query) *cursor {
	c := &cursor{state: v, q: q, keys: v.tree.Walk([]byte(q.Key))}
	if q.Kind == QueryKeys {
		c.names = keylist.Listing{Prefix: q.Key, Separator: q.Separator}
	}
	return c
}

// The overhead of an entry or key in a page. It is at least the size of the lengths and numbers in the wire encoding.
const (
	entryCost = 64
	keyCost   = 16
)

func (c *cursor) next(size int) (a Answer, more bool) {
	for left := size; ; {
		key, it, ok := c.ahead.key, c.ahead.item, c.ahead.ok
		if c.ahead.ok = false; !ok {
			if key, it, ok = c.advance(); !ok {
				break
			}
		}
		cost := len(key) + keyCost
		if c.q.Kind == QueryList {
			cost = len(key) + len(it.Value) + entryCost
		}
		if left -= cost; left < 0 && a.Found {
			c.ahead.key, c.ahead.item, c.ahead.ok = key, it, true
			more = true
			break
		}
		a.Found = true
		if c.q.Kind == QueryList {
			a.Entries = append(a.Entries, c.state.entry(key, it))
		} else {
			a.Keys = append(a.Keys, key)
		}
	}
	if c.index == 0 {
		c.index = c.state.prefixIndex(c.q.Key)
	}
	a.Index = c.index
	return a, more
}

// advance returns the next key of the answer; false after the last.
func (c *cursor) advance() (string, btree.Item, bool) {
	for {
		it, ok := c.keys.Next()
		if !ok {
			return "", btree.Item{}, false
		}
		if c.names.Covers(it.Key) {
			continue
		}
		name, _ := c.names.Add(string(it.Key)) // it is not covered, and a scan hides nothing
		return name, it, true
	}
}

// whole returns the answer as a single page.
func (c *cursor) whole() Answer {
	a, _ := c.next(math.MaxInt)
	return a
}

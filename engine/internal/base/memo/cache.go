// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

// Package memo keeps the cost of reads from multiplying with the number of readers.
//
// [Get] builds a value once per version of its data, and a [Body] is compressed once. [Rounds] lets readers share a round trip
// to the leader.
//
// Nothing is ever invalidated: a reader names the version that it has read, and receives only a value that was built for
// that version. The package does not know about permissions, so the key must contain whatever they change. Values that
// nobody requests expire (expiry.go), and nothing is stored on disk.
package memo

import (
	"container/list"
	"context"
	"encoding/binary"
	"maps"
	"reflect"
	"runtime/debug"
	"sync"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/internal/limits/cpugate"
)

const (
	// By default a cache retains at most defaultBytes, and at most one part in memoryShare of Go's memory limit.
	defaultBytes = 256 << 20
	memoryShare  = 8
	// entryBytes is the memory of an entry without its key and value.
	entryBytes = 400
)

// A Counter is a metric that only increases.
type Counter interface{ Add(float64) }

// Metrics report the activity of a cache. Any of them may be nil.
type Metrics struct {
	Hits   Counter                   // values that a reader did not have to build
	Builds Counter                   // values that were built
	Bytes  interface{ Set(float64) } // the retained memory
}

func count(c Counter) {
	if c != nil {
		c.Add(1)
	}
}

// Config configures a Cache. Zero fields select the defaults.
type Config struct {
	MaxBytes int // of retained values
	Metrics  Metrics
}

// A Cache retains the newest version of recently used values. It is safe for concurrent use. Its limit applies to the whole
// node, so a node has one. A nil Cache retains nothing.
type Cache struct {
	maxBytes int
	metrics  Metrics

	mu struct {
		sync.Mutex
		entries map[entryKey]*entry // Invariant: each has a value or a flight.
		peak    int                 // the most that entries has held
		used    list.List           // the entries with a value, most recently used first
		bytes   int                 // the total size of those entries

		sweeps   int
		sweeping bool // the timer runs
	}
}

// New returns an empty cache.
func New(cfg Config) *Cache {
	c := &Cache{maxBytes: cfg.MaxBytes, metrics: cfg.Metrics}
	c.mu.entries = map[entryKey]*entry{}
	return c
}

// Key joins parts into a key. Different lists of parts have different keys.
func Key(parts ...string) string {
	key := make([]byte, 0, 256)
	for _, part := range parts {
		key = append(binary.AppendUvarint(key, uint64(len(part))), part...)
	}
	return string(key)
}

type entryKey struct {
	of  reflect.Type
	key string
}

// An entry is guarded by the cache's mu, except for key and building.
type entry struct {
	key      entryKey
	building exclusive          // one build at a time, so that each can reuse the result of the last
	flights  map[uint64]*flight // by version

	place   *list.Element // in used; nil without a value
	value   any
	version uint64
	bytes   int

	requests  int // for any version; it counts no further than 2
	requested int // Cache.mu.sweeps at the last of them
}

// A flight is a build in progress. Its builder sets the other fields and then finishes it.
type flight struct {
	*cpugate.Shared

	finished bool // false if the builder was canceled or has panicked
	value    any
	bytes    int
	err      error
}

// Get returns the value of type T for a key and a version of the data. Readers share it, and must not modify it.
//
// If the value is not retained, one caller runs build and the others wait for it. If that caller's context is canceled,
// another takes its place. Any other error is returned to all who have waited, and is not retained.
//
// build returns the value and an estimate of its memory in bytes. previous is the retained value of another version, which
// may be newer, or else the zero value. build may call Get for other keys, unless that forms a cycle. It must pass the
// gate with the context that it receives, which stands for all who wait.
func Get[T any](ctx context.Context, c *Cache, key string, version uint64, build func(ctx context.Context, previous T) (T, int, error)) (T, error) {
	var zero T
	if c == nil {
		value, _, err := build(ctx, zero)
		return value, err
	}
	found, err := c.get(ctx, entryKey{reflect.TypeFor[T](), key}, version, func(ctx context.Context, retained any) (any, int, error) {
		previous, _ := retained.(T)
		return build(ctx, previous)
	})
	if err != nil {
		return zero, err
	}
	value, _ := found.(T) // fails only for a nil interface
	return value, nil
}

type builder func(ctx context.Context, previous any) (value any, bytes int, err error)

func (c *Cache) get(ctx context.Context, key entryKey, version uint64, build builder) (any, error) {
	for {
		c.mu.Lock()
		e := c.mu.entries[key]
		if e == nil {
			e = &entry{key: key, flights: map[uint64]*flight{}}
			c.mu.entries[key] = e
			c.mu.peak = max(c.mu.peak, len(c.mu.entries))
		}
		e.requests, e.requested = min(e.requests+1, 2), c.mu.sweeps
		if e.place != nil && e.version == version {
			c.mu.used.MoveToFront(e.place)
			value := e.value
			c.mu.Unlock()
			count(c.metrics.Hits)
			return value, nil
		}
		f := e.flights[version]
		if f == nil {
			ctx, shared := cpugate.Share(ctx)
			f = &flight{Shared: shared}
			e.flights[version] = f
			c.mu.Unlock()
			return c.build(ctx, e, version, f, build)
		}
		c.mu.Unlock()
		if err := f.Wait(ctx); err != nil {
			return nil, err
		}
		if f.finished {
			count(c.metrics.Hits)
			return f.value, f.err
		}
	}
}

func (c *Cache) build(ctx context.Context, e *entry, version uint64, f *flight, build builder) (any, error) {
	if err := e.building.enter(ctx, f.Shared); err != nil {
		c.complete(e, version, f)
		return nil, err
	}
	defer c.complete(e, version, f)
	c.mu.Lock()
	previous := e.value
	c.mu.Unlock()
	count(c.metrics.Builds)
	f.value, f.bytes, f.err = build(ctx, previous)
	f.finished = f.err == nil || ctx.Err() == nil
	return f.value, f.err
}

// complete retains the result of a flight unless a newer one is retained, and releases those who wait for it.
func (c *Cache) complete(e *entry, version uint64, f *flight) {
	defer f.Finish()
	defer e.building.leave(f.Shared)
	limit := c.maxBytes
	if limit == 0 { // the memory limit can change at any time
		limit = int(min(defaultBytes, debug.SetMemoryLimit(-1)/memoryShare))
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if f.finished && f.err == nil && (e.place == nil || version > e.version) {
		c.evictLocked(e)
		if bytes := f.bytes + len(e.key.key) + entryBytes; bytes <= limit {
			e.place, e.value, e.version, e.bytes = c.mu.used.PushFront(e), f.value, version, bytes
			c.mu.bytes += bytes
		}
	}
	if delete(e.flights, version); e.place == nil {
		c.evictLocked(e)
	}
	for c.mu.bytes > limit {
		oldest, _ := c.mu.used.Back().Value.(*entry)
		c.evictLocked(oldest)
	}
	c.tidyLocked()
}

// tidyLocked follows each change of the retained values.
func (c *Cache) tidyLocked() {
	c.scheduleSweepLocked()
	if len(c.mu.entries) < c.mu.peak/4 { // a map never shrinks, and only its present entries are counted
		c.mu.entries = maps.Collect(maps.All(c.mu.entries))
		c.mu.peak = len(c.mu.entries)
	}
	if c.metrics.Bytes != nil {
		c.metrics.Bytes.Set(float64(c.mu.bytes))
	}
}

// evictLocked discards an entry's value, and the entry itself unless it has a flight.
func (c *Cache) evictLocked(e *entry) {
	if e.place != nil {
		c.mu.used.Remove(e.place)
		c.mu.bytes -= e.bytes
		e.place, e.value = nil, nil
	}
	if len(e.flights) == 0 {
		delete(c.mu.entries, e.key)
	}
}

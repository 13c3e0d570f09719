// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package raftlog

import (
	"sync"

	"github.com/hashicorp/raft"
)

// cacheBytes is the size above which a Cache evicts applied entries. Only a lagging follower still needs those, and the leader
// has sent it another 8 MiB ahead of its acknowledgements.
const cacheBytes = 8 << 20

// A Cache keeps the newest entries of a log in memory, so that they are replicated and applied without reading a disk, which
// may hang. Unlike raft.LogCache, it also has a limit in bytes. It is safe for concurrent use.
type Cache struct {
	raft.LogStore
	maxEntries int
	applied    func() uint64

	mu struct {
		sync.RWMutex
		entries []*raft.Log // Invariant: their indexes are consecutive
		bytes   int         // the capacity of their data
	}
}

// NewCache returns a cache of up to maxEntries. applied returns raft's applied index, and must not block.
func NewCache(log raft.LogStore, maxEntries int, applied func() uint64) *Cache {
	return &Cache{LogStore: log, maxEntries: maxEntries, applied: applied}
}

// IsMonotonic implements raft.MonotonicLogStore.
func (c *Cache) IsMonotonic() bool {
	m, ok := c.LogStore.(raft.MonotonicLogStore)
	return ok && m.IsMonotonic()
}

// GetLog implements raft.LogStore.
func (c *Cache) GetLog(index uint64, into *raft.Log) error {
	e := c.find(index)
	if e == nil {
		return c.LogStore.GetLog(index, into)
	}
	*into = *e
	return nil
}

func (c *Cache) find(index uint64) *raft.Log {
	c.mu.RLock()
	defer c.mu.RUnlock()
	all := c.mu.entries
	if len(all) == 0 || index < all[0].Index || index > all[len(all)-1].Index {
		return nil
	}
	return all[index-all[0].Index]
}

// StoreLog implements raft.LogStore.
func (c *Cache) StoreLog(e *raft.Log) error { return c.StoreLogs([]*raft.Log{e}) }

// StoreLogs implements raft.LogStore. The caller must not modify the entries afterwards.
func (c *Cache) StoreLogs(entries []*raft.Log) error {
	if err := c.LogStore.StoreLogs(entries); err != nil {
		return err
	}
	applied := c.applied()
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, e := range entries {
		if n := len(c.mu.entries); n > 0 && c.mu.entries[n-1].Index+1 != e.Index {
			c.evictLocked(n)
		}
		c.mu.entries = append(c.mu.entries, e)
		c.mu.bytes += cap(e.Data)
	}
	c.evictLocked(max(len(c.mu.entries)-c.maxEntries, 0))
	// The last applied entry stays, because raft reads the predecessor of the entries that it sends.
	for c.mu.bytes > cacheBytes && c.mu.entries[0].Index < applied {
		c.evictLocked(1)
	}
	return nil
}

// DeleteRange implements raft.LogStore. It empties the cache.
func (c *Cache) DeleteRange(first, last uint64) error {
	c.mu.Lock()
	c.evictLocked(len(c.mu.entries))
	c.mu.Unlock()
	return c.LogStore.DeleteRange(first, last)
}

// evictLocked removes the n oldest entries.
func (c *Cache) evictLocked(n int) {
	for _, e := range c.mu.entries[:n] {
		c.mu.bytes -= cap(e.Data)
	}
	clear(c.mu.entries[:n])
	c.mu.entries = c.mu.entries[n:]
}

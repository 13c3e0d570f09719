// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package acl

const (
	// maxCachedRules limits the text that the entries of a rulesCache derive from, in bytes.
	maxCachedRules = 16 << 20
	// entryBytes is added for each entry, so that the limit also bounds the number of short ones.
	entryBytes = 1 << 10
)

// A rulesCache holds values whose memory grows with the text of some rules. It never learns that a policy was deleted, so it evicts
// entries at random when it is full. The zero value is ready, and is not safe for concurrent use.
type rulesCache[V any] struct {
	entries map[string]cachedRules[V]
	bytes   int // Invariant: it is the sum of the entries' bytes.
}

type cachedRules[V any] struct {
	value V
	bytes int
}

// get returns the zero value for a missing key.
func (c *rulesCache[V]) get(key string) V { return c.entries[key].value }

// put replaces the value of a key with one that derives from textBytes of rules.
func (c *rulesCache[V]) put(key string, value V, textBytes int) {
	if c.entries == nil {
		c.entries = map[string]cachedRules[V]{}
	}
	c.delete(key)
	c.bytes += textBytes + entryBytes
	for other := range c.entries {
		if c.bytes <= maxCachedRules {
			break
		}
		c.delete(other)
	}
	c.entries[key] = cachedRules[V]{value: value, bytes: textBytes + entryBytes}
}

func (c *rulesCache[V]) delete(key string) {
	c.bytes -= c.entries[key].bytes
	delete(c.entries, key)
}

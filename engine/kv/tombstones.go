// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"cmp"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// maxTombstones limits the number of tombstones. Consul removes its tombstones after 15 minutes, but this state machine has
// no clock.
const maxTombstones = 65536

// tombstones holds tombstones, which record what was deleted and at which index. They keep the index of a list from
// decreasing when its newest key is deleted, which would make a blocking query miss the deletion. Beyond maxTombstones, the
// oldest are evicted, and summaries replace them. Below watchLevel floor does, which moves the index of every list.
//
// It is immutable in a published state.
type tombstones struct {
	// stones has an item per deleted key or prefix. Its modify is the index of the last deletion, and its create is the last
	// index at which it may have been deleted as a prefix. Snapshots do not store create, so it can differ between replicas.
	stones  btree.Tree
	floor   uint64 // a lower bound for the index of every list and missing key
	n       int    // number of tombstones
	evicted summaries
}

// tombstoneQueue holds the tombstones in order of deletion. It may contain one that a later deletion of the same key has
// replaced, so the tree is authoritative.
//
// It is updated in place, so it belongs to the StateMachine and is not reachable from a state or a txn.
type tombstoneQueue struct {
	order []tombstone
}

type tombstone struct {
	key   string
	index uint64
}

// compareTombstones is the eviction order that can be rebuilt from a snapshot.
func compareTombstones(a, b tombstone) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.key, b.key))
}

func newTombstones(floor uint64) tombstones {
	return tombstones{floor: floor}
}

// bury adds tombstones for the deletions of the command just applied.
func (q *tombstoneQueue) bury(t *txn) {
	if t.level >= strictLevel {
		slices.SortFunc(t.deleted, compareTombstones)
	}
	floor := t.stone.floor
	trees := t.changes.trees[max(len(t.changes.trees)-len(t.deleted), 0):] // they include the command's own
	for _, s := range t.deleted {
		t.stone.insert(q, s, slices.ContainsFunc(trees, func(prefix []byte) bool { return string(prefix) == s.key }))
		q.evict(t)
	}
	if t.level >= strictLevel {
		// Deleting all keys raises the floor above stones that are evicted later.
		t.stone.floor = max(t.stone.floor, floor)
	}
	t.deleted = t.deleted[:0]
}

// insert adds a tombstone. Indexes must not decrease, and the caller must call commit.
func (g *tombstones) insert(q *tombstoneQueue, added tombstone, asPrefix bool) {
	it := btree.Item{Key: []byte(added.key), Create: added.index, Modify: added.index}
	if !asPrefix {
		old, _ := g.stones.Get(it.Key)
		it.Create = old.Create
	}
	if replaced := g.stones.Put(it); !replaced {
		g.n++
	}
	q.order = append(q.order, added)
}

// evict removes the oldest tombstones beyond the limit.
func (q *tombstoneQueue) evict(t *txn) {
	g := &t.stone
	for g.n > maxTombstones {
		s := q.order[0]
		q.order = q.order[1:]
		if !g.current(s) {
			continue
		}
		g.stones.Delete([]byte(s.key))
		g.n--
		if t.level < watchLevel {
			g.floor = s.index
		} else {
			g.evicted.add([]byte(s.key), s.index)
			g.evicted.compact(&t.tree)
		}
	}
	if len(q.order) > 2*maxTombstones { // the same keys were deleted repeatedly
		kept := make([]tombstone, 0, maxTombstones)
		for _, s := range q.order {
			if g.current(s) {
				kept = append(kept, s)
			}
		}
		q.order = kept
	}
}

// summarize records deletions under a prefix as if their tombstones had been evicted. keys are the keys that exist.
func (g *tombstones) summarize(prefix []byte, index uint64, keys *btree.Tree) {
	if len(prefix) == 0 {
		g.floor = index
		return
	}
	g.evicted.add(prefix, index)
	g.evicted.compact(keys)
}

// restore adds a tombstone from a snapshot. The caller must call commit.
func (g *tombstones) restore(s tombstone) {
	if replaced := g.stones.Put(btree.Item{Key: []byte(s.key), Create: s.index, Modify: s.index}); !replaced {
		g.n++
	}
}

func (g *tombstones) current(s tombstone) bool {
	it, ok := g.stones.Get([]byte(s.key))
	return ok && it.Modify == s.index
}

func (g *tombstones) commit() {
	g.stones.Freeze()
	g.evicted.tree.Freeze()
}

// last returns the index of the last deletion under the prefix, but at least floor.
func (g *tombstones) last(prefix string) uint64 {
	last, _ := g.stones.NewestUnder([]byte(prefix))
	return max(last, g.evicted.lastUnder(prefix), g.floor)
}

// lastCovering returns the index of the last deletion of the key or of a tree that contains it, but at least floor. A deleted key
// that is a prefix of this key counts as such a tree.
func (g *tombstones) lastCovering(key string) uint64 {
	return max(newestPrefixOf(&g.stones, key), g.evicted.lastCovering(key), g.floor)
}

// newestPrefixOf returns the highest Modify of the items whose keys are prefixes of key.
func newestPrefixOf(tree *btree.Tree, key string) (newest uint64) {
	for it := range tree.PrefixesOf([]byte(key)) {
		newest = max(newest, it.Modify)
	}
	return newest
}

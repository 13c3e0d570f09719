// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"cmp"
	"slices"

	iradix "github.com/hashicorp/go-immutable-radix/v2"
)

// maxStones bounds the graveyard. Consul empties its own by the clock, every
// 15 minutes; a state machine without a clock counts.
const maxStones = 65536

// graveyard remembers what was deleted and when, so that the index of a list
// does not go back when its newest key is deleted: a client that waits for a
// change would else miss the deletion. What is beyond maxStones is forgotten
// oldest first, and floor stands in for it: the index of a list is never
// below it, which costs some waiting client one needless look.
//
// Immutable in a published view.
type graveyard struct {
	stones *iradix.Tree[uint64] // deleted key or prefix → index
	floor  uint64
	// txn holds the stones of the batch that is being applied, if it has any.
	txn *iradix.Txn[uint64]
	n   int // number of stones, txn's included
}

// stoneQueue is the order of deletion. It may hold a stone that a later
// deletion of the same key replaced; the tree knows better.
//
// It is updated in place, so it belongs to the StateMachine and is not reachable
// from a view or a txn.
type stoneQueue struct {
	order []stone
}

type stone struct {
	key   string
	index uint64
}

// compareStones is the eviction order that can be rebuilt from a snapshot.
func compareStones(a, b stone) int {
	return cmp.Or(cmp.Compare(a.index, b.index), cmp.Compare(a.key, b.key))
}

func newGraveyard(floor uint64) graveyard {
	return graveyard{stones: iradix.New[uint64](), floor: floor}
}

// bury moves the deletions of the command just applied into the graveyard.
func (q *stoneQueue) bury(t *txn) {
	if t.level >= strictLevel {
		slices.SortFunc(t.deleted, compareStones)
	}
	floor := t.stone.floor
	for _, s := range t.deleted {
		t.stone.insert(q, s)
	}
	if t.level >= strictLevel {
		// Deleting all keys raises the floor above stones that are evicted later.
		t.stone.floor = max(t.stone.floor, floor)
	}
	t.deleted = t.deleted[:0]
}

// insert is called with ever higher indexes, and followed by commit.
func (g *graveyard) insert(q *stoneQueue, added stone) {
	if g.txn == nil {
		g.txn = g.stones.Txn()
	}
	if _, replaced := g.txn.Insert([]byte(added.key), added.index); !replaced {
		g.n++
	}
	q.order = append(q.order, added)
	for g.n > maxStones {
		s := q.order[0]
		q.order = q.order[1:]
		if g.current(s) {
			g.txn.Delete([]byte(s.key))
			g.n--
			g.floor = s.index
		}
	}
	if len(q.order) > 2*maxStones { // one key deleted again and again
		kept := make([]stone, 0, maxStones)
		for _, s := range q.order {
			if g.current(s) {
				kept = append(kept, s)
			}
		}
		q.order = kept
	}
}

func (g *graveyard) current(s stone) bool {
	index, ok := g.txn.Get([]byte(s.key))
	return ok && index == s.index
}

func (g *graveyard) commit() {
	if g.txn != nil {
		g.stones, g.txn = g.txn.CommitOnly(), nil
	}
}

// last is the index of the last deletion under the prefix, 0 where none is known.
func (g *graveyard) last(prefix string) uint64 {
	last := g.floor
	g.stones.Root().WalkPrefix([]byte(prefix), func(_ []byte, index uint64) bool {
		last = max(last, index)
		return false
	})
	return last
}

// on is the index of the last deletion that took the key, or all under a prefix of it; 0 where none is
// known. A key that was deleted and is a prefix of this one is taken for the latter.
func (g *graveyard) on(key string) uint64 {
	last := g.floor
	g.stones.Root().WalkPath([]byte(key), func(_ []byte, index uint64) bool {
		last = max(last, index)
		return false
	})
	return last
}

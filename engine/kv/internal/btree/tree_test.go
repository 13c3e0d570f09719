// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package btree

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"weak"
)

// mirrored pairs a tree with a map of the expected flags of each key, which equal its modify.
type mirrored struct {
	tree Tree
	want map[string]uint64
}

func (m *mirrored) fork() *mirrored {
	m.tree.Freeze()
	return &mirrored{m.tree, maps.Clone(m.want)}
}

func (m *mirrored) compare(t *testing.T, prefix string) {
	t.Helper()
	var got []string
	for it := range m.tree.Under([]byte(prefix)) {
		if got = append(got, string(it.Key)); it.Flags != m.want[string(it.Key)] {
			t.Fatalf("%q has %d, want %d", it.Key, it.Flags, m.want[string(it.Key)])
		}
	}
	want := slices.DeleteFunc(slices.Collect(maps.Keys(m.want)), func(k string) bool { return !strings.HasPrefix(k, prefix) })
	if slices.Sort(want); !slices.Equal(got, want) {
		t.Fatalf("under %q are %d keys, want %d, or others", prefix, len(got), len(want))
	}
	var newest uint64
	var size int64
	for _, key := range want {
		size += ItemBytes([]byte(key), nil)
		newest = max(newest, m.want[key])
	}
	if got := m.tree.BytesUnder([]byte(prefix)); got != size {
		t.Fatalf("the keys under %q have %d bytes, want %d", prefix, got, size)
	}
	if index, found := m.tree.NewestUnder([]byte(prefix)); index != newest || found != (len(want) > 0) {
		t.Fatalf("the newest index under %q is %d, %v; want %d", prefix, index, found, newest)
	}
	got = nil
	for it := range m.tree.NewerThan([]byte(prefix), newest-newest/8) {
		got = append(got, string(it.Key))
	}
	if newer := slices.DeleteFunc(slices.Clone(want), func(k string) bool { return m.want[k] <= newest-newest/8 }); !slices.Equal(got, newer) {
		t.Fatalf("under %q are %d newer keys, want %d, or others", prefix, len(got), len(newer))
	}
	key, prefixes := prefix+"a/\xff\x00a", []string(nil)
	for n := len(key); n > 0; n-- {
		if _, ok := m.want[key[:n]]; ok {
			prefixes = append(prefixes, key[:n])
		}
	}
	got = nil
	for it := range m.tree.PrefixesOf([]byte(key)) {
		got = append(got, string(it.Key))
	}
	if !slices.Equal(got, prefixes) {
		t.Fatalf("the prefixes of %q are %q, want %q", key, got, prefixes)
	}
}

// shape checks the invariants of the subtree n, whose keys must be in [low, high). A nil high means no upper bound.
func shape(t *testing.T, n *node, low, high []byte) (depth, nodes int) {
	if n == nil {
		return 0, 0
	}
	if n.len() == 0 || n.len() > fanout || len(n.bounds) != max(len(n.children)-1, 0) {
		t.Fatalf("a node has %d items, %d children and %d bounds", len(n.items), len(n.children), len(n.bounds))
	}
	if want := bytesOfItems(n.items) + bytesOfNodes(n.children); n.bytes != want {
		t.Fatalf("a node has %d bytes, want %d", n.bytes, want)
	}
	fresh := *n
	if fresh.updateNewest(); fresh.newest != n.newest {
		t.Fatalf("a node's newest index is %d, want %d", n.newest, fresh.newest)
	}
	for _, p := range n.items {
		if bytes.Compare(p.key(), low) < 0 || high != nil && bytes.Compare(p.key(), high) >= 0 {
			t.Fatalf("%q is not between %q and %q", p.key(), low, high)
		}
	}
	bounds := slices.Concat([][]byte{low}, n.bounds, [][]byte{high})
	for i, c := range n.children {
		below, more := shape(t, c, bounds[i], bounds[i+1])
		if i > 0 && below != depth {
			t.Fatalf("leaves are %d and %d deep", depth, below)
		}
		depth, nodes = below, nodes+more
	}
	return depth + 1, nodes + 1
}

// TestTree applies random changes to trees that are forks of each other. It fails if own does not copy, or if drop
// modifies the bounds in place.
func TestTree(t *testing.T) {
	t.Parallel()
	deepest := 0
	for seed := range uint64(4) {
		r := rand.New(rand.NewPCG(seed, 0))
		word := func(length int) string {
			b := make([]byte, length)
			for i := range b {
				b[i] = "\x00/a\xff"[r.IntN(4)]
			}
			return string(b)
		}
		var index uint64
		trees := []*mirrored{{want: map[string]uint64{}}, {want: map[string]uint64{}}}
		for range 100 {
			m, puts := trees[r.IntN(2)], r.IntN(5)
			for range r.IntN(150 << seed) {
				key := word(3 + r.IntN(3+2*int(seed)))
				flags, had := m.want[key]
				if it, has := m.tree.Get([]byte(key)); has != had || it.Flags != flags {
					t.Fatalf("seed %d: %q is %d, %v; want %d, %v", seed, key, it.Flags, has, flags, had)
				}
				if index++; r.IntN(3) >= puts {
					m.tree.Delete([]byte(key))
					delete(m.want, key)
				} else if m.want[key] = index; m.tree.Put(Item{Key: []byte(key), Flags: index, Modify: index}) != had {
					t.Fatalf("seed %d: put misreports whether %q existed", seed, key)
				}
			}
			if r.IntN(4) == 0 {
				trees = []*mirrored{m, m.fork()}
			}
			prefix := word((r.IntN(60) + 5) / 6)
			m.tree.DeletePrefix([]byte(prefix))
			maps.DeleteFunc(m.want, func(k string, _ uint64) bool { return strings.HasPrefix(k, prefix) })
			for _, m := range trees {
				depth, _ := shape(t, m.tree.root, nil, nil)
				deepest = max(deepest, depth)
				m.compare(t, word(r.IntN(4)))
			}
		}
	}
	if deepest < 3 {
		t.Errorf("no tree had more than %d levels", deepest)
	}
}

// TestTreeShrinks checks that the few keys left after many deletions do not occupy one node each. It fails without
// merge.
func TestTreeShrinks(t *testing.T) {
	t.Parallel()
	const keys, every = 20_000, 50
	var tr Tree
	for i := range keys {
		tr.Put(Item{Key: fmt.Appendf(nil, "%06d", i)})
	}
	for _, i := range rand.New(rand.NewPCG(1, 0)).Perm(keys) {
		if i%every != 0 {
			tr.Delete(fmt.Appendf(nil, "%06d", i))
		}
	}
	if _, nodes := shape(t, tr.root, nil, nil); nodes > keys/every/4 {
		t.Errorf("%d keys have %d nodes", keys/every, nodes)
	}
}

// TestTreeKeepsNoOldValue checks that overwritten values are garbage collected. It fails if a bound aliases an item's
// key.
func TestTreeKeepsNoOldValue(t *testing.T) {
	var tr Tree
	var old []weak.Pointer[byte]
	for i := range 10 * fanout {
		tr.Put(Item{Key: fmt.Append(nil, i), Value: make([]byte, 100)})
	}
	for i := range 10 * fanout {
		it, _ := tr.Get(fmt.Append(nil, i))
		old = append(old, weak.Make(&it.Value[0]))
		tr.Freeze()
		tr.Put(Item{Key: fmt.Append(nil, i)})
	}
	runtime.GC()
	if i := slices.IndexFunc(old, func(p weak.Pointer[byte]) bool { return p.Value() != nil }); i >= 0 {
		t.Errorf("the old value of key %d is in memory", i)
	}
	runtime.KeepAlive(tr)
}

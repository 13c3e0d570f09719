// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltfile

import (
	"bytes"
	"errors"
	"sort"
)

// maxDepth is deeper than any real B+tree. It ends a cycle of pages.
const maxDepth = 64

// SkipRest stops a walk without an error when a Visitor returns it.
var SkipRest = errors.New("skip the remaining keys") //nolint:staticcheck // named like fs.SkipAll

// A Visitor receives keys in ascending order. It may keep its arguments.
type Visitor func(key, value []byte) error

// walk is a traversal of the keys in [from, to]. A nil bound is open.
type walk struct {
	*snapshot
	from, to []byte
	// buckets is true for the root, all of whose values are buckets. No other value is one.
	buckets bool
	// siblings also checks the pages next to the range, with which bbolt merges pages after a deletion.
	siblings bool
	visit    Visitor
}

// bucket walks the bucket that a value of the root describes.
func (w walk) bucket(value []byte) error {
	if len(value) < bucketHeaderLen {
		return w.corrupt("a bucket has an invalid header")
	}
	var err error
	root, inline := native.Uint64(value), node(value[bucketHeaderLen:])
	switch size := int64(len(inline)); {
	case root != 0 && size == 0:
		err = w.page(root, nil, nil, 0)
	case root != 0 || size < pageHeaderLen || !inline.leaf() || inline.tableEnd() > size || inline.size() != size || !inline.sorted(nil, nil):
		return w.corrupt("a bucket has an invalid inline page")
	default:
		err = w.leaf(inline)
	}
	if errors.Is(err, SkipRest) {
		return nil
	}
	return err
}

// page walks the subtree whose keys must lie in [low, high).
func (w walk) page(id uint64, low, high []byte, depth int) error {
	if depth > maxDepth {
		return w.corrupt("page %d is part of a cycle", id)
	}
	n, err := w.node(id, low, high)
	if err != nil {
		return err
	}
	if n.leaf() {
		return w.leaf(n)
	}
	childFor := func(key []byte) int {
		return max(0, sort.Search(n.count(), func(i int) bool { return bytes.Compare(n.key(i), key) > 0 })-1)
	}
	first, last := childFor(w.from), n.count()-1
	if w.to != nil {
		last = childFor(w.to)
	}
	for i := max(first-1, 0); i <= min(last+1, n.count()-1); i++ {
		next := high
		if i+1 < n.count() {
			next = n.key(i + 1)
		}
		if first <= i && i <= last {
			err = w.page(n.child(i), n.key(i), next, depth+1)
		} else if w.siblings {
			_, err = w.node(n.child(i), n.key(i), next)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (w walk) leaf(n node) error {
	for i := range n.count() {
		key := n.key(i)
		if n.isBucket(i) != w.buckets {
			return w.corrupt("the key %q has invalid flags", key)
		}
		if bytes.Compare(key, w.from) < 0 || w.to != nil && bytes.Compare(key, w.to) > 0 {
			continue
		}
		if err := w.visit(key, n.value(i)); err != nil {
			return err
		}
	}
	return nil
}

// buckets returns the descriptions of all buckets by name.
func (s *snapshot) buckets() (map[string][]byte, error) {
	all := map[string][]byte{}
	return all, walk{snapshot: s, buckets: true, visit: collect(all)}.page(s.meta.root, nil, nil, 0)
}

// content returns all keys and values of a bucket.
func (s *snapshot) content(bucket []byte) (map[string][]byte, error) {
	all := map[string][]byte{}
	return all, walk{snapshot: s, visit: collect(all)}.bucket(bucket)
}

func collect(into map[string][]byte) Visitor {
	return func(key, value []byte) error {
		into[string(key)] = value
		return nil
	}
}

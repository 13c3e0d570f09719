// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
)

// All replicas must compact alike, so these numbers and the order of mergeCandidates belong to the format level.
const (
	maxSummaries = 8192
	// minMerged is the least number of summaries that are merged into one. Fewer than that for each first byte are less than
	// half of maxSummaries, so a compaction always reaches its goal without a summary of the empty prefix.
	minMerged = 16
)

// summaries stand for evicted tombstones. Each is a prefix, with an index after which no evicted deletion happened under it.
//
// An evicted tombstone becomes a summary with its own key and index, which changes the index of no query. Only a compaction
// loses precision, and only under prefixes where many keys were deleted.
type summaries struct {
	tree btree.Tree
	n    int
}

// add records a deletion under a prefix. The summary of a staged revert can be newer than a tombstone that is evicted later.
func (s *summaries) add(prefix []byte, index uint64) {
	old, _ := s.tree.Get(prefix)
	replaced := s.tree.Put(btree.Item{Key: prefix, Modify: max(index, old.Modify)})
	if !replaced {
		s.n++
	}
}

func (s *summaries) lastUnder(prefix string) uint64 {
	last, _ := s.tree.NewestUnder([]byte(prefix))
	return last
}

func (s *summaries) lastCovering(key string) uint64 { return newestPrefixOf(&s.tree, key) }

// compact halves the number of summaries if it exceeds the limit. keys are the keys that exist.
func (s *summaries) compact(keys *btree.Tree) {
	if s.n <= maxSummaries {
		return
	}
	for _, prefix := range s.mergeCandidates(keys) {
		s.merge(prefix)
		if s.n <= maxSummaries/2 {
			return
		}
	}
}

// mergeCandidates returns the prefixes that minMerged summaries share, in the order of the precision that their merge loses:
//
//  1. those without keys that contain no other candidate
//  2. the others without keys; their merge still cannot move the index of a list that has keys
//  3. those with keys
//
// Within each group, longer prefixes come first.
func (s *summaries) mergeCandidates(keys *btree.Tree) [][]byte {
	names := make([][]byte, 0, s.n)
	for it := range s.tree.Under(nil) {
		names = append(names, it.Key)
	}
	var shared [][]byte
	for i, last := range names[minMerged-1:] {
		if prefix := commonPrefix(names[i], last); len(prefix) > 0 {
			shared = append(shared, prefix)
		}
	}
	slices.SortFunc(shared, bytes.Compare)
	shared = slices.CompactFunc(shared, bytes.Equal)
	var inner, outer, occupied [][]byte
	for i, prefix := range shared {
		_, hasKeys := keys.Walk(prefix).Next()
		switch {
		case hasKeys:
			occupied = append(occupied, prefix)
		case i+1 < len(shared) && bytes.HasPrefix(shared[i+1], prefix):
			outer = append(outer, prefix)
		default:
			inner = append(inner, prefix)
		}
	}
	return slices.Concat(longestFirst(inner), longestFirst(outer), longestFirst(occupied))
}

func longestFirst(prefixes [][]byte) [][]byte {
	slices.SortStableFunc(prefixes, func(a, b []byte) int { return cmp.Compare(len(b), len(a)) })
	return prefixes
}

// merge replaces the summaries under a prefix with one, unless earlier merges have left too few.
func (s *summaries) merge(prefix []byte) {
	var n int
	var newest uint64
	for it := range s.tree.Under(prefix) {
		n++
		newest = max(newest, it.Modify)
	}
	if n < minMerged {
		return
	}
	s.tree.DeletePrefix(prefix)
	s.n -= n
	s.add(prefix, newest)
}

func commonPrefix(a, b []byte) []byte {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return a[:n]
}

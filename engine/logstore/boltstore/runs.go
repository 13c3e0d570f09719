// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package boltstore

import (
	"encoding/binary"
	"slices"
	"sort"
)

// A run is a sequence of entries with consecutive indexes and one term.
type run struct{ first, last, term uint64 }

// runs lists the entries that the log must hold, in ascending order. It distinguishes a lost entry from a gap, and a
// stale page from a current one.
type runs []run

// encode returns the summary for the manifest: the number of runs, then first, last-first and term of each, as varints.
func (rs runs) encode() []byte {
	b := binary.AppendUvarint(nil, uint64(len(rs)))
	for _, r := range rs {
		b = binary.AppendUvarint(binary.AppendUvarint(binary.AppendUvarint(b, r.first), r.last-r.first), r.term)
	}
	return b
}

// decodeRuns decodes a summary whose checksum was verified.
func decodeRuns(b []byte) runs {
	next := func() uint64 {
		v, n := binary.Uvarint(b)
		if n <= 0 {
			n = len(b)
		}
		b = b[n:]
		return v
	}
	rs := make(runs, 0, min(next(), uint64(len(b))))
	for len(b) > 0 {
		first := next()
		rs = append(rs, run{first, first + next(), next()})
	}
	return rs
}

// seek returns the lowest index at or above from, and its term.
func (rs runs) seek(from uint64) (index, term uint64, found bool) {
	i := sort.Search(len(rs), func(i int) bool { return rs[i].last >= from })
	if i == len(rs) {
		return 0, 0, false
	}
	return max(from, rs[i].first), rs[i].term, true
}

// bounds returns the first and last index, or zeros.
func (rs runs) bounds() (first, last uint64) {
	if len(rs) == 0 {
		return 0, 0
	}
	return rs[0].first, rs[len(rs)-1].last
}

// without returns the runs without the indexes first to last.
func (rs runs) without(first, last uint64) runs {
	var out runs
	for _, r := range rs {
		if r.first < first {
			out = append(out, run{r.first, min(r.last, first-1), r.term})
		}
		if r.last > last {
			out = append(out, run{max(r.first, last+1), r.last, r.term})
		}
	}
	return out
}

// with adds or replaces one entry. It may change rs.
func (rs runs) with(index, term uint64) runs {
	at := len(rs)
	if at > 0 && index <= rs[at-1].last {
		rs = rs.without(index, index)
		at = sort.Search(len(rs), func(i int) bool { return rs[i].first > index })
	}
	if at > 0 && rs[at-1].last+1 == index && rs[at-1].term == term {
		rs[at-1].last = index
		return rs
	}
	return slices.Insert(rs, at, run{index, index, term})
}

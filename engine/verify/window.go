// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package verify

import (
	"encoding/binary"

	"github.com/cespare/xxhash/v2"
	"github.com/hashicorp/raft"
)

// entrySum returns the checksum of an entry. It omits AppendedAt, which is only informational.
//
// For a configuration at index 1 it omits the contents too. Servers that bootstrap a cluster together each write their
// own copy, possibly with the servers in a different order.
func entrySum(l *raft.Log) uint64 {
	data, ext := l.Data, l.Extensions
	if l.Index == 1 && l.Type == raft.LogConfiguration {
		data, ext = nil, nil
	}
	// The length of data marks the boundary between data and extensions.
	var head [25]byte
	le := binary.LittleEndian
	le.PutUint64(head[0:], l.Index)
	le.PutUint64(head[8:], l.Term)
	le.PutUint64(head[16:], uint64(len(data)))
	head[24] = byte(l.Type)
	var d xxhash.Digest
	d.Reset()
	_, _ = d.Write(head[:]) // none of these can fail
	_, _ = d.Write(data)
	_, _ = d.Write(ext)
	return d.Sum64()
}

const (
	// windowSize is the number of recent entries whose prefix sums are kept, so that a truncation or a leader's range
	// can start at any of them. They take 512 KiB.
	windowSize = 1 << 16
	// windowMarks is the number of older prefix sums that are kept, for the last checkpoints.
	windowMarks = 8
)

// A window holds prefix sums of the written entries. It can compute the sum of any range whose ends are among the
// recent entries or the marks. The zero value is empty, and the window restarts whenever an index does not follow the
// previous one.
type window struct {
	// next is the index of the next entry, or 0 if the window is empty.
	next uint64
	// For low ≤ i ≤ next, ring[i%windowSize] is the sum of all entries before i, counted from an arbitrary start.
	low  uint64
	ring []uint64
	// marks are the positions at which ranges may start, oldest first: the start of the window, and the checkpoints.
	// Invariant: there is at least one mark unless the window is empty, and no mark is above next.
	marks []mark
}

type mark struct{ index, before uint64 }

// seek makes i the next index. It restarts the window if i does not follow the previous entry.
func (w *window) seek(i uint64) {
	if w.next == i && i != 0 {
		return
	}
	if w.ring == nil {
		w.ring = make([]uint64, windowSize)
	}
	w.low = i
	w.set(i, 0)
	w.marks = append(w.marks[:0], mark{index: i})
}

func (w *window) set(i, before uint64) {
	w.next = i
	w.ring[i%windowSize] = before
	if i-w.low >= windowSize {
		w.low = i - windowSize + 1
	}
}

// add adds the sum of the entry at index next.
func (w *window) add(sum uint64) {
	w.set(w.next+1, w.ring[w.next%windowSize]+sum)
}

// mark adds a mark at index next.
func (w *window) mark() {
	if w.begin() == w.next {
		return
	}
	if len(w.marks) == windowMarks {
		w.marks = append(w.marks[:0], w.marks[1:]...)
	}
	w.marks = append(w.marks, mark{w.next, w.ring[w.next%windowSize]})
}

// begin returns the index of the newest mark, or 0 if the window is empty.
func (w *window) begin() uint64 {
	if len(w.marks) == 0 {
		return 0
	}
	return w.marks[len(w.marks)-1].index
}

// before returns the sum of all entries before i, if it is known.
func (w *window) before(i uint64) (uint64, bool) {
	if w.next == 0 || i > w.next {
		return 0, false
	}
	if i >= w.low {
		return w.ring[i%windowSize], true
	}
	for _, m := range w.marks {
		if m.index == i {
			return m.before, true
		}
	}
	return 0, false
}

// sum returns the sum of the entries start ≤ i < end, if it is known.
func (w *window) sum(start, end uint64) (uint64, bool) {
	a, ok := w.before(start)
	b, ok2 := w.before(end)
	return b - a, ok && ok2 && start <= end
}

// cut removes the entries from index i on.
func (w *window) cut(i uint64) {
	if w.next == 0 || i >= w.next {
		return
	}
	v, ok := w.before(i)
	if !ok {
		w.forget()
		return
	}
	keep := len(w.marks)
	for keep > 0 && w.marks[keep-1].index >= i {
		keep--
	}
	w.marks = w.marks[:keep]
	w.low = min(w.low, i)
	w.set(i, v)
	if keep == 0 {
		w.marks = append(w.marks, mark{i, v})
	}
}

// forget empties the window.
func (w *window) forget() {
	w.next, w.low, w.marks = 0, 0, w.marks[:0]
}

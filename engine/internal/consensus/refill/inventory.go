// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package refill

import (
	"errors"
	"sort"

	"github.com/hashicorp/raft"
)

// A Log is a raft log of which any entry may be unreadable.
type Log interface {
	FirstIndex() (uint64, error)
	LastIndex() (uint64, error)
	GetLog(index uint64, log *raft.Log) error
}

// A run is a sequence of intact entries with consecutive indexes and one term.
type run struct {
	First uint64 `json:"first"`
	Last  uint64 `json:"last"`
	Term  uint64 `json:"term"`
	Bytes int64  `json:"bytes"`
}

// A history maps a term to an index up to which a log equals that of the term's leader. By raft's log matching property,
// each entry proves that for its own term and index.
type history map[uint64]uint64

// add records a fact, and reports whether it is new.
func (h history) add(term, index uint64) bool {
	if index <= h[term] {
		return false
	}
	h[term] = index
	return true
}

// shared returns the index up to which two logs are provably equal.
func (h history) shared(other history) (index uint64) {
	for term, own := range h {
		index = max(index, min(own, other[term]))
	}
	return index
}

// An inventory is what one server can supply.
type inventory struct {
	Runs      []run               `json:"runs"` // ascending
	History   history             `json:"history"`
	Snapshots []raft.SnapshotMeta `json:"snapshots"` // the newest first
	Policy    Policy              `json:"policy"`
}

// A Policy is a server's view of the setting storage.auto_repair.
type Policy struct {
	Disabled bool `json:"disabled,omitempty"`
	// Leads means that the server is the leader, so that its view is current.
	Leads bool `json:"leads,omitempty"`
}

// seek returns the first run that ends at or after an index.
func (v *inventory) seek(index uint64) (run, bool) {
	i := sort.Search(len(v.Runs), func(i int) bool { return v.Runs[i].Last >= index })
	if i == len(v.Runs) {
		return run{}, false
	}
	return v.Runs[i], true
}

var errChanged = errors.New("the log changed while it was read")

// entryOverhead is about how many bytes a backend adds to an entry.
const entryOverhead = 128

// takeInventory reads a log from an index on. It passes the result of each read to visit, whose error stops it.
func takeInventory(log Log, snapshots Snapshots, from uint64, visit func(error) error) (*inventory, error) {
	snapshotIndex, snapshotTerm := snapshots.Newest()
	first, err := log.FirstIndex()
	if err != nil {
		return nil, err
	}
	last, err := log.LastIndex()
	if err != nil {
		return nil, err
	}
	v := &inventory{History: history{}, Snapshots: snapshots.Intact()}
	if last == 0 || first == snapshotIndex+1 { // a log that starts earlier may be one that the snapshot was about to replace
		v.History.add(snapshotTerm, snapshotIndex)
	}
	for index := max(first, from, 1); index <= last; index++ {
		var e raft.Log
		unreadable := log.GetLog(index, &e)
		if err := visit(unreadable); err != nil {
			return nil, err
		}
		if unreadable == nil {
			v.add(&e)
		}
	}
	// If a leader has replaced a suffix meanwhile, the runs are of two different logs.
	for _, r := range v.Runs {
		var e raft.Log
		if log.GetLog(r.Last, &e) != nil || e.Term != r.Term {
			return nil, errChanged
		}
	}
	return v, nil
}

func (v *inventory) add(e *raft.Log) {
	if n := len(v.Runs); n == 0 || v.Runs[n-1].Last+1 != e.Index || v.Runs[n-1].Term != e.Term {
		v.Runs = append(v.Runs, run{First: e.Index, Term: e.Term})
	}
	r := &v.Runs[len(v.Runs)-1]
	r.Last = e.Index
	r.Bytes += sizeOf(e)
	v.History.add(e.Term, e.Index)
}

func sizeOf(e *raft.Log) int64 { return int64(len(e.Data) + len(e.Extensions) + entryOverhead) }

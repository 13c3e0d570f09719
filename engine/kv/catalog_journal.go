// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"
)

// maxRecent limits the changes in a journal. When it is reached, the oldest droppedAtOnce are dropped. That is a small part, so
// that the journal's memory stays level.
const (
	maxRecent     = 1 << 15
	droppedAtOnce = maxRecent / 8
)

// journals numbers the journals of the process.
var journals atomic.Uint64

// A journal lists the rows of the catalog that the latest entries have touched, so that readers can update what they have
// built from another state. Successive states share one, until a snapshot or a backup replaces the catalog. Like the rest of
// catalogIndex, it is only in memory.
type journal struct {
	id uint64
	mu struct {
		sync.Mutex
		changes []rowChange // oldest first; only appended to, so readers use parts of it without the lock
		dropped int64       // the number of changes before those
		floor   uint64      // the catalog index of the last of them
	}
}

// A rowChange records that a row was written or deleted. If the row's ref has changed, there is one for each value.
type rowChange struct {
	index uint64 // of the catalog
	table tableID
	name  string
	ref   string // as in catalogRow: a node's ID, a service's name, or the ID of a check's service
}

func (r rowChange) node() string {
	node, _, _ := strings.Cut(r.name, "\x00")
	return node
}

// recordRow records the change of a row from old to next, either of which may be nil.
func (x *catalogIndex) recordRow(index uint64, of rowRef, old, next *row) {
	var last rowChange
	for _, r := range [...]*row{old, next} {
		if r == nil {
			continue
		}
		if ref := rowOf(of.table, r).ref; last.name == "" || last.ref != string(ref) {
			last = rowChange{index, of.table, string(of.name), string(ref)}
			x.record(last)
		}
	}
}

func (x *catalogIndex) record(change rowChange) {
	if x.journal == nil {
		x.journal = &journal{id: journals.Add(1)}
	}
	x.recorded++
	j := x.journal
	j.mu.Lock()
	defer j.mu.Unlock()
	if len(j.mu.changes) == maxRecent {
		j.mu.floor = j.mu.changes[droppedAtOnce-1].index
		j.mu.dropped += droppedAtOnce
		j.mu.changes = append(make([]rowChange, 0, maxRecent), j.mu.changes[droppedAtOnce:]...)
	}
	j.mu.changes = append(j.mu.changes, change)
}

// read returns the fields of the same names. The journal may be nil.
func (j *journal) read() (changes []rowChange, dropped int64, floor uint64) {
	if j == nil {
		return nil, 0, 0
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.mu.changes, j.mu.dropped, j.mu.floor
}

// A Position identifies a state of the catalog within one process, and does not retain it. The changes since the zero Position
// are never known.
type Position struct {
	journal  uint64
	recorded int64
}

// Position returns the position of the catalog.
func (c Catalog) Position() Position {
	x := &c.v.catalog
	if x.journal == nil {
		return Position{}
	}
	return Position{x.journal.id, x.recorded}
}

// touchedSince returns the changes between the catalog and a position, which may also be a later one.
func (c Catalog) touchedSince(p Position) (_ []rowChange, ok bool) {
	x := &c.v.catalog
	changes, dropped, _ := x.journal.read()
	first := min(p.recorded, x.recorded) - dropped
	end := max(p.recorded, x.recorded) - dropped
	if x.journal == nil || x.journal.id != p.journal || first < 0 {
		return nil, false
	}
	return changes[first:end], true
}

// NodesChangedSince returns the names, in lower case, of the nodes whose row or serfHealth check was written or deleted
// after an index of QueryCatalog. A name may occur repeatedly. ok is false if the changes are no longer known, because
// thousands have followed or the state was replaced.
func (c Catalog) NodesChangedSince(index uint64) (names []string, ok bool) {
	x := &c.v.catalog
	changes, dropped, floor := x.journal.read()
	if index < max(x.recentFloor, floor) || x.recorded < dropped {
		return nil, false
	}
	changes = changes[:x.recorded-dropped]
	for _, change := range changes[sort.Search(len(changes), func(i int) bool { return changes[i].index > index }):] {
		node, id, _ := strings.Cut(change.name, "\x00")
		if change.table == tableNodes || (change.table == tableChecks && strings.EqualFold(id, serfHealth)) {
			names = append(names, node)
		}
	}
	return names, true
}

// NamesChangedSince returns the arguments, in lower case, for which Instances and NodeRow may have had another result at a
// position. ok is as for NodesChangedSince.
func (c Catalog) NamesChangedSince(p Position) (services, nodes []string, ok bool) {
	changes, ok := c.touchedSince(p)
	for _, change := range changes {
		switch change.table {
		case tableServices:
			services = append(services, change.ref)
		case tableNodes:
			nodes = append(nodes, change.name, change.ref)
		}
	}
	for _, name := range c.affected(QueryService, changes) {
		if r := c.v.tables[tableServices].get([]byte(name)); r != nil {
			services = append(services, string(rowOf(tableServices, r).ref))
		}
	}
	return distinct(services), distinct(nodes), ok
}

// distinct sorts names, and removes repetitions.
func distinct(names []string) []string {
	slices.Sort(names)
	return slices.Compact(names)
}

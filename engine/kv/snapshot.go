// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bufio"
	"encoding/binary"
	"hash/crc32"
	"io"
	"maps"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// A snapshot is a header followed by records:
//
//	0            8         9
//	┌────────────┬─────────┬────────┬────────┬─────┬─────┐
//	│ "HFKVSNAP" │ version │ record │ record │  …  │ end │
//	└────────────┴─────────┴────────┴────────┴─────┴─────┘
//
//	record ┌────────┬──────┬──────┬────────────────┐
//	       │ length │ kind │ body │ CRC32C, little │
//	       │ uv     │ 1    │      │ 4              │
//	       └────────┴──────┴──────┴────────────────┘
//	                 └ length ───┘
//
// A record's CRC32C covers the kinds and bodies of all records up to and including itself. It therefore detects lost,
// repeated and reordered records as well as corrupt ones. The end record detects a truncated file.
//
//	kind 1 state    uv index │ uv changed │ uv tombstone floor │ uv settings index   first, once
//	     2 setting  str name │ str value                                             in order of name
//	     3 origin   8 origin │ uv floor │ uv next │ uv heard │ result of each seq    in order of origin
//	                result: 1 state, and unless empty: uv index │ 1 code │ str message
//	     4 key      as in an answer: str key │ str value │ uv flags │ uv lock │ uv create │ uv modify   in order
//	     5 stone    str key │ uv index                                               in order of key
//	     6 end      uv number of records before it                                   last, once
//	     7 level    uv level │ from level 9 on: uv founded                           second, once; since version 2
//	                from level 12 on: uv index │ uv catalog index, of the last change of permissions
//	     8 load     str name │ uv index of its newest command │ 4 sum, little        once, if a load is in progress
//	     9 loaded   as a key, with create and modify 0                               in order, after their load
//	    10 table    1 table │ uv index of its last change                            per table that ever had a row
//	    11 row      1 table │ str name │ str value │ uv create │ uv modify           in order, after their table
//	    12 of load  as a row                                                         in order, after their load
//	    13 summary  str prefix │ uv index                                            in order, after the stones; from level 12
//	    14 history  a part of the history (package undo)                             in order, while it is enabled; from level 14
//	    15 stage    see stage.go                                                     once, if a revert is staged; from level 16
//	    16 staged   an edit (revert.go)                                              in order, after their stage
//
// From level 6 on, replicas that applied the same entries write the same bytes. A partition at the first level never
// has a load, and writes version 1, which every release can read.
const (
	snapshotMagic   = "HFKVSNAP"
	snapshotVersion = 2

	// maxRecord limits how much a corrupt length can make Restore allocate. The largest record is a full dedup window.
	maxRecord = 64 << 20
)

type recordKind byte

const (
	recordState   recordKind = 1
	recordSetting recordKind = 2
	recordOrigin  recordKind = 3
	recordKey     recordKind = 4
	recordStone   recordKind = 5
	recordEnd     recordKind = 6
	recordLevel   recordKind = 7
	recordLoad    recordKind = 8
	recordLoaded  recordKind = 9
	recordTable   recordKind = 10
	recordRow     recordKind = 11
	recordLoadRow recordKind = 12
	recordSummary recordKind = 13
	recordHistory recordKind = 14
	recordStage   recordKind = 15
	recordStaged  recordKind = 16
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// A Snapshot is the immutable state at one index. It can be written while the state machine applies later entries.
type Snapshot struct {
	state *state
	dedup dedup
}

// Snapshot captures the current state. It must not be called concurrently with Apply.
func (m *StateMachine) Snapshot() *Snapshot {
	return &Snapshot{state: m.state.Load(), dedup: m.dedup.clone()}
}

// Index is the partition's index that the snapshot holds.
func (s *Snapshot) Index() uint64 { return s.state.index }

// WriteTo writes the snapshot; it implements io.WriterTo. Nothing is durable
// before the caller syncs w.
func (s *Snapshot) WriteTo(w io.Writer) (int64, error) {
	sw := snapshotWriter{w: bufio.NewWriterSize(w, 256<<10)}
	sw.write([]byte(snapshotMagic))
	sw.write([]byte{s.version()})
	s.writeRecords(&sw)
	if sw.err == nil {
		sw.err = sw.w.Flush()
	}
	return sw.n, sw.err
}

// version returns the oldest format version that can represent the state.
func (s *Snapshot) version() byte {
	if s.state.Level() > formatlevel.V1 || s.state.load != nil {
		return snapshotVersion
	}
	return 1
}

func (s *Snapshot) writeRecords(sw *snapshotWriter) {
	v := s.state
	b := binary.AppendUvarint(nil, v.index)
	b = binary.AppendUvarint(b, v.changed)
	b = binary.AppendUvarint(b, v.stone.floor)
	b = binary.AppendUvarint(b, v.settings.Index)
	sw.record(recordState, b)
	if s.version() > 1 {
		b = binary.AppendUvarint(b[:0], v.Level())
		if v.Level() >= formatlevel.V9 {
			b = binary.AppendUvarint(b, v.settings.Founded)
		}
		if v.Level() >= watchLevel {
			b = binary.AppendUvarint(b, v.permissions.keys)
			b = binary.AppendUvarint(b, v.permissions.catalog)
		}
		sw.record(recordLevel, b)
	}
	for _, name := range slices.Sorted(maps.Keys(v.settings.Set)) {
		sw.record(recordSetting, wire.AppendString(wire.AppendString(b[:0], name), v.settings.Set[name]))
	}
	for _, id := range slices.Sorted(maps.Keys(s.dedup.origins)) {
		b = s.dedup.origins[id].append(binary.LittleEndian.AppendUint64(b[:0], id))
		sw.record(recordOrigin, b)
	}
	sw.items(recordKey, v)
	sw.deletions(recordStone, &v.stone.stones)
	sw.deletions(recordSummary, &v.stone.evicted.tree)
	for i := range v.tables {
		if t := &v.tables[i]; t.changed > 0 {
			sw.record(recordTable, binary.AppendUvarint(append(b[:0], byte(i)), t.changed))
			b = t.write(sw, recordRow, tableID(i), b)
		}
	}
	if v.history != nil {
		v.history.Encode(func(part []byte) bool {
			sw.record(recordHistory, part)
			return sw.err == nil
		})
	}
	if v.stage != nil {
		v.stage.write(sw)
	}
	if v.load != nil {
		v.load.write(sw, b)
	}
	sw.record(recordEnd, binary.AppendUvarint(b[:0], sw.records))
}

func (o *origin) append(b []byte) []byte {
	b = binary.AppendUvarint(b, o.floor)
	b = binary.AppendUvarint(b, o.next)
	b = binary.AppendUvarint(b, o.lastActive)
	for seq := o.floor; seq < o.next; seq++ {
		s := o.at(seq)
		b = append(b, byte(s.state))
		if s.state != slotEmpty {
			b = binary.AppendUvarint(b, s.index)
			b = append(b, byte(s.code))
			b = wire.AppendString(b, o.messages[seq])
		}
	}
	return b
}

// snapshotWriter frames records. After the first error it writes nothing.
type snapshotWriter struct {
	w       *bufio.Writer
	n       int64
	records uint64
	crc     uint32
	head    [binary.MaxVarintLen64 + 1]byte
	err     error
	// visit, if set, receives the records instead of w.
	visit func(kind recordKind, body []byte) error
}

func (sw *snapshotWriter) record(kind recordKind, body []byte) {
	if sw.visit != nil {
		if sw.err == nil {
			sw.err = sw.visit(kind, body)
		}
		return
	}
	head := append(binary.AppendUvarint(sw.head[:0], uint64(1+len(body))), byte(kind))
	sw.crc = crc32.Update(sw.crc, castagnoli, head[len(head)-1:])
	sw.crc = crc32.Update(sw.crc, castagnoli, body)
	sw.write(head)
	sw.write(body)
	sw.write(binary.LittleEndian.AppendUint32(sw.head[:0], sw.crc))
	sw.records++
}

// items writes a record for each key.
func (sw *snapshotWriter) items(kind recordKind, v *state) {
	var b []byte
	for it := range v.tree.Under(nil) {
		b = v.withIndexes(it).Append(b[:0])
		if sw.record(kind, b); sw.err != nil {
			return
		}
	}
}

// deletions writes a record for each tombstone or summary.
func (sw *snapshotWriter) deletions(kind recordKind, tree *btree.Tree) {
	var b []byte
	for it := range tree.Under(nil) {
		b = binary.AppendUvarint(wire.AppendString(b[:0], it.Key), it.Modify)
		sw.record(kind, b)
		if sw.err != nil {
			return
		}
	}
}

func (sw *snapshotWriter) write(b []byte) {
	if sw.err != nil {
		return
	}
	n, err := sw.w.Write(b)
	sw.n += int64(n)
	sw.err = err
}

// clone copies the window of every origin, so that Apply can continue while a snapshot is written.
func (d *dedup) clone() dedup {
	c := dedup{origins: make(map[uint64]*origin, len(d.origins))}
	for id, o := range d.origins {
		n := *o
		n.ring = slices.Clone(o.ring)
		n.messages = maps.Clone(o.messages)
		c.origins[id] = &n
	}
	return c
}

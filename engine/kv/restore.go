// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/btree"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/undo"
	"github.com/holdfastdb/terraform-provider-holdfast/engine/kv/internal/wire"
	"github.com/holdfastdb/terraform-provider-holdfast/internal/shared/formatlevel"
)

// Restore replaces the whole state with a snapshot, and clears the error of a stopped state machine. If the snapshot
// cannot be read completely, nothing changes, and the error wraps ErrCorrupt, ErrVersion or the reader's error.
func (m *StateMachine) Restore(r io.Reader) error {
	rs := restorer{
		r:        bufio.NewReaderSize(r, 256<<10),
		settings: make(map[string]string), dedup: newDedup(),
	}
	if err := rs.run(); err != nil {
		return fmt.Errorf("the snapshot cannot be restored: %w", err)
	}
	rs.state.tree.Freeze()
	for i := range rs.state.tables {
		rs.state.tables[i].commit()
	}
	rs.state.rebuildIndexes()
	rs.state.catalog = newCatalogIndex(&rs.state)
	rs.state.settings.Set = rs.settings
	rs.state.history = rs.history.Log()
	if rs.state.load != nil {
		rs.state.load.commit()
	}
	rs.state.stone.commit()
	slices.SortFunc(rs.order, compareTombstones)
	m.buried = tombstoneQueue{order: rs.order}
	m.dedup = rs.dedup
	old := m.state.Load()
	rs.state.replaced = old.replaced + old.bytes
	m.publish(&rs.state)
	m.waits.wake(&changes{all: true})
	m.fatal.Store(nil)
	return nil
}

// A restorer builds a state from the records of a snapshot.
type restorer struct {
	r       *bufio.Reader
	buf     []byte
	records uint64
	crc     uint32

	state    state
	order    []tombstone
	settings map[string]string
	dedup    dedup
	history  undo.Decoder
}

func (rs *restorer) run() error {
	var head [len(snapshotMagic) + 1]byte
	if _, err := io.ReadFull(rs.r, head[:]); err != nil {
		return cut("header", err)
	}
	if string(head[:len(snapshotMagic)]) != snapshotMagic {
		return fmt.Errorf("%w: it does not start with %q", ErrCorrupt, snapshotMagic)
	}
	if v := head[len(snapshotMagic)]; v < 1 || v > snapshotVersion {
		return fmt.Errorf("%w: snapshot version %d, but this binary supports %d", ErrVersion, v, snapshotVersion)
	}
	for {
		kind, body, err := rs.next()
		if err != nil {
			return err
		}
		if kind == recordEnd {
			return rs.end(body)
		}
		if err := rs.record(kind, wire.Reader{Rest: body}); err != nil {
			return err
		}
		rs.records++
	}
}

// next reads one record and checks it. The body is valid until the next call.
func (rs *restorer) next() (recordKind, []byte, error) {
	n, err := binary.ReadUvarint(rs.r)
	if err != nil {
		return 0, nil, cut(fmt.Sprintf("record %d", rs.records), err)
	}
	if n < 1 || n > maxRecord {
		return 0, nil, fmt.Errorf("%w: record %d declares %d bytes", ErrCorrupt, rs.records, n)
	}
	rs.buf = slices.Grow(rs.buf[:0], int(n)+4)[:n+4]
	if _, err := io.ReadFull(rs.r, rs.buf); err != nil {
		return 0, nil, cut(fmt.Sprintf("record %d", rs.records), err)
	}
	payload, sum := rs.buf[:n], binary.LittleEndian.Uint32(rs.buf[n:])
	rs.crc = crc32.Update(rs.crc, castagnoli, payload)
	if rs.crc != sum {
		return 0, nil, fmt.Errorf("%w: record %d: checksum %08x, want %08x", ErrCorrupt, rs.records, rs.crc, sum)
	}
	return recordKind(payload[0]), payload[1:], nil
}

func (rs *restorer) record(kind recordKind, r wire.Reader) error {
	if (kind == recordState) != (rs.records == 0) {
		return fmt.Errorf("%w: record %d is of kind %d", ErrCorrupt, rs.records, kind)
	}
	switch kind {
	case recordLevel:
		rs.state.level = r.Uvarint()
		if rs.state.level > LatestLevel() {
			return fmt.Errorf("%w: the cluster uses format level %d, but this binary supports %d", ErrVersion, rs.state.level, LatestLevel())
		}
		if rs.state.level >= formatlevel.V9 {
			rs.state.settings.Founded = r.Uvarint()
		}
		if rs.state.level >= watchLevel {
			rs.state.permissions = permissionIndexes{keys: r.Uvarint(), catalog: r.Uvarint()}
		}
	case recordState:
		rs.state.index = r.Uvarint()
		rs.state.changed = r.Uvarint()
		rs.state.stone.floor = r.Uvarint()
		rs.state.settings.Index = r.Uvarint()
	case recordSetting:
		name := string(r.Bytes())
		rs.settings[name] = string(r.Bytes())
	case recordOrigin:
		rs.dedup.origins[r.Uint64()] = readOrigin(&r)
	case recordKey:
		if it := btree.ReadItem(&r); !r.Failed {
			if twice := rs.state.tree.Put(it); twice {
				r.Fail()
			}
			rs.state.keys++
			rs.state.bytes += btree.ItemBytes(it.Key, it.Value)
		}
	case recordStone:
		s := tombstone{key: string(r.Bytes()), index: r.Uvarint()}
		rs.state.stone.restore(s)
		rs.order = append(rs.order, s)
	case recordSummary:
		prefix := r.Bytes()
		rs.state.stone.evicted.add(prefix, r.Uvarint())
	case recordHistory:
		rs.history.Read(&r)
	case recordStage:
		rs.state.stage = readStage(&r, &rs.state)
	case recordStaged:
		if rs.state.stage == nil {
			return fmt.Errorf("%w: record %d is a staged edit without a stage", ErrCorrupt, rs.records)
		}
		rs.state.stage.add(&rs.state, readEdit(&r))
	case recordLoad:
		rs.state.load = &load{name: string(r.Bytes()), lastActive: r.Uvarint(), sum: r.Uint32()}
	case recordLoaded:
		if rs.state.load == nil {
			return fmt.Errorf("%w: record %d is a loaded key without a load", ErrCorrupt, rs.records)
		}
		if it := btree.ReadItem(&r); !r.Failed {
			rs.state.load.add(it)
		}
	case recordTable:
		t, changed := tableID(r.Byte()), r.Uvarint()
		if t == noTable || t >= tables {
			return fmt.Errorf("%w: unknown table %d", ErrVersion, t)
		}
		rs.state.tables[t].changed = changed
	case recordRow, recordLoadRow:
		in := &rs.state.tables
		if kind == recordLoadRow {
			if rs.state.load == nil {
				return fmt.Errorf("%w: record %d is a loaded row without a load", ErrCorrupt, rs.records)
			}
			in = &rs.state.load.tables
			rs.state.load.keys++
			rs.state.load.rows++
		}
		t, name, one, err := readRow(&r)
		if err != nil {
			return err
		}
		in[t].restore(name, one)
	default:
		return fmt.Errorf("%w: record %d is of unknown kind %d", ErrVersion, rs.records, kind)
	}
	if r.Failed || len(r.Rest) != 0 {
		return fmt.Errorf("%w: record %d of kind %d is malformed", ErrCorrupt, rs.records, kind)
	}
	return nil
}

func readOrigin(r *wire.Reader) *origin {
	o := &origin{floor: r.Uvarint(), next: r.Uvarint(), lastActive: r.Uvarint()}
	if r.Failed || o.next < o.floor || o.next > maxSeq+1 || o.next-o.floor > min(dedupWindow, uint64(len(r.Rest))) {
		r.Fail()
		return o
	}
	o.grow()
	for seq := o.floor; seq < o.next; seq++ {
		state := slotState(r.Byte())
		if state == slotEmpty {
			continue
		}
		if state > slotNotOK {
			r.Fail()
			return o
		}
		res := Result{Index: r.Uvarint(), OK: state == slotOK, Code: ResultCode(r.Byte()), Message: string(r.Bytes())}
		heard := o.lastActive
		o.remember(seq, res)
		o.lastActive = heard
	}
	return o
}

// end checks that nothing is missing and nothing follows.
func (rs *restorer) end(body []byte) error {
	r := wire.Reader{Rest: body}
	if n := r.Uvarint(); r.Failed || len(r.Rest) != 0 || n != rs.records || n == 0 {
		return fmt.Errorf("%w: the end record does not match the %d records before it", ErrCorrupt, rs.records)
	}
	if _, err := rs.r.ReadByte(); err == nil {
		return fmt.Errorf("%w: unexpected data after the end record", ErrCorrupt)
	} else if !errors.Is(err, io.EOF) {
		return fmt.Errorf("reading past the end record: %w", err)
	}
	return nil
}

// cut wraps a read error. It reports an early EOF as ErrCorrupt.
func cut(what string, err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return fmt.Errorf("%w: it is truncated in %s", ErrCorrupt, what)
	}
	return fmt.Errorf("reading %s: %w", what, err)
}

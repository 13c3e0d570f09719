// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"
)

// A journal record, little endian:
//
//	0        4        8        16       24        32     33     36       40
//	┌────────┬────────┬────────┬────────┬─────────┬──────┬──────┬────────┬─────────┐
//	│ crc    │ prev   │ epoch  │ seq    │ durable │ kind │ zero │ length │ payload │
//	└────────┴────────┴────────┴────────┴─────────┴──────┴──────┴────────┴─────────┘
//
// crc is the CRC-32C of all following bytes, including the payload. It is seeded with the log's ID, so that a record of
// another log is never valid. prev is the crc of the previous record in the chain, or the seed for the first record.
// durable is the newest operation that was known to be durable in this journal when the record was written. If recovery
// cannot read that far, the journal is corrupt rather than torn.
//
// Payloads:
//
//	opAppend     count u32, then per entry: index u64, term u64, type u8,
//	             appended at i64 (ns, 0: none), len u32, data, len u32, extensions
//	opTruncate   index u64
//	opReset      –
//	opSet*       len u32, key, value
const recordHeader = 40

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// logSum returns the seed of the checksums in a log's files.
func logSum(logID string) uint32 { return crc32.Checksum([]byte(logID), castagnoli) }

// errTorn is returned for bytes that are not a record: zeros, stale data after the end of a chain, or an incomplete
// write.
var errTorn = errors.New("no record")

const entryOverhead = 8 + 8 + 1 + 8 + 4 + 4

// recordSize returns the size of o's record in bytes.
func recordSize(o *op) int {
	n := recordHeader
	switch o.kind {
	case opAppend:
		n += 4
		for _, l := range o.logs {
			n += entryOverhead + len(l.Data) + len(l.Extensions)
		}
	case opTruncate:
		n += 8
	case opSet, opSetUint64:
		n += 4 + len(o.key) + len(o.value)
	case opReset:
	}
	return n
}

// appendRecord appends o's record to dst and returns its checksum, the next
// record's prev.
func appendRecord(dst []byte, o *op, sum, prev uint32, epoch uint64, durable seq) ([]byte, uint32) {
	le := binary.LittleEndian
	at := len(dst)
	dst = le.AppendUint32(dst, 0)
	dst = le.AppendUint32(dst, prev)
	dst = le.AppendUint64(dst, epoch)
	dst = le.AppendUint64(dst, uint64(o.seq))
	dst = le.AppendUint64(dst, uint64(durable))
	dst = append(dst, byte(o.kind), 0, 0, 0)
	dst = le.AppendUint32(dst, uint32(o.size-recordHeader)) // bounded by the journal file's size
	switch o.kind {
	case opAppend:
		dst = le.AppendUint32(dst, uint32(len(o.logs)))
		for _, l := range o.logs {
			dst = appendEntry(dst, l)
		}
	case opTruncate:
		dst = le.AppendUint64(dst, o.index)
	case opSet, opSetUint64:
		dst = le.AppendUint32(dst, uint32(len(o.key)))
		dst = append(dst, o.key...)
		dst = append(dst, o.value...)
	case opReset:
	}
	crc := crc32.Update(sum, castagnoli, dst[at+4:])
	le.PutUint32(dst[at:], crc)
	return dst, crc
}

func appendEntry(dst []byte, l *raft.Log) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, l.Index)
	dst = le.AppendUint64(dst, l.Term)
	dst = append(dst, byte(l.Type))
	var at int64
	if !l.AppendedAt.IsZero() {
		at = l.AppendedAt.UnixNano()
	}
	dst = le.AppendUint64(dst, uint64(at)) // the bits, read back the same way
	dst = le.AppendUint32(dst, uint32(len(l.Data)))
	dst = append(dst, l.Data...)
	dst = le.AppendUint32(dst, uint32(len(l.Extensions)))
	return append(dst, l.Extensions...)
}

// A record is one decoded journal record.
type record struct {
	op      op
	crc     uint32
	prev    uint32
	epoch   uint64
	durable seq
}

// decodeRecord decodes the record at the start of b, or returns errTorn if there is no valid one. The result shares no
// memory with b.
func decodeRecord(b []byte, sum uint32) (record, error) {
	var r record
	if len(b) < recordHeader {
		return r, fmt.Errorf("%w: %d bytes left", errTorn, len(b))
	}
	le := binary.LittleEndian
	n := int(le.Uint32(b[36:]))
	if n > len(b)-recordHeader {
		return r, fmt.Errorf("%w: a length of %d with %d bytes left", errTorn, n, len(b)-recordHeader)
	}
	b = b[:recordHeader+n]
	r.crc = le.Uint32(b)
	if got := crc32.Update(sum, castagnoli, b[4:]); got != r.crc {
		return r, fmt.Errorf("%w: checksum %08x, computed %08x", errTorn, r.crc, got)
	}
	r.prev = le.Uint32(b[4:])
	r.epoch = le.Uint64(b[8:])
	r.op.seq = seq(le.Uint64(b[16:]))
	r.durable = seq(le.Uint64(b[24:]))
	r.op.kind = opKind(b[32])
	r.op.size = len(b)
	if err := decodePayload(&r.op, b[recordHeader:]); err != nil {
		return r, fmt.Errorf("record %d of epoch %d: %w", r.op.seq, r.epoch, err)
	}
	return r, nil
}

// errPayload is returned for a record with a valid checksum and an invalid payload. The cause is another version or a
// bug, never a torn write.
var errPayload = errors.New("cannot decode the record")

func decodePayload(o *op, b []byte) error {
	d := decoder{b: b}
	switch o.kind {
	case opAppend:
		count := int(d.u32())
		if count == 0 || count > len(b)/entryOverhead {
			return fmt.Errorf("%w: %d entries in %d bytes", errPayload, count, len(b))
		}
		o.logs = make([]*raft.Log, count)
		for i := range o.logs {
			o.logs[i] = d.entry()
			if i > 0 && o.logs[i].Index != o.logs[i-1].Index+1 {
				return fmt.Errorf("%w: entry %d follows entry %d", errPayload, o.logs[i].Index, o.logs[i-1].Index)
			}
		}
	case opTruncate:
		o.index = d.u64()
	case opReset:
	case opSet, opSetUint64:
		o.key = d.bytes(int(d.u32()))
		o.value = d.bytes(len(d.b))
		if o.kind == opSetUint64 && len(o.value) != 8 {
			return fmt.Errorf("%w: a number of %d bytes", errPayload, len(o.value))
		}
	default:
		return fmt.Errorf("%w: unknown kind %d", errPayload, o.kind)
	}
	if d.short || len(d.b) != 0 {
		return fmt.Errorf("%w: invalid length", errPayload)
	}
	return nil
}

// A decoder consumes b from the front, and sets short if it runs out of bytes.
type decoder struct {
	b     []byte
	short bool
}

func (d *decoder) take(n int) []byte {
	if n < 0 || n > len(d.b) {
		d.short, d.b = true, nil
		return make([]byte, 8)
	}
	p := d.b[:n]
	d.b = d.b[n:]
	return p
}

func (d *decoder) u32() uint32 { return binary.LittleEndian.Uint32(d.take(4)) }
func (d *decoder) u64() uint64 { return binary.LittleEndian.Uint64(d.take(8)) }

// bytes returns a copy of the next n bytes, or nil if n is 0.
func (d *decoder) bytes(n int) []byte {
	if n < 0 || n > len(d.b) {
		d.short, d.b = true, nil
		return nil
	}
	return append([]byte(nil), d.take(n)...)
}

func (d *decoder) entry() *raft.Log {
	l := &raft.Log{Index: d.u64(), Term: d.u64(), Type: raft.LogType(d.take(1)[0])}
	if at := int64(d.u64()); at != 0 { // the bits, as they were written
		l.AppendedAt = time.Unix(0, at)
	}
	l.Data = d.bytes(int(d.u32()))
	l.Extensions = d.bytes(int(d.u32()))
	return l
}

// opKind is the type of an operation. Its values are stored in journals.
type opKind uint8

const (
	// opAppend replaces the log from the index of its first entry onward, which makes replay idempotent (rule 4).
	opAppend opKind = 1
	// opTruncate removes the suffix from an index on.
	opTruncate opKind = 2
	// opReset removes everything; the next append may start anywhere.
	opReset opKind = 3
	// opSet and opSetUint64 write one value of the stable store.
	opSet       opKind = 4
	opSetUint64 opKind = 5
)

// An op is one mutation of a log. After its submission, only the bookkeeping fields change.
type op struct {
	seq   seq
	kind  opKind
	logs  []*raft.Log // opAppend: contiguous, at least one
	index uint64      // opTruncate: the first index to remove
	key   []byte      // opSet, opSetUint64
	value []byte      // opSet; opSetUint64: 8 bytes, big endian
	size  int         // bytes of its journal record, header included
	lead  seq         // opSet, opSetUint64: the first operation of the same call
	ahead bool        // submitted by StoreAhead, so it has any number of waiters

	// file and off locate its record. The side disk's writer sets them before it reports the record as durable.
	file *journalFile
	off  int64
	// spilled is set if the op stands for consecutive appends that are only in the journal. It then has no logs, the seq of
	// the last one, and their total size.
	spilled *extent
	// adoptedFrom is the epoch of its record, if an earlier process has written that.
	adoptedFrom uint64

	// done receives one value when the operation is acknowledged or abandoned. It has depth 1 and is never closed. An
	// operation from StoreAhead may have several waiters, so each of them puts the value back.
	done  chan error
	since time.Time     // when it was submitted
	hedge time.Duration // H, the delay after which it is late
}

// firstIndex and lastIndex return the bounds of an append.
func (o *op) firstIndex() uint64 {
	if o.spilled != nil {
		return o.spilled.first
	}
	return o.logs[0].Index
}

func (o *op) lastIndex() uint64 {
	if o.spilled != nil {
		return o.spilled.last
	}
	return o.logs[len(o.logs)-1].Index
}

// opOverhead is about how many bytes of memory an operation needs besides its record.
const opOverhead = 512

// memory estimates how many bytes o occupies.
func (o *op) memory() int64 {
	if o.spilled != nil {
		return opOverhead
	}
	return int64(o.size + opOverhead)
}

// shortens reports whether o may make the log shorter.
func (o *op) shortens() bool { return o.kind == opTruncate || o.kind == opReset }

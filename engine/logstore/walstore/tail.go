// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package walstore

import (
	"encoding/binary"
	"hash/crc32"
	"math"

	"github.com/hashicorp/raft-wal/types"
)

// sectorLen is the unit that a disk writes atomically.
const sectorLen = 512

// tailScan is the verdict on the segment that wal-meta.db lists as not sealed.
type tailScan struct {
	*survey
	// lastIndex is the last entry that the segment is known to have held, or 0.
	lastIndex uint64
	// damage is set if entries that the log needs were written completely and are unreadable.
	damage error
	// torn is set if the remains of a batch follow the last sound one.
	torn bool
	// truncated is set if the damage is a shortened file, which may have lost entries after lastIndex.
	truncated bool
}

// scanTail verifies the tail segment. durable is what is known to have been synced in it.
//
// Each batch is synced before the next one starts, so only the last one can be torn. A torn write leaves each sector
// either complete or as it was, which is zeros. A last batch without such a sector is therefore corrupt, as is one
// that is known to have been synced. Any other bad last batch is torn as far as the file can show.
//
// A crash does not shorten a file whose length was durable. If the file is shorter, any number of batches may be missing,
// unless unused space still follows the last one.
func scanTail(f *frames, path string, info types.SegmentInfo, durable mark) (tailScan, error) {
	s, err := f.survey(info)
	if err != nil {
		return tailScan{}, err
	}
	t := tailScan{survey: s, lastIndex: durable.last}
	if len(s.entries) > 0 {
		t.lastIndex = max(t.lastIndex, s.next()-1)
	}
	if info.MinIndex > info.BaseIndex { // a truncation of the log's start kept this entry
		t.lastIndex = max(t.lastIndex, info.MinIndex)
	}
	switch {
	case s.indexStart > 0: // nothing is appended to a sealed segment
	case s.foreign || f.complete(s.rest, t.dirty, s.next()):
		t.lastIndex = max(t.lastIndex, s.next()+uint64(max(len(s.rest.entries), 1))-1)
	default:
		// A single stray word that is not a frame header counts as damage to unused space, not as a torn batch.
		start, _ := f.written(t.rest.start, t.dirty)
		typ, value := f.header(start)
		t.torn = t.dirty-start > frameHeaderLen || value != 0 && (typ == frameEntry || typ == frameCommit)
	}
	t.damage = s.require(path, info.MinIndex, t.lastIndex)
	if t.damage == nil && s.indexStart == 0 && f.bad.after(s.end) {
		t.damage = corrupt(path, "entries from %d on may be missing: %w", s.next(), f.bad.cause)
	}
	if t.damage == nil && f.size < durable.length && t.endUnknown(f.size) {
		t.truncated = true
		t.damage = corrupt(path, "it was truncated from %d to %d bytes, so entries from %d on may be missing", durable.length, f.size, s.next())
	}
	return t, f.err
}

// endUnknown reports whether nothing in a file of this size shows that its last sound batch is the last one that was written.
func (t tailScan) endUnknown(size int64) bool {
	return t.indexStart == 0 && (t.dirty > t.rest.start || size < t.rest.start+frameHeaderLen)
}

// complete reports whether every sector of a bad last batch was written. index is the log index of the batch's first
// entry.
func (f *frames) complete(b batch, dirty int64, index uint64) bool {
	end := b.end
	if !b.committed {
		// Either a frame header is damaged, or the write stopped early. If it stopped early, the data ends at a sector
		// boundary.
		first := max(b.start, fileHeaderLen)
		typ, _ := f.header(first)
		own, _ := f.varint(first + frameHeaderLen)
		if typ != frameEntry && own != index || dirty <= first+frameHeaderLen || dirty%sectorLen == 0 || !f.looksLikeCommit(dirty-frameHeaderLen) {
			return false
		}
		end = dirty
	}
	for off := b.start; off < end; off += sectorLen - off%sectorLen {
		if allZero(f.at(off, sectorLen-off%sectorLen)) {
			return false
		}
	}
	return true
}

// tornEntries returns the indexes that the torn batch held.
func (t tailScan) tornEntries() (first, last uint64) {
	if t.rest.committed && t.rest.end == t.dirty {
		return t.next(), t.next() + uint64(len(t.rest.entries)) - 1
	}
	return t.next(), math.MaxUint64
}

// sealBatch returns the batch that seals a segment with these entries.
func sealBatch(entries []location) []byte {
	b := appendFrameHeader(nil, frameIndex, uint32(4*len(entries)))
	for _, e := range entries {
		b = binary.LittleEndian.AppendUint32(b, e.offset)
	}
	b = append(b, make([]byte, padding(int64(len(b))))...)
	return appendFrameHeader(b, frameCommit, crc32.Checksum(b, castagnoli))
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package kv

import (
	"context"
	"encoding/binary"
	"maps"
	"slices"

	"github.com/cespare/xxhash/v2"
)

// Checksums returns a checksum for each non-empty table, by name, and the number of bytes covered.
// Replicas that applied the same log have the same checksums, whichever versions they ran and
// whichever snapshots they installed. It may be called from any goroutine. The only error is ctx's.
//
// Servers of different versions compare the result: for a given level, the names and what they
// cover are as frozen as the snapshot format. The checksums are not cryptographic and are derived
// from secrets, so they must not be published as they are.
func (s *Snapshot) Checksums(ctx context.Context) (sums map[string]uint64, size int64, err error) {
	h := tableHasher{tables: map[string]*xxhash.Digest{}}
	v := *s.state
	if v.Level() < strictLevel {
		// Released versions can keep different tombstones after applying the same log, so tombstones are not hashed below
		// strictLevel. Neither are request results, which those versions may also write.
		v.stone = newTombstones(0)
	} else {
		for _, id := range slices.Sorted(maps.Keys(s.dedup.origins)) {
			o := *s.dedup.origins[id]
			o.messages = nil // a later version may reword an error
			h.add(recordOrigin, o.append(binary.LittleEndian.AppendUint64(nil, id)))
		}
	}
	sw := snapshotWriter{visit: func(kind recordKind, body []byte) error {
		if kind != recordEnd {
			h.add(kind, body)
		}
		return ctx.Err()
	}}
	(&Snapshot{state: &v}).writeRecords(&sw)
	if sw.err != nil {
		return nil, 0, sw.err
	}
	sums = make(map[string]uint64, len(h.tables))
	for name, d := range h.tables {
		sums[name] = d.Sum64()
	}
	return sums, h.size, nil
}

// tableHasher adds each snapshot record to the checksum of its table.
type tableHasher struct {
	tables map[string]*xxhash.Digest
	size   int64
}

func (h *tableHasher) add(kind recordKind, body []byte) {
	name := tableOfRecord(kind, body)
	d := h.tables[name]
	if d == nil {
		d = xxhash.New()
		h.tables[name] = d
	}
	head := [9]byte{byte(kind)}
	binary.LittleEndian.PutUint64(head[1:], uint64(len(body)))
	_, _ = d.Write(head[:]) // never fails
	_, _ = d.Write(body)
	h.size += int64(len(head) + len(body))
}

// tableOfRecord returns the name of the checksum that covers a record. Operators see this name when checksums differ.
func tableOfRecord(kind recordKind, body []byte) string {
	switch kind {
	case recordKey:
		return "keys"
	case recordStone, recordSummary:
		return "tombstones"
	case recordHistory:
		return "history"
	case recordSetting:
		return "settings"
	case recordOrigin:
		return "request_results"
	case recordLoad, recordLoaded, recordLoadRow, recordStage, recordStaged:
		return "pending_restore"
	case recordTable, recordRow:
		return tableDefs[body[0]].name
	}
	return "metadata"
}

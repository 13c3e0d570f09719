// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// A run summarizes the consecutive records at the start of one file. Recovery keeps only this summary in memory, and
// reads the records again to replay them.
type run struct {
	file        *journalFile
	bytes       int64 // 0 if the file has no record
	epoch       uint64
	first, last seq
	prev, crc   uint32 // prev of the first record, and crc of the last
	other       seq    // the newest operation that is not an append
	// durable is, for each epoch, the highest durable field of any record in the file. That includes records after the
	// run, which are remains of an older chain or follow a gap. They are not replayed, but recovery must find every
	// operation that they report as durable.
	durable map[uint64]seq
}

// extend adds a record to the run, unless it does not follow the last one.
func (r *run) extend(rec *record) bool {
	if r.bytes == 0 {
		r.epoch, r.first, r.prev = rec.epoch, rec.op.seq, rec.prev
	} else if rec.epoch != r.epoch || rec.op.seq != r.last+1 || rec.prev != r.crc {
		return false
	}
	r.last, r.crc, r.bytes = rec.op.seq, rec.crc, r.bytes+int64(rec.op.size)
	if rec.op.kind != opAppend {
		r.other = rec.op.seq
	}
	r.noteDurable(rec)
	return true
}

// continuedBy reports whether the invalid record after the run appears to be its next one, rather than zeros or the remains of an
// older chain. One field of the header may be damaged.
func (r *run) continuedBy(header [recordHeader]byte) bool {
	if r.bytes == 0 {
		return header != [recordHeader]byte{}
	}
	le := binary.LittleEndian
	return le.Uint32(header[4:]) == r.crc || le.Uint64(header[8:]) == r.epoch && seq(le.Uint64(header[16:])) == r.last+1
}

func (r *run) noteDurable(rec *record) {
	if r.durable == nil {
		r.durable = map[uint64]seq{}
	}
	r.durable[rec.epoch] = max(r.durable[rec.epoch], rec.durable)
}

// readRun reads the run of one file. The run stops at the first record that is invalid or does not follow its
// predecessor in epoch, sequence number and checksum.
func readRun(f *journalFile, sum uint32) (run, error) {
	r := run{file: f}
	size, err := f.file.Size()
	if err != nil {
		return r, err
	}
	f.size, f.used = size, journalStart
	if size <= journalStart {
		return r, nil
	}
	b := make([]byte, size-journalStart)
	if _, err := f.file.ReadAt(b, journalStart); err != nil {
		return r, fmt.Errorf("reading the journal: %w", err)
	}
	for len(b) > 0 {
		rec, err := decodeRecord(b, sum)
		if errors.Is(err, errTorn) {
			break
		}
		if err != nil {
			return r, err
		}
		if !r.extend(&rec) {
			break
		}
		b = b[rec.op.size:]
	}
	f.used += r.bytes
	r.findStrays(b, sum)
	return r, nil
}

// findStrays searches b for valid records at any offset, and notes what they report as durable.
func (r *run) findStrays(b []byte, sum uint32) {
	le := binary.LittleEndian
	for len(b) >= recordHeader {
		// Most offsets are ruled out cheaply by the kind, the zero padding or the epoch.
		if k := b[32]; k == 0 || k > byte(opSetUint64) || b[33] != 0 || b[34] != 0 || b[35] != 0 || le.Uint64(b[8:])>>32 == 0 {
			b = b[1:]
			continue
		}
		rec, err := decodeRecord(b, sum)
		if err != nil {
			b = b[1:]
			continue
		}
		r.noteDurable(&rec)
		b = b[rec.op.size:]
	}
}

// readRecords reads a part of a file that is known to consist of complete records.
func readRecords(f *journalFile, from, to int64, sum uint32) ([]record, error) {
	b := make([]byte, to-from)
	if err := readExactly(f.file, b, from); err != nil {
		return nil, inFile(f.path, err)
	}
	var records []record
	for len(b) > 0 {
		r, err := decodeRecord(b, sum)
		if err != nil {
			return nil, inFile(f.path, damaged("at byte %d: %w", to-int64(len(b)), err))
		}
		records, b = append(records, r), b[r.op.size:]
	}
	return records, nil
}

// above reads the operations of the run that follow a fence.
func (r *run) above(fenced seq, sum uint32) ([]*op, error) {
	records, err := readRecords(r.file, journalStart, journalStart+r.bytes, sum)
	if err != nil {
		return nil, err
	}
	var again run
	var ops []*op
	for i := range records {
		if rec := &records[i]; again.extend(rec) && rec.op.seq > fenced {
			ops = append(ops, &rec.op)
		}
	}
	if again.bytes != r.bytes || again.crc != r.crc {
		return nil, inFile(r.file.path, damaged("two reads returned different records"))
	}
	return ops, nil
}

// A segment is a sequence of consecutive runs of one epoch, across files.
type segment struct {
	epoch uint64
	head  bool // it starts the epoch's chain
	runs  []run
}

func (s *segment) first() seq { return s.runs[0].first }
func (s *segment) last() seq  { return s.runs[len(s.runs)-1].last }

// segments joins runs into segments, ordered by epoch and sequence number.
func segments(runs []run, sum uint32) ([]segment, error) {
	type link struct {
		epoch uint64
		seq   seq
		prev  uint32
	}
	next := map[link]run{}
	followed := map[link]bool{} // links that have a preceding run
	heads := map[uint64]bool{}
	var starts []run
	for _, r := range runs {
		if r.bytes == 0 {
			continue
		}
		followed[link{r.epoch, r.last + 1, r.crc}] = true
		if r.prev != sum {
			next[link{r.epoch, r.first, r.prev}] = r
			continue
		}
		if heads[r.epoch] {
			return nil, damaged("epoch %d starts twice", r.epoch)
		}
		heads[r.epoch] = true
		starts = append(starts, r)
	}
	for at, r := range next {
		if !followed[at] {
			starts = append(starts, r)
		}
	}
	var out []segment
	for _, r := range starts {
		s := segment{epoch: r.epoch, head: r.prev == sum}
		for ok := true; ok; {
			s.runs = append(s.runs, r)
			r, ok = next[link{r.epoch, r.last + 1, r.crc}]
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b segment) int {
		return cmp.Or(cmp.Compare(a.epoch, b.epoch), cmp.Compare(a.first(), b.first()))
	})
	return out, nil
}

// chain joins the runs of all files, and returns those that recovery must replay: the runs with records above the
// fence, ordered by epoch and sequence number. It does no I/O.
//
// The start of an epoch's chain may be missing, because a long epoch reuses the files that the fence has passed (rule
// 6). The remainder then starts at or before the first needed record.
//
// chain returns ErrDamaged if a record reports an operation as durable that the chain does not reach. Such an end is
// corruption, not a torn write.
func chain(runs []run, sum uint32, fenced fence) ([]run, error) {
	segs, err := segments(runs, sum)
	if err != nil {
		return nil, err
	}

	// durable is, for each epoch, the newest operation that any record reports as durable.
	durable := map[uint64]seq{}
	for _, r := range runs {
		for epoch, d := range r.durable {
			durable[epoch] = max(durable[epoch], d)
		}
	}

	var out []run
	var newest seq
	reached := map[uint64]seq{}
	for i, s := range segs {
		if !s.head && (s.epoch < fenced.epoch || s.first() > fenced.seq+1) {
			continue // from an older epoch, or after a gap that the fence has not passed
		}
		reached[s.epoch] = s.last()
		if i+1 < len(segs) && segs[i+1].epoch == s.epoch && segs[i+1].first() <= fenced.seq+1 {
			continue // the needed records start in a later segment
		}
		for _, r := range s.runs {
			if s.epoch < fenced.epoch || r.last <= fenced.seq {
				continue
			}
			if first := max(r.first, fenced.seq+1); first <= newest {
				return nil, damaged("operation %d of epoch %d is older than operation %d of an earlier epoch", first, s.epoch, newest)
			}
			if newest != 0 && r.first != newest+1 { // an epoch follows needed records only if it has adopted them
				return nil, olderStore("operation %d was durable when epoch %d started; the chain ends at %d", r.first-1, s.epoch, newest)
			}
			out = append(out, r)
			newest = r.last
		}
	}
	for _, epoch := range slices.Sorted(maps.Keys(durable)) {
		d := durable[epoch]
		last, ok := reached[epoch]
		switch {
		case d <= fenced.seq || d <= last:
		case ok:
			describe := olderStore // a later fence may have let the journal reuse the next file
			if breaksInFile(runs, epoch, last) {
				describe = damaged
			}
			return nil, describe("operation %d of epoch %d was durable; the chain ends at %d%s", d, epoch, last, endOf(runs, epoch, last))
		case epoch >= fenced.epoch:
			return nil, olderStore("the start of epoch %d is missing; operation %d in it was durable", epoch, d)
		}
	}
	return out, nil
}

// breaksInFile reports whether the file in which a chain stops has later records of the epoch, which only damage explains.
func breaksInFile(runs []run, epoch uint64, last seq) bool {
	return slices.ContainsFunc(runs, func(r run) bool { return r.epoch == epoch && r.last == last && r.durable[epoch] > last })
}

// endOf describes the file and offset at which a chain stops, for an error message.
func endOf(runs []run, epoch uint64, last seq) string {
	for _, r := range runs {
		if r.file != nil && r.epoch == epoch && r.last == last {
			return fmt.Sprintf(", at byte %d of %s", journalStart+r.bytes, r.file.path)
		}
	}
	return ""
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package verify

import (
	"context"
	"errors"
	"fmt"

	"github.com/hashicorp/raft"

	"github.com/holdfastdb/terraform-provider-holdfast/engine/vfs"
)

// CheckOptions configure Check.
type CheckOptions struct {
	// Snapshot is the last index of the server's newest snapshot, or 0 if it has no snapshot. Missing entries up to
	// that index are not findings.
	Snapshot uint64
	// Decode returns an error if an entry's data does not parse. If it is nil, any data is accepted.
	Decode func(*raft.Log) error
}

// Kind classifies a finding.
type Kind string

const (
	// Unreadable means that the store returns an error or the wrong entry.
	Unreadable Kind = "unreadable"
	// Missing means that entries between the first and the last do not exist.
	Missing Kind = "missing"
	// Backwards means that an entry has a lower term than the previous one.
	Backwards Kind = "term_goes_back"
	// Meaningless means that an entry's data does not decode.
	Meaningless Kind = "does_not_decode"
	// BadCheckpoint means that a checkpoint is corrupt.
	BadCheckpoint Kind = "damaged_checkpoint"
	// Mismatch means that an entry fails the store's checksum, or that a range does not match the leader's checkpoint.
	Mismatch Kind = "checksum_mismatch"
)

// A Finding is a problem with the entries Start ≤ i < End.
type Finding struct {
	Kind  Kind   `json:"kind"`
	Start uint64 `json:"start"`
	End   uint64 `json:"end"`
	Text  string `json:"text"`
}

// maxFindings limits the findings that a summary lists. Further ones are only counted.
const maxFindings = 100

// Summary is the result of Check.
type Summary struct {
	// First and Last are 0 if the log is empty.
	First     uint64 `json:"first"`
	Last      uint64 `json:"last"`
	Entries   uint64 `json:"entries"`
	Bytes     uint64 `json:"bytes"` // total size of the entries' data
	FirstTerm uint64 `json:"first_term"`
	LastTerm  uint64 `json:"last_term"`
	// Checkpoints is the number of checkpoints in the log. RangesOK counts the ranges that match their checkpoint, and
	// Skipped those that could not be compared.
	Checkpoints uint64            `json:"checkpoints"`
	RangesOK    uint64            `json:"ranges_ok"`
	Skipped     map[Reason]uint64 `json:"ranges_skipped"`
	// Unchecked is the number of entries outside all matching ranges, including those after the last checkpoint.
	Unchecked uint64 `json:"entries_not_covered"`
	// Findings lists the first findings, and Found is their total number.
	Findings []Finding `json:"findings"`
	Found    uint64    `json:"found"`
}

// Check reads a whole log without changing it. It checks that indexes are consecutive, terms never decrease, entries
// decode, and every range matches its checkpoint. It uses eight bytes of memory per entry. It returns an error only if
// ctx is done or the first or last index cannot be read.
func Check(ctx context.Context, log Reader, o CheckOptions) (Summary, error) {
	c := check{o: o}
	c.Skipped, c.Findings = map[Reason]uint64{}, []Finding{}
	var err error
	if c.First, err = log.FirstIndex(); err != nil {
		return c.Summary, err
	}
	if c.Last, err = log.LastIndex(); err != nil || c.First == 0 {
		return c.Summary, err
	}
	c.before = append(c.before, 0)
	for i := c.First; i <= c.Last; i++ {
		if err := ctx.Err(); err != nil {
			return c.Summary, err
		}
		c.read(log, i)
	}
	c.endGap(c.Last + 1)
	return c.Summary, nil
}

// check is the state of a running Check.
type check struct {
	Summary
	o CheckOptions
	// before holds the prefix sums: before[i] is the sum of the first i entries.
	before []uint64
	// bad is the last missing or unreadable entry, and gap is the start of the current run of missing entries. Each is
	// 0 if unset.
	bad, gap uint64
	// jumped is set if the previous entry is missing but covered by a snapshot.
	jumped  bool
	covered uint64 // the end of the last range that was compared
}

func (c *check) addFinding(kind Kind, start, end uint64, format string, args ...any) {
	c.Found++
	if len(c.Findings) < maxFindings {
		c.Findings = append(c.Findings, Finding{kind, start, end, fmt.Sprintf(format, args...)})
	}
}

// read checks entry i.
func (c *check) read(log Reader, i uint64) {
	var e raft.Log
	err := get(log, i, &e)
	sum := uint64(0)
	switch {
	case errors.Is(err, raft.ErrLogNotFound):
		c.bad = i
		if c.gap == 0 {
			c.gap = i
		}
	case err != nil:
		c.endGap(i)
		c.bad = i
		kind := Unreadable
		if errors.Is(err, vfs.ErrChecksum) {
			kind = Mismatch
		}
		c.addFinding(kind, i, i+1, "entry %d cannot be read: %v", i, err)
	default:
		c.endGap(i)
		c.entry(&e)
		sum = entrySum(&e)
	}
	c.before = append(c.before, c.before[len(c.before)-1]+sum)
	c.Unchecked++
}

// endGap ends a run of missing entries below i.
func (c *check) endGap(i uint64) {
	if c.gap == 0 {
		return
	}
	if c.jumped = i-1 <= c.o.Snapshot; !c.jumped {
		c.addFinding(Missing, c.gap, i, "entries %d to %d are missing", c.gap, i-1)
	}
	c.gap = 0
}

func (c *check) entry(e *raft.Log) {
	c.Entries++
	c.Bytes += uint64(len(e.Data))
	switch {
	case c.FirstTerm == 0:
		c.FirstTerm = e.Term
	case e.Term < c.LastTerm && !c.jumped: // entries before a snapshot gap may have a higher term
		c.addFinding(Backwards, e.Index, e.Index+1, "entry %d has term %d, but the previous entry has term %d", e.Index, e.Term, c.LastTerm)
	}
	c.LastTerm, c.jumped = e.Term, false
	if c.o.Decode != nil {
		if err := decodes(c.o.Decode, e); err != nil {
			c.addFinding(Meaningless, e.Index, e.Index+1, "entry %d cannot be decoded: %v", e.Index, err)
		}
	}
	if IsCheckpoint(e) {
		c.checkpoint(e)
	}
}

// decodes calls decode, and converts a panic on corrupt bytes into an error.
func decodes(decode func(*raft.Log) error, e *raft.Log) (err error) {
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("%v", r)
		}
	}()
	return decode(e)
}

// checkpoint compares the range of a checkpoint.
func (c *check) checkpoint(e *raft.Log) {
	c.Checkpoints++
	p, err := Decode(e)
	switch {
	case errors.Is(err, ErrVersion):
		c.Skipped[Version]++
		return
	case err != nil:
		c.addFinding(BadCheckpoint, e.Index, e.Index+1, "%v", err)
		return
	case p.Start == p.End:
		return
	case p.Start < c.First:
		c.Skipped[Compacted]++
		return
	case p.Start <= c.bad && c.bad <= c.o.Snapshot:
		c.Skipped[Snapshot]++
		return
	case p.Start <= c.bad:
		return // already reported
	}
	got := c.before[p.End-c.First] - c.before[p.Start-c.First]
	if got != p.Sum {
		c.addFinding(Mismatch, p.Start, p.End, "entries %d to %d differ from what the leader wrote: its checksum is %016x, the log's is %016x", p.Start, p.End-1, p.Sum, got)
		return
	}
	c.RangesOK++
	c.Unchecked -= p.End - max(p.Start, c.covered)
	c.covered = p.End
}

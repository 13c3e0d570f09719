// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package verify

import (
	"fmt"
	"maps"
	"time"
)

// Result is the outcome of comparing a range.
type Result string

const (
	// OK means that all known sums of the range agree.
	OK Result = "ok"
	// InFlight means that this server wrote different entries than the leader.
	InFlight Result = "in_flight_corruption"
	// Storage means that this server reads back different entries than it wrote or, if those are no longer known, than
	// the leader wrote.
	Storage Result = "storage_corruption"
)

// Reason explains why a range was skipped.
type Reason string

const (
	// Busy means that one range was being read and another was already waiting.
	Busy Reason = "busy"
	// Compacted means that the log starts after the range's first entry.
	Compacted Reason = "compacted"
	// Truncated means that the range was truncated after a conflict.
	Truncated Reason = "truncated"
	// Snapshot means that some of the range arrived in a snapshot and was never in this log.
	Snapshot Reason = "in_snapshot"
	// Uncovered means that no checkpoint covers the entries, because the leader that wrote the next checkpoint had not
	// seen them being written.
	Uncovered Reason = "uncovered"
	// Version means that a newer version wrote the checkpoint.
	Version Reason = "newer_version"
)

// Sum is a checksum that may not be known.
type Sum struct {
	Value uint64
	Known bool
}

// String formats the sum for reports.
func (s Sum) String() string {
	if !s.Known {
		return "unknown"
	}
	return fmt.Sprintf("%016x", s.Value)
}

// A Report describes the comparison of the entries Start ≤ i < End.
type Report struct {
	At         time.Time // when it was finished
	Result     Result
	Start, End uint64
	// Leader is the sum in the checkpoint, Written is the sum of the entries that this server received, and Read is the
	// sum of the entries that it read back.
	Leader, Written, Read Sum
	// Entry is the first entry that is known to be corrupt, or 0.
	Entry uint64
	// Err is the error from reading the range or decoding its checkpoint.
	Err     error
	Elapsed time.Duration
}

// compare sets Result from the known sums, and reports which comparisons failed.
func (r *Report) compare() (writeFailed, readFailed bool) {
	writeFailed = r.Written.Known && r.Leader.Known && r.Written != r.Leader || !r.Leader.Known
	expected := r.Leader
	if r.Written.Known {
		expected = r.Written
	}
	readFailed = expected.Known && r.Read != expected
	switch {
	case writeFailed:
		r.Result = InFlight
	case readFailed:
		r.Result = Storage
	default:
		r.Result = OK
	}
	return writeFailed, readFailed
}

// Counters are totals since the Log was opened.
type Counters struct {
	CheckpointsWritten    uint64 // checkpoints stored, on the leader and on followers
	RangesVerified        uint64 // ranges compared, whatever the result
	ReadChecksumFailures  uint64
	WriteChecksumFailures uint64
	DroppedReports        uint64 // ranges skipped because the one before was still being read
	// Skipped counts ranges that were not compared, by reason.
	Skipped map[Reason]uint64
}

func (c Counters) clone() Counters {
	c.Skipped = maps.Clone(c.Skipped)
	return c
}

// Status is the verification status of a Log.
type Status struct {
	// Last is the newest report, and LastFailure is the newest that was not OK. Each is nil if there was no such report
	// since the Log was opened.
	Last, LastFailure *Report
	Counters          Counters
}

// Metrics receives the counters of a Log as they grow: checkpoints_written,
// ranges_verified, read_checksum_failures, write_checksum_failures,
// dropped_reports and skipped_ranges. The caller adds its prefix.
type Metrics interface {
	IncrementCounter(name string, delta uint64)
}

type noMetrics struct{}

func (noMetrics) IncrementCounter(string, uint64) {}

const (
	checkpointsWritten = "checkpoints_written"
	rangesVerified     = "ranges_verified"
	readFailures       = "read_checksum_failures"
	writeFailures      = "write_checksum_failures"
	droppedReports     = "dropped_reports"
	skippedRanges      = "skipped_ranges"
)

// Advice for the operator after a failure.
const (
	storageAdvice = "Do not trust this server's disk. Keep a quorum of the other servers; stop this engine, inspect the log with `holdfast debug log verify` and check the " +
		"disk with its diagnostic tools. Then remove this server from the cluster, and only after that move its raft directory away (it holds its vote) and let it rejoin with an empty one."
	corruptFileAdvice = "The server repairs the file automatically, and `holdfast status` shows the result. Check the disk for errors. If the repair is disabled " +
		"or fails, and the other servers have a leader, remove this server from the cluster, move its raft directory away and let it rejoin with an empty one."
	inFlightAdvice = "Check which servers report the same range. If only this one does, entries were corrupted in transit to it: check its memory and network, remove it from the cluster, " +
		"move its raft directory away and let it rejoin with an empty one. If several do, suspect the server that was the leader at the time: transfer leadership and check that server's memory."
)

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package logs

import (
	"time"

	"github.com/hashicorp/go-hclog"
)

// A record is one line, including its newline. Sinks share the bytes, which must not be modified.
type record struct {
	level hclog.Level
	at    time.Time
	line  []byte
}

// A queue holds the lines that a sink has not written yet. It has no lock or clock.
//
// Invariant: queued + inFlight <= MaxBufferSize. The note about dropped lines is not counted.
type queue struct {
	Buffering
	records    []record
	queued     int64 // bytes of records
	inFlight   int64 // bytes taken but not settled yet
	unreported int64 // lines dropped since the last note was written
}

// put adds a line and returns the number of lines dropped as a result, which may include the line itself.
func (q *queue) put(r record) (dropped int64) {
	size := int64(len(r.line))
	for len(q.records) > 0 && q.queued+q.inFlight+size > q.MaxBufferSize {
		q.queued -= int64(len(q.records[0].line))
		q.records[0] = record{} // for the garbage collector
		q.records = q.records[1:]
		dropped++
	}
	if q.inFlight+size > q.MaxBufferSize {
		dropped++ // it does not fit even into an empty queue
	} else {
		q.records = append(q.records, r)
		q.queued += size
	}
	q.unreported += dropped
	return dropped
}

// due reports whether lines should be written now and, if not, how long to wait. The wait is 0 for an empty queue.
func (q *queue) due(now time.Time) (bool, time.Duration) {
	if len(q.records) == 0 {
		return false, 0
	}
	wait := q.MaxStaleness - now.Sub(q.records[0].at)
	return q.queued >= q.FlushTriggerSize || wait <= 0, wait
}

// take removes the lines for one write. A batch is about FlushTriggerSize, so that a long hang is not followed by one
// huge write. It is at most half of MaxBufferSize, which leaves space for new lines if the write hangs.
func (q *queue) take() []record {
	most := min(max(q.FlushTriggerSize, 64*kib), q.MaxBufferSize/2)
	n, bytes := 0, int64(0)
	for n < len(q.records) && (n == 0 || bytes+int64(len(q.records[n].line)) <= most) {
		bytes += int64(len(q.records[n].line))
		n++
	}
	batch := append([]record(nil), q.records[:n]...)
	clear(q.records[:n])
	q.records = q.records[n:]
	q.queued -= bytes
	q.inFlight += bytes
	return batch
}

// settle releases the capacity of lines that were taken.
func (q *queue) settle(batch []record) {
	for _, r := range batch {
		q.inFlight -= int64(len(r.line))
	}
}

// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

// A seq is the sequence number of an operation. Numbers start at 1 and have no gaps within a process. After a restart,
// they continue above every number that was fenced or replayed.
type seq uint64

// An opTracker records where each operation is durable, and decides what may be journaled, applied and acknowledged. It has
// no clock, I/O or lock. The log calls it with its mutex held, and model_test.go calls it with every order of
// completions and crashes that a short history allows.
//
//	            fenced            applied         last
//	              │                  │              │
//	primary  ─────┴──────────────────┴······hung····┤
//	journal       ├ first ───── durable ── issued ──┤   (while an epoch is open)
//
// Operations up to applied are durable on the primary, and operations from first to durable are durable in the journal.
// Recovery replays all durable journal records above fenced, in order. The rules below ensure that this replay never
// erases an acknowledged operation.
type opTracker struct {
	last    seq // the newest operation
	applied seq // the newest operation durable on the primary
	fenced  seq // the operation that the durable fence names

	epoch uint64 // the open epoch, or the newest one
	open  bool

	// Invariant: while open, first ≤ issued+1 and durable ≤ issued ≤ last.
	first   seq // first operation journaled in this epoch
	issued  seq // newest operation passed to the journal's writer
	durable seq // newest operation durable on the side disk

	// While closing, operations above closeAt go only to the primary. The epoch closes when the fence reaches closeAt
	// (rule 2).
	closing bool
	closeAt seq

	adopted seq // the newest operation whose record an earlier process has written (rule 23)

	other seq // the newest operation that is not an append, or that was skipped or adopted
	// either allows the primary to acknowledge appends while earlier records can still be replayed (rule 19).
	either bool
}

// submit counts a new operation, whose sequence number is then last.
func (l *opTracker) submit(isAppend bool) {
	l.last++
	if !isAppend {
		l.other = l.last
	}
}

// openEpoch starts journaling. All operations that the primary has not applied are journaled, in order, before any
// later one (rule 1). If the epoch was closing, it stays open instead, so that its chain has no gap.
func (l *opTracker) openEpoch() {
	if l.open {
		l.closing = false
		return
	}
	l.open = true
	l.closing = false
	l.epoch++
	l.startChain()
}

// startChain makes the first unapplied operation the first of the chain.
func (l *opTracker) startChain() {
	l.first = l.applied + 1
	l.issued = l.applied
	l.durable = l.applied
}

// adopt opens an epoch that continues the durable records of earlier processes, which the primary lacks (rule 23).
func (l *opTracker) adopt(first, last seq) {
	l.applied = first - 1
	l.openEpoch()
	l.last = last
	l.issued = last
	l.durable = last
	l.adopted = last
	l.other = last
}

// durableInEpoch returns the newest operation that is durable in the open epoch's own chain, or 0.
func (l *opTracker) durableInEpoch() seq {
	if l.durable < l.first || l.durable <= l.adopted {
		return 0
	}
	return l.durable
}

// journaled reports whether operation s is durable in the journal.
func (l *opTracker) journaled(s seq) bool { return l.open && s >= l.first && s <= l.durable }

// toIssue returns the range [from, to] of operations that the journal lacks; to < from if it is empty. The caller
// passes them to the journal's writer and calls onIssued, without releasing its mutex in between.
//
// While recovery has nothing to replay, operations that the primary has applied are omitted. They may already be
// acknowledged, and replaying a torn write that kept only earlier records would erase them. If the journal has records
// of this epoch, all of them fenced, omitting operations starts a new epoch, because a chain cannot have gaps.
func (l *opTracker) toIssue() (from, to seq) {
	if !l.open {
		return 1, 0
	}
	if !l.closing && l.issued < l.oldestReplayable() && l.issued < l.applied {
		if l.issued >= l.first {
			l.epoch++
		}
		l.startChain()
	}
	to = l.last
	if l.closing {
		to = l.closeAt
	}
	return l.issued + 1, to
}

// onIssued records that all operations up to s were passed to the journal's writer.
func (l *opTracker) onIssued(s seq) { l.issued = max(l.issued, s) }

// onDurable records that all journal records up to s are durable. It ignores a write that completes after its epoch has
// closed.
func (l *opTracker) onDurable(epoch uint64, s seq) {
	if l.open && epoch == l.epoch {
		l.durable = max(l.durable, s)
	}
}

// onApplied records that the primary has all operations up to s.
func (l *opTracker) onApplied(s seq) { l.applied = max(l.applied, s) }

// onSkipped records that the primary was emptied instead of receiving the appends up to s (rule 21). Rule 19 does not
// cover them.
func (l *opTracker) onSkipped(s seq) { l.other = max(l.other, s) }

// onFenced records that a fence at s is durable.
func (l *opTracker) onFenced(s seq) {
	l.fenced = max(l.fenced, s)
	l.endIfFenced()
}

// endIfFenced completes the closing of an epoch once the fence has passed its records.
func (l *opTracker) endIfFenced() {
	if l.open && l.closing && l.fenced >= l.closeAt {
		l.open, l.closing = false, false
	}
}

// startClosing stops journaling. Later operations are acknowledged only after the fence is written.
func (l *opTracker) startClosing() {
	if l.open && !l.closing {
		l.closing = true
		l.closeAt = l.issued
		l.endIfFenced()
	}
}

// wantsFence reports whether the applier must write the fence now, because the epoch is closing and the primary has all
// journaled operations.
func (l *opTracker) wantsFence() bool {
	return l.open && l.closing && l.applied >= l.closeAt
}

// ackable reports whether operation s may be acknowledged.
//
// The side disk acknowledges s when its record, and therefore every earlier one, is durable. The primary acknowledges s
// when it is applied and no earlier record can be replayed over it. It may thus acknowledge the first operation of an
// epoch if it wins the race, but a later one only after the fence has passed all earlier records. As an exception,
// replaying only appends removes nothing from a log that has them (rule 19).
func (l *opTracker) ackable(s seq) bool {
	if l.journaled(s) {
		return true
	}
	return l.applied >= s && (!l.replayableBelow(s) || l.either && l.other < l.oldestReplayable())
}

// replayableBelow reports whether recovery could replay a record older than s.
func (l *opTracker) replayableBelow(s seq) bool {
	if !l.open {
		return false // the fence has passed all records of a closed epoch
	}
	return l.oldestReplayable() <= min(l.issued, s-1)
}

// mayShorten reports whether operation s, which is not an append, may be applied to the primary. Entries may be removed
// only when no earlier record can be replayed. Otherwise an append could be replayed onto a log that is too short,
// which would leave a gap that nothing can fill (rule 11). The applier writes the fence first.
func (l *opTracker) mayShorten(s seq) bool { return !l.replayableBelow(s) }

// oldestReplayable returns the first operation whose record recovery would replay, if that record exists.
func (l *opTracker) oldestReplayable() seq { return max(l.first, l.fenced+1) }

// pending returns the number of operations that the primary has not applied.
func (l *opTracker) pending() int { return int(l.last - l.applied) }

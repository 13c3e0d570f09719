// Copyright (c) The Holdfast Authors
// SPDX-License-Identifier: MPL-2.0

package failover

import (
	"fmt"
	"slices"
	"testing"

	"github.com/holdfastdb/terraform-provider-holdfast/test/tier"
)

// This file model-checks the tracker's rules. It runs a tracker against an abstract primary, fence and journal, and
// explores every order of completions, late writes, torn writes, crashes and restarts in a history of a few operations.
// After each crash, the recovered log must match a prefix of the history that includes every acknowledged operation.
//
// TestModelFindsMissingRules removes the rules one at a time and checks that the search then finds a loss. This shows
// that the search can fail.

// A modelOp appends a distinct entry to the log or, if entry is 0, truncates the log from index at. When an append is
// replayed, its entry replaces the suffix that starts at its index.
type modelOp struct {
	at    int
	entry int
}

// disk is the state that survives a crash.
type disk struct {
	primary []int         // the log: entry per index
	applied seq           // newest operation in primary; known only to the model
	fence   fenceValue    // the newer slot
	other   fenceValue    // the older slot, used if the newer one is unreadable
	journal []modelRecord // durable records, of several epochs
}

type fenceValue struct {
	epoch uint64
	seq   seq
}

type modelRecord struct {
	epoch uint64
	seq   seq
	op    modelOp
}

// state is one point of the search.
type state struct {
	tracker opTracker
	ops     []modelOp // all operations so far; ops[i] has seq i+1
	acked   seq       // newest operation ever acknowledged
	disk    disk

	applying    []seq // in flight on the primary; the log learns the outcome when the call returns
	landed      int   // number of operations in applying that are already durable
	fencing     seq   // fence in flight, 0: none
	fenceLanded bool
	writing     []modelRecord // in flight on the side disk
	wrote       int           // number of records in writing that are already durable

	skipping bool // the call in flight empties the primary instead of applying
	covered  int  // number of entries that a snapshot has

	crashes int
}

// rules selects the deliberate rule violations of a search.
type rules struct {
	ackPrimaryAnytime bool // the primary acknowledges while earlier records can be replayed
	openAtLast        bool // an epoch opens at the newest operation, not at the first unapplied one
	closeUnfenced     bool // the epoch ends when the applier has drained, without a fence
	fenceIgnored      bool // recovery replays all records
	reopenGap         bool // canceling a close resumes at the newest operation
	truncateUnfenced  bool // the primary truncates while earlier records can be replayed
	replayUnfenced    bool // recovery truncates without a fence, so a second crash finds too short a log
	oneSlot           bool // a fence takes effect once one slot has it
	replayCuts        bool // a replay of only appends truncates the entries after them
	eitherAlways      bool // the primary acknowledges while records of any kind can be replayed
	skipKeeps         bool // appends are skipped without emptying the primary
	eitherSkipped     bool // the primary acknowledges while skipped records can be replayed
	adoptAlways       bool // a start adopts records although the primary has them and later entries
}

// hole marks the position at which an append found the log too short.
const hole = -1

// gone marks the positions before the first entry of a log.
const gone = -2

func apply(log []int, op modelOp) []int {
	log = slices.Clone(log)
	if op.entry == 0 {
		return log[:min(op.at, len(log))]
	}
	if len(log) > 0 && log[len(log)-1] == gone { // a log that was emptied for a skip may start anywhere
		log = slices.Repeat([]int{gone}, op.at)
	}
	if len(log) < op.at {
		return append(log, hole)
	}
	return append(log[:op.at], op.entry)
}

func (s state) clone() state {
	s.ops = slices.Clone(s.ops)
	s.disk.primary = slices.Clone(s.disk.primary)
	s.disk.journal = slices.Clone(s.disk.journal)
	s.applying = slices.Clone(s.applying)
	s.writing = slices.Clone(s.writing)
	return s
}

// key identifies a state by encoding each of its values as one byte.
func (s *state) key() string {
	b := make([]byte, 0, 96)
	put := func(vs ...int) {
		for _, v := range vs {
			b = append(b, byte(v))
		}
	}
	flag := func(v bool) {
		if v {
			put(1)
		} else {
			put(0)
		}
	}
	l := &s.tracker
	put(int(l.last), int(l.applied), int(l.fenced), int(l.epoch), int(l.first), int(l.issued), int(l.durable), int(l.closeAt))
	put(int(l.other), s.covered)
	flag(s.skipping)
	flag(l.open)
	flag(l.closing)
	put(int(s.acked), s.crashes, s.landed, s.wrote, int(s.fencing), int(s.disk.applied), int(s.disk.fence.epoch), int(s.disk.fence.seq), int(s.disk.other.epoch), int(s.disk.other.seq))
	flag(s.fenceLanded)
	put(len(s.ops))
	for _, o := range s.ops {
		put(o.at, o.entry)
	}
	put(len(s.disk.primary))
	put(s.disk.primary...)
	put(len(s.applying), len(s.writing), len(s.disk.journal))
	for _, r := range slices.Concat(s.writing, s.disk.journal) {
		put(int(r.epoch), int(r.seq), r.op.at, r.op.entry)
	}
	return string(b)
}

// history returns the log after the first n operations.
func (s *state) history(n seq) []int {
	var log []int
	for _, op := range s.ops[:n] {
		log = apply(log, op)
	}
	return log
}

type search struct {
	r       rules
	either  bool // the first durable copy acknowledges an append
	backlog bool // appends may be skipped, and records adopted (rules 21 to 23)
	earlier bool // recovery replays entries before the first of the primary
	maxOps  int
	crashes int
	seen    map[string]bool
	bad     string
}

// trail is the path to a state, newest step first.
type trail struct {
	step string
	from *trail
}

func (t *trail) String() string {
	if t == nil {
		return ""
	}
	return t.from.String() + " / " + t.step
}

func (m *search) ack(s *state) {
	for n := s.acked + 1; n <= s.tracker.last; n++ {
		ok := s.tracker.ackable(n)
		if m.r.ackPrimaryAnytime {
			ok = ok || s.tracker.applied >= n
		}
		if m.r.eitherAlways {
			l := s.tracker
			l.other = 0
			ok = ok || l.ackable(n)
		}
		if !ok {
			return
		}
		s.acked = n
	}
}

// next calls visit with every state that one step can lead to.
func (m *search) next(s state, visit func(string, state)) {
	step := func(name string, f func(n *state)) {
		n := s.clone()
		f(&n)
		m.ack(&n)
		visit(name, n)
	}

	// A caller submits an operation: an append, or the removal of one or all entries.
	if len(s.ops) < m.maxOps {
		length := len(s.history(seq(len(s.ops))))
		choices := []modelOp{{length, len(s.ops) + 1}}
		if length > s.covered {
			choices = append(choices, modelOp{length - 1, 0})
		}
		if length > 1 && s.covered == 0 {
			choices = append(choices, modelOp{0, 0})
		}
		for _, op := range choices {
			step(fmt.Sprintf("submit%v", op), func(n *state) {
				n.tracker.submit(op.entry != 0)
				n.ops = append(n.ops, op)
			})
		}
	}

	// An epoch opens because the primary is late. Or a close is canceled because an operation is waiting, even if only
	// for the fence.
	if s.tracker.pending() > 0 && !s.tracker.open || s.tracker.open && s.tracker.closing && s.acked < s.tracker.last {
		step("open", func(n *state) {
			wasOpen := n.tracker.open
			n.tracker.openEpoch()
			if (m.r.openAtLast && !wasOpen) || (m.r.reopenGap && wasOpen) {
				n.tracker.issued = max(n.tracker.issued, n.tracker.last-1)
				n.tracker.durable = max(n.tracker.durable, n.tracker.last-1)
			}
			if m.r.openAtLast && !wasOpen {
				n.tracker.first = n.tracker.last
			}
		})
	}

	// The journal's writer takes the operations that the journal lacks.
	if from, to := s.tracker.toIssue(); from <= to && len(s.writing) == 0 {
		step("issue", func(n *state) {
			for q := from; q <= to; q++ {
				n.writing = append(n.writing, modelRecord{n.tracker.epoch, q, n.ops[q-1]})
			}
			n.tracker.onIssued(to)
		})
	}
	// Another record becomes durable, or the write returns.
	if s.wrote < len(s.writing) {
		step("land on side", func(n *state) {
			n.disk.journal = append(n.disk.journal, n.writing[n.wrote])
			n.wrote++
		})
	} else if len(s.writing) > 0 {
		step("side durable", func(n *state) {
			r := n.writing[len(n.writing)-1]
			n.tracker.onDurable(r.epoch, r.seq)
			n.writing, n.wrote = nil, 0
		})
	}

	// The applier takes one operation, or consecutive appends.
	if len(s.applying) == 0 && s.fencing == 0 && s.tracker.pending() > 0 {
		head := s.tracker.applied + 1
		for _, upTo := range slices.Compact([]seq{head, s.tracker.last}) {
			truncates := slices.ContainsFunc(s.ops[head-1:upTo], func(op modelOp) bool { return op.entry == 0 })
			if truncates && upTo > head || truncates && !m.r.truncateUnfenced && !s.tracker.mayShorten(head) {
				continue
			}
			step(fmt.Sprintf("apply..%d", upTo), func(n *state) {
				for q := head; q <= upTo; q++ {
					n.applying = append(n.applying, q)
				}
			})
		}
	}
	if m.maySkip(&s) {
		step("skip", func(n *state) {
			n.applying = []seq{n.tracker.applied + 1}
			n.skipping = true
			n.covered = max(n.covered, n.ops[n.tracker.applied].at+1)
		})
	}
	// Another operation becomes durable without the log's knowledge, or the call returns.
	if s.landed < len(s.applying) {
		step("land on primary", func(n *state) {
			q := n.applying[n.landed]
			if !n.skipping {
				n.disk.primary = apply(n.disk.primary, n.ops[q-1])
			} else if !m.r.skipKeeps {
				n.disk.primary = []int{gone}
			}
			n.disk.applied = q
			n.landed++
		})
	} else if len(s.applying) > 0 {
		step("primary returns", func(n *state) {
			if n.skipping && !m.r.eitherSkipped {
				n.tracker.onSkipped(n.applying[0])
			}
			n.skipping = false
			n.tracker.onApplied(n.applying[len(n.applying)-1])
			n.applying, n.landed = nil, 0
		})
	}

	// Failback: stop journaling, drain, fence.
	if s.tracker.open && !s.tracker.closing && s.tracker.issued >= s.tracker.first {
		step("close", func(n *state) { n.tracker.startClosing() })
	}
	if m.r.closeUnfenced && s.tracker.wantsFence() {
		step("close unfenced", func(n *state) { n.tracker.open, n.tracker.closing = false, false })
	}
	// A fence may be written at any time during an epoch. It names the newest applied operation.
	if s.fencing == 0 && len(s.applying) == 0 && s.tracker.open && s.tracker.applied > s.tracker.fenced {
		step("fence", func(n *state) { n.fencing, n.fenceLanded = n.tracker.applied, false })
	}
	if s.fencing != 0 && !s.fenceLanded {
		step("fence lands", func(n *state) {
			n.disk.other, n.disk.fence = n.disk.fence, fenceValue{n.tracker.epoch, n.fencing}
			n.fenceLanded = true
		})
	} else if s.fencing != 0 {
		step("fence returns", func(n *state) {
			if m.r.oneSlot {
				n.tracker.onFenced(n.disk.fence.seq)
			} else {
				n.tracker.onFenced(n.disk.other.seq)
			}
			n.fencing, n.fenceLanded = 0, false
		})
	}

	// The power fails. Writes in flight keep the parts that are already durable.
	if s.crashes < m.crashes {
		step("crash", func(n *state) { m.crash(n) })
		if records := m.adoptable(&s); len(records) > 0 {
			step("crash and adopt", func(n *state) { m.adopt(n, records) })
		}
	}
}

// maySkip reports whether the applier is idle, and its next operation is a journaled append that a snapshot may cover.
func (m *search) maySkip(s *state) bool {
	if !m.backlog || len(s.applying) > 0 || s.fencing != 0 || !s.tracker.journaled(s.tracker.applied+1) {
		return false
	}
	pending := s.ops[s.tracker.applied:]
	return !slices.ContainsFunc(pending, func(op modelOp) bool { return op.entry == 0 && op.at <= pending[0].at })
}

// adoptable returns the records that a restart may adopt instead of replaying them.
func (m *search) adoptable(s *state) []modelRecord {
	if !m.backlog {
		return nil
	}
	records := slices.DeleteFunc(slices.Clone(s.disk.journal), func(r modelRecord) bool { return r.seq <= s.disk.fence.seq })
	needed := slices.ContainsFunc(records, func(r modelRecord) bool { return r.op.entry == 0 || r.op.at >= len(s.disk.primary) })
	if !needed && !m.r.adoptAlways {
		return nil
	}
	return records
}

// adopt simulates a restart that leaves the records in the journal. All of them count as acknowledged from then on.
func (m *search) adopt(n *state, records []modelRecord) {
	first, last := records[0], records[len(records)-1]
	if n.acked > last.seq {
		m.bad = fmt.Sprintf("adopting %v would lose operation %d of %v", records, n.acked, n.ops)
	}
	*n = state{ops: n.ops[:last.seq], acked: last.seq, disk: n.disk, covered: n.covered, crashes: n.crashes + 1}
	if first.op.entry != 0 {
		n.disk.primary = apply(n.disk.primary, modelOp{at: first.op.at})
	}
	n.disk.applied = first.seq - 1
	n.disk.other = n.disk.fence
	n.tracker = opTracker{fenced: n.disk.fence.seq, epoch: last.epoch, either: m.either}
	n.tracker.adopt(first.seq, last.seq)
}

// recovered returns the log that a restart recovers from the disks, its newest operation and the newest epoch.
func (m *search) recovered(s *state) (log []int, last seq, epoch uint64) {
	log, last, epoch = s.disk.primary, s.disk.applied, s.disk.fence.epoch
	appends := !slices.ContainsFunc(s.disk.journal, func(r modelRecord) bool { return r.op.entry == 0 && r.seq > s.disk.fence.seq })
	for _, r := range s.disk.journal {
		epoch = max(epoch, r.epoch)
		has := r.op.at < len(log) && (log[r.op.at] == r.op.entry || (log[r.op.at] == gone && !m.earlier))
		if appends && !m.r.replayCuts && !m.r.fenceIgnored && r.seq > s.disk.fence.seq && has {
			last = max(last, r.seq)
			continue // the log has this entry, so later entries are kept
		}
		if m.r.fenceIgnored || r.seq > s.disk.fence.seq {
			if log, last = apply(log, r.op), r.seq; slices.Contains(log, hole) {
				return log, last, epoch // a real store refuses this
			}
		}
	}
	return log, last, epoch
}

// judge checks that a crash in this state would leave a prefix of the history that includes all acknowledged
// operations. It checks the same for a crash that destroys the newer slot of the fence, and for a second crash during
// recovery.
func (m *search) judge(s *state) {
	log, _, _ := m.recovered(s)
	m.judgeLog(s, log, "a crash")
	if m.bad == "" && s.disk.other != s.disk.fence {
		old := *s
		old.disk.fence = s.disk.other
		log, _, _ = m.recovered(&old)
		m.judgeLog(s, log, "a crash that takes the newer slot of the fence")
	}
	if !slices.ContainsFunc(s.disk.journal, func(r modelRecord) bool { return r.op.entry == 0 && r.seq > s.disk.fence.seq }) {
		return // replaying appends is idempotent
	}
	again := s.clone()
	at := again.disk.fence.seq
	for i, r := range s.disk.journal {
		if r.seq <= s.disk.fence.seq {
			continue
		}
		if r.op.entry == 0 && at > s.disk.fence.seq && !m.r.replayUnfenced {
			again.disk.fence.seq = at
		}
		again.disk.primary, at = apply(again.disk.primary, r.op), r.seq
		if m.bad == "" {
			log, _, _ := m.recovered(&again)
			m.judgeLog(s, log, fmt.Sprintf("a crash after record %d of its recovery", i+1))
		}
	}
}

// restores reports whether a log equals want, except for leading entries that the snapshot has.
func (s *state) restores(log, want []int) bool {
	first := slices.IndexFunc(log, func(entry int) bool { return entry != gone })
	if first < 0 {
		return len(want) <= s.covered
	}
	return first <= s.covered && len(log) == len(want) && slices.Equal(log[first:], want[first:])
}

func (m *search) judgeLog(s *state, log []int, when string) {
	for k := s.acked; k <= seq(len(s.ops)); k++ {
		if s.restores(log, s.history(k)) {
			return
		}
	}
	m.bad = fmt.Sprintf("%s would leave %v; acknowledged up to %d of %v, which makes %v",
		when, log, s.acked, s.ops, s.history(s.acked))
}

// crash simulates a restart: it replays the journal, writes a fence and continues numbering after the replayed
// operations. Lost operations were never acknowledged and are removed from the history.
func (m *search) crash(n *state) {
	log, last, epoch := m.recovered(n)
	n.ops = n.ops[:min(last, seq(len(n.ops)))]
	n.acked = seq(len(n.ops))
	n.disk.primary, n.disk.applied = log, last
	n.disk.fence = fenceValue{epoch, max(last, n.disk.fence.seq)}
	n.disk.other = n.disk.fence
	n.tracker = opTracker{last: last, applied: last, fenced: n.disk.fence.seq, epoch: epoch, either: m.either}
	n.applying, n.landed, n.fencing, n.fenceLanded, n.writing, n.wrote = nil, 0, 0, false, nil, 0
	n.skipping = false
	n.crashes++
}

func (m *search) run() int {
	m.seen = map[string]bool{}
	type node struct {
		s    state
		path *trail
	}
	stack := []node{{s: state{tracker: opTracker{either: m.either}}}}
	for len(stack) > 0 && m.bad == "" && len(m.seen) < 3_000_000 {
		at := stack[len(stack)-1]
		stack = stack[:len(stack)-1]
		m.next(at.s, func(name string, n state) {
			if m.bad != "" {
				return
			}
			way := &trail{name, at.path}
			if m.judge(&n); m.bad != "" {
				m.bad += "\nafter" + way.String()
				return
			}
			if k := n.key(); !m.seen[k] {
				m.seen[k] = true
				stack = append(stack, node{n, way})
			}
		})
	}
	return len(m.seen)
}

func TestModel(t *testing.T) {
	maxOps := 4
	if !tier.Has(tier.Long) {
		maxOps = 3
	}
	for _, either := range []bool{false, true} {
		m := search{either: either, maxOps: maxOps, crashes: 2}
		n := m.run()
		if m.bad != "" {
			t.Fatal(m.bad)
		}
		t.Logf("%d states", n)
	}
}

func TestModelWithBacklog(t *testing.T) {
	searches := []search{{either: true, earlier: true, maxOps: 2, crashes: 2}}
	if tier.Has(tier.Long) {
		searches = []search{{maxOps: 3, crashes: 2}, {either: true, maxOps: 3, crashes: 2}, {either: true, earlier: true, maxOps: 3, crashes: 2}}
	}
	for _, m := range searches {
		m.backlog = true
		n := m.run()
		if m.bad != "" {
			t.Fatal(m.bad)
		}
		t.Logf("%d states", n)
	}
}

func TestModelFindsMissingBacklogRules(t *testing.T) {
	tier.Need(t, tier.Long) // it searches for a second
	for name, r := range map[string]rules{
		"skip without emptying the primary":                 {skipKeeps: true},
		"acknowledge from the primary over skipped records": {eitherSkipped: true},
		"adopt what the primary has":                        {adoptAlways: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := search{r: r, either: true, backlog: true, earlier: true, maxOps: 3, crashes: 1}
			m.run()
			if m.bad == "" {
				t.Fatal("the model found nothing wrong without this rule")
			}
			t.Log(m.bad)
		})
	}
}

func TestModelFindsMissingRules(t *testing.T) {
	tier.Costly(t)
	for name, r := range map[string]rules{
		"acknowledge from the primary over unfenced records": {ackPrimaryAnytime: true},
		"open an epoch at the newest operation":              {openAtLast: true},
		"end an epoch without a fence":                       {closeUnfenced: true},
		"replay below the fence":                             {fenceIgnored: true},
		"call off a closing with a gap":                      {reopenGap: true},
		"truncate before the fence":                          {truncateUnfenced: true},
		"truncate before the fence, in recovery":             {replayUnfenced: true},
		"a fence in one slot":                                {oneSlot: true},
		"replayed appends cut the log":                       {replayCuts: true},
		"acknowledge from the primary over truncations":      {eitherAlways: true},
	} {
		t.Run(name, func(t *testing.T) {
			m := search{r: r, either: r.replayCuts || r.eitherAlways, maxOps: 4, crashes: 1}
			m.run()
			if m.bad == "" {
				t.Fatal("the model found nothing wrong without this rule")
			}
			t.Log(m.bad)
		})
	}
}
